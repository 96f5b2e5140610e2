# shellcheck shell=bash disable=SC2154
# Patroni nodes with one etcd member, for bench/physical.  Source it after tools/servers.sh.  The caller sets
# $work, which the servers' user owns, and $password.

# start_patroni_etcd HOST PORT: it also listens on the next port
start_patroni_etcd()
{
	etcd_address=$1:$2
	as_server etcd --data-dir "$work/etcd" --log-level error --listen-peer-urls "http://127.0.0.1:$(($2 + 1))" \
		--listen-client-urls "http://$etcd_address" --advertise-client-urls "http://$etcd_address" >"$work/etcd.log" 2>&1 &
	disown
}

# configure_patroni ID HOST PORT API_PORT SOCKET_DIRECTORY CLUSTER_SETTINGS: writes $work/ID.yml, for the data directory $work/nID
configure_patroni()
{
	cat >"$work/$1.yml" <<-YAML
		scope: bench
		name: node$1
		restapi: {listen: "$2:$4", connect_address: "$2:$4"}
		etcd3: {host: "$etcd_address"}
		bootstrap:
		  dcs: {$6, postgresql: {use_pg_rewind: true}}
		  initdb: [data-checksums]
		postgresql:
		  listen: $2:$3
		  connect_address: $2:$3
		  data_dir: $work/n$1
		  bin_dir: $pg_system
		  pgpass: $work/pgpass$1
		  authentication: {superuser: {username: postgres, password: $password}, replication: {username: standby, password: $password}}
		  parameters: {unix_socket_directories: $5}
		  pg_hba: [local all all trust, host all all samenet scram-sha-256, host replication all samenet scram-sha-256]
	YAML
}
