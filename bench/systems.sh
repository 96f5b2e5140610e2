# shellcheck shell=bash disable=SC2034,SC2154
# The systems that bench/compare measures, all on this machine: three nodes of paxoskv, one node of it alone, PostgreSQL with
# synchronous replication (a primary and two standbys, ANY 1, synchronous_commit = on), one plain server, and three of etcd where it is there.
# Source it after tools/servers.sh and bench/common.sh.

export PAXOSKV_CLUSTER=$build/bench-compare
base=/nowhere etcd_pids=() etcd_endpoints='' etcd_absent='' proxy_pid='' haproxy_pid=''
# The servers of a system reach each other at this address, which is the proxy's after start_proxy.
link_host=127.0.0.1
declare -A port

# sql SERVER [psql arguments]; a server is 1, 2 or 3 (nodes of paxoskv), alone, synchronous or plain
sql()
{
	local server=$1
	shift
	"$pg_system/psql" -X -q -A -t -v ON_ERROR_STOP=1 -h "$base/s" -p "${port[$server]}" -U postgres \
		-d postgres "$@"
}

has_store() { [[ "$1" == [123] || "$1" == alone ]]; }

# servers_of SYSTEM: where its clients connect
servers_of()
{
	case "$1" in
		all | all-lease) echo 1 2 3 ;;
		leader) sql 1 -c 'SELECT leader_id FROM paxos_status()' ;;
		follower | lease) sql 1 -c 'SELECT leader_id % 3 + 1 FROM paxos_status()' ;;
		empty) echo plain ;;
		*) echo "$1" ;;
	esac
}

# pgbench's -T includes the time to connect, and SCRAM's 4,096 iterations would use it up.  The password is random, so one will do.
quick_verifier()
{
	python3 - <<-'PYTHON'
		import base64, hashlib, hmac, os
		salt = os.urandom(16)
		salted = hashlib.pbkdf2_hmac('sha256', os.environ['PGPASSWORD'].encode(), salt, 1)
		stored = hashlib.sha256(hmac.digest(salted, b'Client Key', 'sha256')).digest()
		print('SCRAM-SHA-256$1:{}${}:{}'.format(*(base64.b64encode(part).decode()
		                                          for part in (salt, stored, hmac.digest(salted, b'Server Key', 'sha256')))))
	PYTHON
}

log_in_quickly()
{
	local server
	for server; do sql "$server" -c "ALTER ROLE postgres PASSWORD '$(quick_verifier)'"; done
}

