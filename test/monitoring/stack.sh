# shellcheck shell=bash disable=SC2034,SC2154
# A cluster of three with postgres_exporter on each node, sql_exporter on the first, and a Prometheus that scrapes them, as
# docs/operating/monitoring.md has it.  Source it after tools/common.sh and tools/servers.sh.
#
# All of it listens on the loopback address: the nodes on port+1 to 3, the exporters on port+11 to 13 and port+21, Prometheus
# on port+31.  A second shard has its node on port+41 and its exporter on port+14.

PATH=$PATH:$build/unpacked/usr/bin

# stack_use DIRECTORY: for configurations, logs, and what Prometheus has stored
stack_use()
{
	stack=$1
	export PAXOSKV_CLUSTER=$stack/cluster
}

stack_use "$build/monitoring"
stack_pids=()

node_query() { "$top/tools/cluster" psql "$1" -q -A -t -c "$2"; }

# stack_run NAME COMMAND...: in the background, with a log of its own
stack_run()
{
	local name=$1
	shift
	"$@" >"$stack/$name.log" 2>&1 </dev/null &
	stack_pids+=($!)
}

# start_archiver NAME: archives through node 1 into $stack/NAME
start_archiver()
{
	# shellcheck disable=SC2016
	stack_run "archiver.$1" bash -c 'eval "$1" && exec paxosctl archive "$2" --name "$3"' - "$("$top/tools/cluster" env 1)" "$stack/$1" "$1"
}

# start_exporter NUMBER SOCKETS PORT
start_exporter()
{
	stack_run "postgres_exporter.$1" env DATA_SOURCE_NAME="user=monitor host=$2 port=$3 dbname=postgres sslmode=disable options=--paxoskv.relay=off" \
		prometheus-postgres-exporter --web.listen-address="127.0.0.1:$((port + 10 + $1))" \
		--extend.query-path="$top/monitoring/postgres_exporter.yaml"
}

start_exporters()
{
	local id sockets=$1
	node_query 1 "SELECT 1" >/dev/null
	for id in 1 2 3; do
		[ "$(node_query "$id" 'SELECT pg_is_in_recovery()')" = t ] ||
			node_query "$id" 'CREATE ROLE monitor LOGIN IN ROLE paxoskv_monitor' || return 1
		start_exporter "$id" "$sockets" $((port + id))
	done
	sed "s|interval: .*|interval: ${interval}s|; s|host=/var/run/postgresql|host=$sockets\&port=$((port + 1))|" \
		"$top/monitoring/sql_exporter.yaml" >"$stack/sql_exporter.yaml"
	stack_run sql_exporter prometheus-sql-exporter -config.file "$stack/sql_exporter.yaml" \
		-web.listen-address "127.0.0.1:$((port + 21))"
}

# The example's own configuration, with other addresses and a shorter interval; sql_exporter is a job of its own.
start_prometheus()
{
	local targets
	targets="'127.0.0.1:$((port + 11))', '127.0.0.1:$((port + 12))', '127.0.0.1:$((port + 13))'"
	cp "$top/monitoring/paxoskv.rules.yml" "$stack/"
	sed "s|_interval: .*|_interval: ${interval}s|; s|targets: .*|targets: [$targets]|" "$top/monitoring/prometheus.yml" \
		>"$stack/prometheus.yml"
	sed -n '/job_name:/,$p' "$top/monitoring/prometheus_sql_exporter.yml" |
		sed "s|job_name: .*|job_name: sql|; s|targets: .*|targets: ['127.0.0.1:$((port + 21))']|" >>"$stack/prometheus.yml"
	# a cluster of its own for the dashboard, or all would be counted twice
	printf '      - {target_label: cluster_name, replacement: sql}\n' >>"$stack/prometheus.yml"
	stack_run prometheus prometheus --config.file="$stack/prometheus.yml" --storage.tsdb.path="$stack/data" \
		--web.listen-address="127.0.0.1:$((port + 31))"
	prometheus_pid=${stack_pids[-1]}
}

# stack_start SECONDS [tools/cluster up's arguments...]: scrapes as often as that
stack_start()
{
	local needed
	interval=$1
	shift
	for needed in prometheus prometheus-postgres-exporter prometheus-sql-exporter; do
		command -v $needed >/dev/null || die "$needed is missing: tools/install-deps monitoring brings it"
	done
	port=$(free_base "${PAXOSKV_PORT:-27700}" 1 2 3 11 12 13 14 21 31 41 101 102 103 141)
	rm -rf "$stack"
	mkdir -p "$stack"
	"$top/tools/cluster" up 3 --port "$port" -c paxoskv.shard_conninfo=user=postgres "$@" >"$stack/cluster.log" 2>&1 || {
		cat "$stack/cluster.log"
		return 1
	}
	base=$(sed -n 's/^base=//p' "$PAXOSKV_CLUSTER")
	start_exporters "$base/s" && start_prometheus
}

# second COMMAND...: runs it with the second shard as the cluster of tools/cluster
second() { PAXOSKV_CLUSTER=$stack/second "$@"; }

# Makes the cluster shard "a", and adds a single node as shard "b", which has partition "far".  The same Prometheus scrapes both.
stack_add_shard()
{
	second "$top/tools/cluster" up 1 --port $((port + 40)) -c paxoskv.cluster_name=second -c paxoskv.shard_conninfo=user=postgres \
		>>"$stack/cluster.log" || return 1
	second_base=$(second "$top/tools/cluster" directory)
	second node_query 1 'CREATE ROLE monitor LOGIN IN ROLE paxoskv_monitor' || return 1
	start_exporter 4 "$second_base/s" $((port + 41))
	sed -i "s|'127.0.0.1:$((port + 13))'|&, '127.0.0.1:$((port + 14))'|" "$stack/prometheus.yml"
	kill -HUP "$prometheus_pid"
	node_query 1 "SELECT paxos_add_shard('a', '$base/s:$((port + 1)),$base/s:$((port + 2)),$base/s:$((port + 3))')" >/dev/null &&
		node_query 1 "SELECT paxos_add_shard('b', '$second_base/s:$((port + 41))'), paxos_move_range('b', 'far')" >/dev/null
}

stack_stop()
{
	[ ${#stack_pids[@]} -eq 0 ] || kill "${stack_pids[@]}" 2>/dev/null
	wait "${stack_pids[@]}" 2>/dev/null
	stack_pids=()
	"$top/tools/cluster" down >/dev/null 2>&1
	second "$top/tools/cluster" down >/dev/null 2>&1
}
