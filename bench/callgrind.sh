# shellcheck shell=bash disable=SC2154
# Runs servers under callgrind.  Source it after tools/servers.sh.

# enter_tree [TREE]: changes to a temporary directory, $base, in which pg is a copy of TREE or of this clone's build.
enter_tree()
{
	[ $# -gt 0 ] || "$top/tools/pgtree" >/dev/null || exit 1
	base=$(server_dir paxoskv-callgrind.XXXXXX) || exit 1
	trap 'kill_under "$base"; rm -rf "$base"' EXIT
	cp -a "${1:-$build/pg}" "$base/pg" && cd "$base" || exit 1
	# shellcheck disable=SC2034
	server_cwd=$base
	export PGHOST=$base PGUSER=postgres PGDATABASE=postgres
}

sql() { pg/bin/psql -XAtq -U postgres -v ON_ERROR_STOP=1 "$@"; }

# create_server DATA SETTING...
create_server()
{
	as_server pg/bin/initdb -N -E UTF8 -U postgres -A trust "$1" >/dev/null || exit 1
	printf '%s\n' "listen_addresses = ''" "unix_socket_directories = '$base'" 'autovacuum = off' 'max_worker_processes = 22' \
		'log_connections = on' 'paxoskv.'{commit,primary}'_timeout = 60s' "${@:2}" >>"$1/postgresql.conf"
}

# run_counted DATA [OPTION...]: runs a server, each of whose processes writes its profile to calls.PID when it exits.
run_counted() { as_server valgrind -q --tool=callgrind "--callgrind-out-file=$base/calls.%p" "${@:2}" "$base/pg/bin/postgres" -D "$1"; }

# instructions_in FILE: waits until the profile is complete, and prints its total.
instructions_in()
{
	local deadline=$((SECONDS + 120))
	until grep -qs '^totals' "$1"; do
		[ $SECONDS -lt $deadline ] || die "callgrind did not write $1"
		sleep 0.1
	done
	sed -n 's/^totals: //p' "$1"
}

# count_session COMMAND...: runs a client, prints the instructions of its last session, and copies its profile to the file "last".
count_session()
{
	local pid
	"$@" >/dev/null || die "$1 failed"
	pid=$(sed -n 's/.*\[\([0-9]*\)\] LOG:  connection authorized.*/\1/p' log | tail -n 1)
	instructions_in "calls.$pid" && cp "calls.$pid" last
}
