# shellcheck shell=bash
# upgrade_steps.sh - the steps of "paxosctl upgrade" that work on the local files and servers.
#
# The arguments are OLD_VERSION NEW_VERSION NAME STEP [ARGUMENT].  What a step prints is its result.  It runs as the
# server's user, unless its name begins with "root_".  Those steps run no program that the server's configuration names.

set -euo pipefail
umask 022
export PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C
export old=$1 new=$2 name=$3 old_data new_data
old_bin=/usr/lib/postgresql/$old/bin old_etc=/etc/postgresql/$old/$name
new_bin=/usr/lib/postgresql/$new/bin new_etc=/etc/postgresql/$new/$name
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# The new server must not archive before it is final, and may have to share the machine with the old one.
temporary_options='-c archive_mode=off -c shared_buffers=128MB -c huge_pages=off'

# A sibling is most likely on the same file system, which hard links need.
new_path() { perl -e '$_ = shift; s/(.*)(?<!\d)$ENV{old}(?!\d)/$1$ENV{new}/ or s/$/_$ENV{new}/; print' -- "$1"; }

# Once a standby has switched, the operator can drop its old server to make room.
if [ -e "$old_etc/postgresql.conf" ]; then
	old_data=$(pg_conftool -s "$old" "$name" show data_directory)
	new_data=$(new_path "${old_data%/}")
else
	old_data='' new_data=$(pg_conftool -s "$new" "$name" show data_directory)
fi
scratch_mark=$new_data/pgsql_tmp_scratch

fail() { printf '%s\n' "$@" >&2; exit 1; }
quietly() { "$@" >output 2>&1 || { tail -n 20 output >&2; false; }; }
write_durably() { cat >"$1.new" && sync "$1.new" && mv "$1.new" "$1" && sync "${1%/*}"; }
set_state() { write_durably "$new_etc/paxoskv_upgrade" <<<"$1"; }
old_setting() { "$old_bin/postgres" -D "$old_etc" -C "$1"; }
new_setting() { "$new_bin/postgres" -D "$new_etc" -C "$1"; }
setting() { if [ -e "$new_etc/paxoskv_upgrade" ]; then new_setting "$1"; else old_setting "$1"; fi; }
old_has_file() { [ -e "$old_data/$1" ]; }
old_control() { "$old_bin/pg_controldata" "$old_data" | sed -n "s/^$1: *//p"; }

# ---------------------------------------------------------------- creating the new server