# await WHAT COMMAND...
await()
{
	local until=$((SECONDS + 600))
	until "${@:2}" >/dev/null 2>&1; do
		[ $SECONDS -lt $until ] || { tail -n 8 "$base"/*.log >&2; die "timed out waiting for $1"; }
		sleep 0.25
	done
}

# make_base DIRECTORY
make_base()
{
	base=$1 work=$1 password=$(openssl rand -hex 16)
	export PGPASSWORD=$password
	as_server sh -ec 'mkdir -p "$1/s"; umask 077; cd "$1"; echo "$PGPASSWORD" >password; echo "*:*:*:postgres:$PGPASSWORD" >pgpass
		openssl rand -hex 32 >secret' sh "$base" || die "could not write to $base"
}

# configure_node DATA ID PORT HOST PEERS PHYSICAL: in physical mode, node 1 is the seed
configure_node()
{
	server_init "$1" "$base/password"
	echo 'host all all samenet scram-sha-256' >>"$1/pg_hba.conf"
	{
		server_common_settings "$3" "$base/s"
		printf '%s\n' "listen_addresses = '$4'" "max_connections = $max_connections" 'max_worker_processes = 22' \
			"shared_preload_libraries = 'paxoskv'" "paxoskv.physical = $6" "paxoskv.node_id = $2" "paxoskv.peers = '$5'" \
			"paxoskv.secret_file = '$base/secret'"
	} | server_settings "$1"
	[ "$2" = 1 ] || [ "$6" = off ] || as_server touch "$1/paxoskv_replace.signal"
}

create_role() { sql "$1" -c "CREATE ROLE app LOGIN PASSWORD '$(quick_verifier)'" -c 'GRANT ALL ON SCHEMA public TO app' || exit 1; }

# is_replayed SERVER: it is a primary, and two standbys have replayed all but the last moment of its WAL
is_replayed()
{
	[ "$(sql "$1" -c "SELECT count(*) FROM pg_stat_replication
		WHERE state = 'streaming' AND replay_lsn > pg_current_wal_flush_lsn() - 100000" 2>/dev/null)" = 2 ]
}

# start_plain_server NAME PORT [SETTING]
start_plain_server()
{
	server_init "$base/$1" "$base/password"
	{
		server_common_settings "$2" "$base/s"
		echo "max_connections = $max_connections"
		echo "${3:-}"
	} | server_settings "$base/$1"
	server_start "$base/$1" || die "server $1 does not start"
}

# After start_systems.  It replicates nothing, so three nodes on the same cores can't be faster.
start_alone()
{
	start_plain_server alone "${port[alone]}" "shared_preload_libraries = 'paxoskv'"
	sql alone -c 'CREATE EXTENSION paxoskv'
	log_in_quickly alone
}

start_standby()
{
	as_server "$pg_bin/pg_basebackup" -h "$base/s" -p "${port[synchronous]}" -U postgres -D "$base/$1" -R -c fast ||
		die "pg_basebackup failed"
	{
		server_common_settings "$2" "$base/s"
		echo "primary_conninfo = 'host=$link_host port=${port[synchronous]} user=postgres passfile=$base/pgpass application_name=$1'"
		echo "synchronous_standby_names = ''"
	} | server_settings "$base/$1"
	# -R wrote its own line, which would win
	: >"$base/$1/postgresql.auto.conf"
	server_start "$base/$1" || die "standby $1 does not start"
}

# start_synchronous SETTING
start_synchronous()
{
	start_plain_server primary "${port[synchronous]}" "$1"
	start_standby standby1 "${port[standby1]}"
	start_standby standby2 "${port[standby2]}"
	sql synchronous -c "ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (standby1, standby2)'" \
		-c 'SELECT pg_reload_conf()' >/dev/null
}

# As Patroni's users reach their primary.  After start_systems.
start_haproxy()
{
	printf '%s\n' 'listen primary' 'mode tcp' 'maxconn 1000' 'timeout connect 4s' 'timeout client 30m' 'timeout server 30m' \
		"bind 127.0.0.1:${port[haproxy]}" "server primary 127.0.0.1:${port[synchronous]}" >"$work/haproxy.cfg"
	mkdir -p "$work/haproxy"
	PATH=$PATH:/usr/sbin:$build/unpacked/usr/sbin env --chdir="$work/haproxy" haproxy -db -n 1000 -f "$work/haproxy.cfg" >"$work/haproxy.log" 2>&1 &
	haproxy_pid=$!
	until "$pg_system/pg_isready" -q -h 127.0.0.1 -p "${port[haproxy]}"; do
		kill -0 $haproxy_pid 2>/dev/null || die "HAProxy does not start: $(<"$work/haproxy.log")"
		sleep 0.1
	done
}

# Its client is built from bench/etcd, which takes Go.  Sets etcd_absent to the reason where one of the two is missing.
build_etcd_client()
{
	if ! command -v "${ETCD:-etcd}" >/dev/null; then
		[ -z "${ETCD:-}" ] || die "ETCD names no program: $ETCD"
		etcd_absent='there is no etcd on PATH'
	elif ! command -v go >/dev/null; then
		etcd_absent='its client needs Go to be built'
	elif ! (cd "$top/bench/etcd" && go build -o "$build/bench-etcd" .) >"$build/bench-etcd.log" 2>&1; then
		etcd_absent='its client could not be built: build/bench-etcd.log'
	fi
	[ -z "$etcd_absent" ]
}

start_etcd()
{
	local id peers=''
	build_etcd_client || return
	# The servers' user may not be able to reach the original.
	install -m 755 "$(command -v "${ETCD:-etcd}")" "$base/etcd" && "$base/etcd" --version | sed -n 1p
	for id in 1 2 3; do
		etcd_endpoints+="${etcd_endpoints:+,}http://127.0.0.1:$((first_port + 20 + id))"
		peers+="${peers:+,}$id=http://$link_host:$((first_port + 30 + id))"
	done
	for id in 1 2 3; do
		# the quota is for the large values, whose history is kept
		as_server "$base/etcd" --name "$id" --data-dir "$base/etcd$id" --log-level error \
			--listen-client-urls "http://127.0.0.1:$((first_port + 20 + id))" \
			--advertise-client-urls "http://127.0.0.1:$((first_port + 20 + id))" \
			--listen-peer-urls "http://127.0.0.1:$((first_port + 30 + id))" \
			--initial-advertise-peer-urls "http://$link_host:$((first_port + 30 + id))" \
			--initial-cluster "$peers" --quota-backend-bytes 8000000000 >"$work/etcd$id.log" 2>&1 &
		etcd_pids+=($!)
	done
}

# set_round_trip MILLISECONDS
set_round_trip()
{
	echo "$1" >"$work/round-trip"
	[ -z "$proxy_pid" ] || kill -HUP "$proxy_pid"
}

start_proxy()
{
	local offset ports=()
	(cd "$top/bench/delay" && go build -o "$build/bench-delay" .) || die "could not build bench/delay"
	set_round_trip 0
	for offset in 101 102 103 11 31 32 33; do ports+=($((first_port + offset))); done
	"$build/bench-delay" "$work/round-trip" "${ports[@]}" &
	proxy_pid=$! link_host=127.0.0.2
}

# start_systems [apart]: all in the directory of tools/cluster, with the programs that it put there.  With an argument, the
# servers of each system talk through a proxy, whose delay set_round_trip changes.
start_systems()
{
	local plain synchronous
	first_port=$(free_base 20500 1 2 3 101 102 103 11 12 13 14 15 16 21 22 23 31 32 33)
	[ $# -eq 0 ] || start_proxy
	tools/cluster up 3 --port "$first_port" ${1:+--via "$link_host"} -c max_connections="$max_connections" || exit 1
	base=$(tools/cluster directory) pg_bin=$(sed -n 's/^pg_bin=//p' "$PAXOSKV_CLUSTER") server_cwd=$base
	PGPASSWORD=$(cat "$base/password")
	export PGPASSWORD
	port=([1]=$((first_port + 1)) [2]=$((first_port + 2)) [3]=$((first_port + 3))
		[synchronous]=$((first_port + 11)) [plain]=$((first_port + 14)) [alone]=$((first_port + 15))
		[standby1]=$((first_port + 12)) [standby2]=$((first_port + 13)) [haproxy]=$((first_port + 16)))
	start_plain_server plain "${port[plain]}" &
	plain=$!
	start_synchronous '' &
	synchronous=$!
	start_etcd
	wait $plain && wait $synchronous || exit 1
	log_in_quickly 1 2 3 plain synchronous
}

stop_systems()
{
	unset PGPASSWORD # it would override the password file of the next cluster
	local name pid
	for pid in "${etcd_pids[@]}"; do kill_tree "$pid"; done
	for name in standby1 standby2 primary plain alone; do
		[ ! -d "$base/$name" ] || { server_stop "$base/$name" immediate; server_forget "$base/$name"; }
	done
	[ ! -e "$PAXOSKV_CLUSTER" ] || tools/cluster down
	for pid in $proxy_pid $haproxy_pid; do kill "$pid"; done
	etcd_pids=() etcd_endpoints='' base=/nowhere proxy_pid='' haproxy_pid='' link_host=127.0.0.1
}
