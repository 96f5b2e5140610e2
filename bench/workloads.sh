# shellcheck shell=bash disable=SC2154
# The workloads on keys, as pgbench scripts for paxoskv and for a plain table.  The caller sets $keys, and $work to a scratch directory.

# rows_of WORK: how many a command has
rows_of() { if [ "$1" = batch ]; then echo 1000; else echo 1; fi; }

# puts_of WORK CLIENTS BYTES: how many different ones there are, at least one for each client.  Large values get fewer
# keys, or they would fill the disk.
puts_of()
{
	local puts=$((keys / $(rows_of "$1")))
	[ "$3" -le 1000 ] || puts=$((keys * 1000 / $3))
	echo $((puts > $2 ? puts : $2))
}

# filler BYTES: the part that all values of that size share; nothing that could be compressed
filler()
{
	[ -e "$work/filler.$1" ] || head -c "$1" /dev/urandom | base64 -w 0 | head -c $(($1 - 15)) >"$work/filler.$1"
	cat "$work/filler.$1"
}

# script WORK SERVER BYTES: for pgbench.  A client's puts are those whose number leaves its own when divided by the number
# of clients; it goes through them in steps that look random.
script()
{
	local i=0 key value
	if [[ "$1" == get* ]]; then
		echo '\set k random(0, :keys - 1)'
		case "$1:$2" in
			*:empty) echo 'SELECT 1;' ;;
			*:plain) echo "SELECT value FROM kv WHERE key = 'of$3.' || :k;" ;;
			get:*) echo "SELECT paxos_get('of$3.' || :k, consistency => 'linearizable');" ;;
			*) echo "SELECT paxos_get('of$3.' || :k, consistency => '${1#get-}');" ;;
		esac
		return
	fi
	cat <<-END
		\\set n :n + 1
		\\set client :first + :client_id
		\\set k (:n * 7919 % (:puts / :clients)) * :clients + :client
		\\if :n = 1
		SELECT '$(filler "$3")' AS filler \\gset
		\\endif
	END
	[ "$1" != batch ] || i=i
	key="'of$3.' || (:k * $(rows_of "$1") + $i)" value=":run || '.' || :client || '.' || :n || '.' || $i || :filler"
	case "$1:$2" in
		ttl:*) echo "SELECT paxos_put($key, $value, ttl => '1 h');" ;;
		put:[123] | put:alone) echo "SELECT paxos_put($key, $value);" ;;
		put:*) echo "INSERT INTO kv VALUES ($key, $value) ON CONFLICT (key) DO UPDATE SET value = excluded.value;" ;;
		batch:[123] | batch:alone) echo "SELECT paxos_batch(array_agg($key), array_agg($value)) FROM generate_series(0, 999) AS i;" ;;
		batch:*) echo "INSERT INTO kv SELECT $key, $value FROM generate_series(0, 999) AS i
			ON CONFLICT (key) DO UPDATE SET value = excluded.value;" ;;
	esac
}

# load_store SERVER
load_store()
{
	local from
	for from in $(seq 0 5000 $((keys - 1))); do
		echo "SELECT paxos_batch(array_agg('of100.' || k), array_agg(repeat('.', 100)))
			FROM generate_series($from, least($((from + 4999)), $((keys - 1)))) AS k;"
	done | sql "$1" -f - >/dev/null || die "loading paxoskv failed"
}

# vacuum_store SERVER...
vacuum_store()
{
	local server
	for server; do sql "$server" -c 'SELECT paxos_sync()' -c 'VACUUM ANALYZE paxoskv.kv' >/dev/null; done
}

# load_table SERVER
load_table()
{
	sql "$1" -c "CREATE TABLE kv (key text PRIMARY KEY, value text NOT NULL) WITH (fillfactor = 80);
		INSERT INTO kv SELECT 'of100.' || k, repeat('.', 100) FROM generate_series(0, $keys - 1) AS k;" \
		-c 'VACUUM ANALYZE kv' || die "loading $1 failed"
}