# Settings that name the old server's files get the new one's.
# shellcheck disable=SC2016 # this is Perl
rewrite='s{\Q$ENV{old_data}\E\b|(postgresql/|\x27)$ENV{old}([/-]\Q$ENV{name}\E)\b}{$1 ? "$1$ENV{new}$2" : $ENV{new_data}}ge;'
old_lines() { find "$old_etc/" "$old_data"/*.conf -name '*.conf' -xtype f -exec sed -E 's/(^|\s+)#.*//' {} +; }
list_changes() { old_lines | perl -lne '$line = $_;'"$rewrite"'print "change a line of the copy to: $_" if $_ ne $line'; }

# Of a path such as /archive/%f, only the directory counts.  The server writes its PID file itself.
check_paths()
{
	local path renamed
	while read -r path; do
		[[ -e $path && $path != *.pid ]] || continue
		renamed=$(perl -pe "$rewrite" <<<"$path")
		[[ ! -d $path || $renamed != "$new_data"/* ]] || mkdir -p "$renamed"
		[ -e "$renamed" ] || fail "the new configuration has \"$renamed\" in place of \"$path\", but that does not exist" \
			'HINT:  Create it on all nodes, or use a path without the version.'
	done < <(old_lines | grep -oP '/[^\s\x27",;%]*+(?!%)|/[^\s\x27",;%]*/')
}

# perl also turns a linked file into a copy, so the old one cannot change.
copy_configuration()
{
	tar -C "$old_etc" --exclude='./start.conf*' -cf - . | tar -C "$new_etc" -xpf -
	rm "$new_data"/{postgresql,pg_hba,pg_ident,postgresql.auto}.conf
	find "$old_data/" -maxdepth 1 ! -type d ! -xtype d -regextype egrep \
		! -regex '.*/(PG_VERSION|postmaster\..*|.*\.signal|paxoskv_restored|backup_.*|tablespace_map.*|current_logfiles)' \
		-exec cp -a -t "$new_data" {} +
	find "$new_etc" "$new_data" -name '*.conf' -xtype f -exec perl -ni -e "$rewrite"'
		print unless /^\s*paxoskv\.(peers|join)\b|pgsql_tmp_physical/i' {} +
	# The server accepts group access to a key only if root owns it, which is not true of the copy.
	{ grep -rlZ 'PRIVATE KEY-----' "$new_etc" "$new_data" || true; } | xargs -0r chmod go=
}

# The argument is the line that tells the node about its new cluster.  pg_upgrade takes the encoding and locale from the old server.
create()
{
	local options=(--locale=C --encoding=UTF8 --wal-segsize=$(($(old_control 'Bytes per WAL segment') / 1048576))) wal=$new_data path
	[ ! -L "$old_data/pg_wal" ] || { wal=$(new_path "$(realpath "$old_data/pg_wal")") && options+=(--waldir="$wal"); }
	if [ "$(old_control 'Data page checksum version')" != 0 ]; then
		options+=(--data-checksums)
	elif [ "$new" -ge 18 ]; then
		options+=(--no-data-checksums)
	fi
	[ "$(stat -Lc %a "$old_data" | tail -c 4)" != 750 ] || options+=(--allow-group-access)
	# "discard" will delete these.
	for path in "$new_etc" "$new_data" "$wal"; do
		[ ! -e "$path" ] || fail "\"$path\" already exists"
	done
	mkdir -p "$new_etc"
	set_state preparing
	write_durably "$new_etc/start.conf" <<<disabled
	quietly "$new_bin/initdb" -D "$new_data" "${options[@]}"
	write_durably "$scratch_mark" </dev/null
	for path in . pg_wal; do
		[ "$(stat -Lc %d "$old_data/$path")" = "$(stat -Lc %d "$new_data/$path")" ] ||
			fail "\"$(realpath "$new_data/$path")\" would not be on the file system of \"$(realpath "$old_data/$path")\"" \
				"HINT:  Stop this node, move its files into a subdirectory named $old, and point data_directory or the link pg_wal there."
	done
	copy_configuration
	check_paths
	printf '%s\n' "$1" >>"$new_etc/paxoskv.conf"
	path=$(new_setting data_directory)
	[ "$path" -ef "$new_data" ] || fail "the new configuration still names \"$path\""
}

# Stops a server that was started with -b, as by pg_upgrade.
stop_temporary()
{
	! grep -qs '"-b"' "$2/postmaster.opts" || ! "$1/pg_ctl" -D "$2" status >/dev/null || quietly "$1/pg_ctl" -D "$2" -t 3600 stop
}

# The state file survives pg_dropcluster, so it proves nothing about a server that has been created since.
refuse_foreign_server()
{
	{ [ -e "$scratch_mark" ] && ! grep -qsvx disabled "$new_etc/start.conf"; } || [[ ! -e $new_data && ! -e $new_etc/postgresql.conf ]] ||
		fail "server $new/$name is not the one that the interrupted upgrade has created" \
			"HINT:  If you do not need it, drop it with \"pg_dropcluster --stop\", and delete \"$new_data\" if that remains."
}

discard()
{
	grep -qsx preparing "$new_etc/paxoskv_upgrade" || return 0
	refuse_foreign_server
	stop_temporary "$new_bin" "$new_data"
	[ ! -L "$new_data/pg_wal" ] || rm -rf "$(realpath "$new_data/pg_wal")"
	find "$new_etc" -mindepth 1 ! -name paxoskv_upgrade -delete
	rm -rf "$new_data"/pg_tblspc/*/PG_"$new"_* "$new_data"
	rm -r "$new_etc"
}

# with_new_server COMMAND...: paxoskv is inactive in such a server
with_new_server()
{
	local status=0
	"$new_bin/pg_ctl" -s -D "$new_etc" -l log start -o "-b $temporary_options -c synchronous_commit=off -c listen_addresses= -k $work -p 5432" ||
		fail "$(tail log)"
	PGHOST=$work quietly "$@" || status=$?
	stop_temporary "$new_bin" "$new_data"
	return $status
}

# ---------------------------------------------------------------- pg_upgrade

# The member guard takes a server that has run without wal_log_hints for one that was changed outside its cluster.
run_pg_upgrade()
{
	quietly "$new_bin/pg_upgrade" --link --jobs="$(nproc)" -b "$old_bin" -B "$new_bin" -d "$old_etc" -D "$new_etc" \
		-o '-c wal_log_hints=on' -O "$temporary_options" "$@" && return
	# Its output refers to files that "discard" will delete.  It finds out that the old server is running by trying to start it.
	find "$new_data/pg_upgrade_output.d" \( -name '*.txt' -exec head -n 20 {} + \) -o \
		\( -name '*.log' -exec grep -hE '(FATAL|ERROR|error): ' {} + \) | grep -v 'lock file "postmaster.pid"' >&2
	false
}

check() { run_pg_upgrade --check -p "$(old_setting port)"; }

# pg_upgrade's checks do not prove that the new version accepts the schema.
restore_schema()
{
	"$new_bin/pg_dumpall" -h "$(sed -n 5p "$old_data/postmaster.pid")" -p "$(old_setting port)" -f schema.sql \
		--binary-upgrade --schema-only --no-tablespaces --quote-all-identifiers --no-sync
	with_new_server "$new_bin/psql" -Xq -v ON_ERROR_STOP=1 -o /dev/null -f schema.sql postgres
}

try_pgbackrest()
{
	quietly pgbackrest --no-config --stanza=trial --pg1-path="$new_data" --repo1-path="$work/repository" --lock-path="$work" \
		--log-level-file=off --no-online stanza-create
}

# An archive is known to be a new one only if each path that ends in the file's name has been rewritten.
check_archive()
{
	local command paths
	command=$(old_setting archive_library)$(old_setting archive_command)
	[[ $command =~ ^(/usr)?(/bin/)?true$ ]] ||
		{ paths=$(grep -o '\S*/\S*%f' <<<"$command") && ! grep -qF -e "$paths" <<<"$(new_setting archive_command)"; } ||
		fail "timelines begin at 1 again, but WAL would still be archived with \"$command\""
}

# From here on, the old server does not start unless "restore_old" has run, not even at boot.
disable_old()
{
	[ -e "$old_etc/start.conf.saved" ] || { cat "$old_etc/start.conf" || echo auto; } | write_durably "$old_etc/start.conf.saved"
	write_durably "$old_etc/start.conf" <<<disabled
}

root_stop_old() { [ ! -e "$old_data/postmaster.pid" ] || quietly pg_ctlcluster "$old" "$name" stop || [ ! -e "$old_data/postmaster.pid" ]; }

# U32: even a primary has standby.signal.
upgrade()
{
	local slot
	# A logical slot can be newer than the last check.  Unlike a physical one, it has a database's OID after its header and name.
	for slot in "$old_data"/pg_replslot/*/state; do
		[ ! -e "$slot" ] || [ "$(od -An -tu4 -j80 -N4 "$slot")" -eq 0 ] ||
			fail "logical replication slot \"$(basename "${slot%/*}")\" would lose its position"
	done
	mv "$old_data/standby.signal" "$old_data/standby.signal.saved"
	run_pg_upgrade
}

# The old data is intact until the new server has run on the files that both share.
restore_old()
{
	refuse_foreign_server
	stop_temporary "$new_bin" "$new_data"
	stop_temporary "$old_bin" "$old_data"
	[ ! -e "$old_data/global/pg_control.old" ] || mv -n "$old_data/global/pg_control"{.old,}
	[ ! -e "$old_data/standby.signal.saved" ] || mv "$old_data/standby.signal"{.saved,}
	sync "$old_data" "$old_data/global"
	[ ! -e "$old_etc/start.conf.saved" ] || mv "$old_etc/start.conf"{.saved,}
}

# ---------------------------------------------------------------- switching to the new server

# A witness is asked about the cluster through its own database, which it cannot write later.
create_extension()
{
	"$new_bin/postgres" --single -D "$new_etc" -c shared_preload_libraries= -c exit_on_error=on -c archive_mode=off "$@" >/dev/null
}

prepare_witness()
{
	local database
	database=$(new_setting paxoskv.database)
	[ "$database" = postgres ] || quietly create_extension postgres <<<"CREATE DATABASE \"${database//\"/\"\"}\""
	quietly create_extension "$database" <<<'CREATE EXTENSION paxoskv SCHEMA public'
}

# The point of no return.  The argument has the new state, and the signal files for the first start.
commit()
{
	local file
	for file in ${1#* }; do touch "$new_data/$file"; done
	find "$new_etc" "$new_data" -maxdepth 3 ! -path "$new_data/*/*" \( -type f -o -type d \) -exec sync {} +
	set_state "${1%% *}"
	rm "$scratch_mark"
}

# Debian's client programs choose their version by the server that has the port.
enable_new()
{
	grep -qx disabled "$new_etc/start.conf" || return 0
	[ -z "$old_data" ] || perl -MPgCommon -e 'set_cluster_port($ENV{old}, $ENV{name}, next_free_port())'
	write_durably "$new_etc/start.conf" <"$old_etc/start.conf.saved"
}

# Under systemd, pg_ctlcluster succeeds even if the server does not start.
root_start()
{
	pg_ctlcluster "$1" "$name" status >/dev/null || quietly pg_ctlcluster "$1" "$name" start
	[ ! -d /run/systemd/system ] || systemctl daemon-reload
	pg_ctlcluster "$1" "$name" status >/dev/null || fail "$(runuser -u postgres -- tail "/var/log/postgresql/postgresql-$1-$name.log")"
}

# A file can be a link to any other, so it is edited with the privileges of its directory's owner.
# shellcheck disable=SC2016 # this is Perl
root_configure_pgbackrest()
{
	local file
	for file in /etc/pgbackrest.conf /etc/pgbackrest/{pgbackrest,conf.d/*}.conf; do
		[ -z "$old_data" ] || [ ! -f "$file" ] || runuser -u "$(stat -c %U "${file%/*}")" -- env -C / \
			perl -pi -e 's/^(\s*(?:pg|db)\d*-path\s*=\s*)\Q$ENV{old_data}\E\b/$1$ENV{new_data}/' "$(realpath "$file")"
	done
}

# The archive command has the stanza, and any other options that pgBackRest needs.  "check" makes the archiver retry at once.
upgrade_stanza()
{
	local command
	command=$(new_setting archive_command | sed -E "s/['\"]?%p['\"]?//")
	quietly sh -c "${command/archive-push/stanza-upgrade} && ${command/archive-push/check}"
}

# F1: with only paxoskv.peers, the node would form a second cluster if it lost its log.
set_join() { grep -q '^paxoskv.join' "$new_etc/paxoskv.conf" || printf '%s\n' "$1" >>"$new_etc/paxoskv.conf"; }

analyze() { quietly "$new_bin/vacuumdb" -h "$(sed -n 5p "$new_data/postmaster.pid")" -p "$(new_setting port)" --all --analyze-only --jobs="$(nproc)"; }

finish() { rm "$new_etc/paxoskv_upgrade"; }

"${@:4}"
