#!/usr/bin/env bash
# watch.sh NODE...: keeps a copy of the keys under flags/, and prints it after each call.
declare -A flags=()
after=''
while true; do
	mapfile -d '' fields < <(PGCONNECT_TIMEOUT=3 psql -XAtz0 -d "$1" \
		-c "SELECT kind, key, value, seen FROM paxos_watch(${after:-NULL}, 'flags/')")
	[ ${#fields[@]} -gt 0 ] || { set -- "${@:2}" "$1"; sleep 0.1; continue; }
	for ((i = 0; i < ${#fields[@]}; i += 4)); do
		key=${fields[i + 1]}
		case ${fields[i]} in
			clear) flags=() ;;
			put) flags[$key]=${fields[i + 2]} ;;
			delete) unset 'flags[$key]' ;;
		esac
		after=${fields[i + 3]}
	done
	declare -p flags
done
