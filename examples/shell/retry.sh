#!/usr/bin/env bash
# retry.sh KEY VALUE NODE...: writes a key exactly once, retrying on one node after another.  Each NODE is a connection
# string, such as 'host=db1 dbname=postgres'.
key=$1 value=$2 id=''
shift 2
errors=$(mktemp) || exit
trap 'rm -f "$errors"' EXIT
ask() { psql -X -A -t -q -v ON_ERROR_STOP=1 -v VERBOSITY=sqlstate -v key="$key" -v value="$value" -v id="$id" "$1" <<<"$2" 2>"$errors"; }
for _ in {1..30}; do
	used=$id
	{ [ -n "$id" ] || id=$(ask "$1" 'SELECT paxos_request_id();'); } &&
		revision=$(ask "$1" "SELECT paxos_put(:'key', :'value', request_id => :'id');") && echo "$revision" && exit
	# psql exits with 2 if the connection failed or was lost.
	if [ $? != 2 ] && ! grep -Eq '(08006|08P01|40003|53000|53100|55000|57P0[123])$' "$errors"; then
		# A shard can refuse even a new ID, and nothing is in doubt yet.
		if [ -n "$used" ] || ! grep -q '72KV1$' "$errors"; then break; fi
		id=''
	fi
	set -- "${@:2}" "$1"
	sleep 0.3
done
cat "$errors" >&2
[ -n "$id" ] || exit 1

# An earlier attempt may have been applied.  Settle the outcome on the first node that answers.
for node; do
	psql -X -c "SELECT * FROM paxos_outcome('$id', give_up => true)" "$node" >&2 && break
done
exit 1
