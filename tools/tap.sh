# shellcheck shell=bash disable=SC2034,SC2154
# Selects the TAP tests of test/t, and sets up the directory, fixtures and environment that they run in.  Source it after
# common.sh and servers.sh.

small_disks=()

# test_dir TEMPLATE: as server_dir, but in memory if there is room.  Tests create hundreds of data directories, and what
# survives kill -9 does not depend on a disk.  The filesystem must allow programs and record birth times, which the log
# relies on.  PAXOSKV_TMPDIR overrides the choice.
test_dir()
{
	local needed_kb=$((6 << 20))
	if [ -z "${PAXOSKV_TMPDIR:-}" ] && [ -w /dev/shm ] && [ "$(stat -c %W /dev/shm)" -gt 0 ] &&
		! findmnt -n -o OPTIONS /dev/shm | grep -qw noexec &&
		[ "$(df -k --output=avail /dev/shm | tail -n 1)" -ge $needed_kb ] && [ "$(available_memory_kb)" -ge $((2 * needed_kb)) ]; then
		PAXOSKV_TMPDIR=/dev/shm server_dir "$1"
	else
		server_dir "$1"
	fi
}

# A container's limit counts if it is lower than what the machine has.
available_memory_kb()
{
	{
		awk '$1 == "MemAvailable:" { print $2 }' /proc/meminfo
		cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes 2>/dev/null | awk '/^[0-9]/ { printf "%.0f\n", $1 / 1024 }'
	} | sort -n | head -n 1
}

# How many test files run at once.  They mostly wait, for timeouts and for each other's servers, and each needs up to 1 GB.
tap_jobs()
{
	local by_cores=$((4 * $(nproc))) by_memory=$(($(available_memory_kb) >> 20))
	local jobs=$((by_cores < by_memory ? by_cores : by_memory))
	printf '%d\n' $((jobs < 2 ? 2 : jobs > 16 ? 16 : jobs))
}

all_tap_tests() { find "$top/test/t" -name '*.pl' -printf '%P\n' | sort; }

# match_tap_tests NAME...: the paths below test/t that these names stand for.  A name is any part of a path, such as a folder or a
# file name.
match_tap_tests()
{
	local name all
	all=$(all_tap_tests)
	for name; do
		name=${name#./} name=${name%/}
		awk -v name="$name" 'index("/" $0 "/", "/" name "/") { print; found = 1 } END { exit !found }' <<<"$all" ||
			{ say "error: test/t has no test or folder \"$name\"" >&2; return 1; }
	done
}

# tap_tests_mentioning TEXT
tap_tests_mentioning() { (cd "$top/test/t" && grep -rlF --include='*.pl' -e "$1" -- *); }

# The files that make check leaves out.  Building the released versions alone would take up much of its time.
large_tap_tests()
{
	# shellcheck disable=SC2046
	match_tap_tests $(sed 's/#.*//' "$top/test/t/large-tests") && tap_tests_mentioning /released/
}

# tap_set NAME: the files of a set; see TAP_SET in tools/check.
tap_set()
{
	local large
	large=$(large_tap_tests) || return 1
	case "$1" in
		core) all_tap_tests | grep -vFx "$large" ;;
		large) say "$large" && tap_tests_mentioning PAXOSKV_TEST_ALL ;;
		rare) tap_set large | grep -vFx "$(tap_set released)" ;;
		released) tap_tests_mentioning /released/ ;;
		all) all_tap_tests ;;
		*) say "error: TAP_SET must be core, large, rare, released or all" >&2 && return 1 ;;
	esac
}

# select_tap_tests [NAME...]: those tests, or all, narrowed to TAP_SET, once each.  The slow ones come first, so that none of
# them runs alone at the end.
select_tap_tests()
{
	local duplicates members selected slow
	duplicates=$(all_tap_tests | sed 's,.*/,,' | sort | uniq -d | xargs)
	[ -z "$duplicates" ] || { say "error: file names in test/t must be unique, because they name the logs: $duplicates" >&2; return 1; }
	if [ $# -gt 0 ]; then
		selected=$(match_tap_tests "$@") && members=$(tap_set "${TAP_SET:-all}") || return 1
	else
		selected=$(all_tap_tests) && members=$(tap_set "${TAP_SET:-core}") || return 1
	fi
	selected=$(grep -Fx "$members" <<<"$selected") || return 0
	slow=$(grep -Fx -f <(say "$selected") "$top/test/t/slow-tests")
	printf '%s\n' "$slow" "$selected" | awk 'NF && !seen[$0]++'
}

# Small filesystems in DIRECTORY/1 to /9 for tests that fill a disk, if we are root and may mount.  The last four can hold a node
# in physical mode.  Without the others, tests inject ENOSPC with test/faults.
make_small_disks()
{
	local number image
	[ "$(id -u)" -eq 0 ] && [ -z "${NO_DISKS:-}" ] && command -v mkfs.ext4 >/dev/null || return 0
	for number in 1 2 3 4 5 6 7 8 9; do
		image=$1/$number.image
		mkdir -p "$1/$number" && truncate -s "$((number <= 5 ? 64 : 384))M" "$image" && mkfs.ext4 -q -F -m 0 "$image" &&
			mount -o loop "$image" "$1/$number" && small_disks+=("$1/$number") &&
			chown "$server_user:$server_group" "$1/$number" || return 0
	done
	export PAXOSKV_TEST_DISKS=$1
}

drop_small_disks()
{
	local disk
	for disk in "${small_disks[@]}"; do umount "$disk" 2>/dev/null || umount -l "$disk"; done
	small_disks=()
}

# make_older_majors DIRECTORY: puts a server of each, with the extension, into DIRECTORY/MAJOR/pg.  Their headers are not C23,
# the newest compilers' default.  check-majors looks for warnings, with the compilers of their day.
make_older_majors()
{
	local major
	for major in ${OLDER_MAJORS:-}; do
		mkdir -p "$1/$major" && PAXOSKV_PG_MAJOR=$major COPT="-std=gnu17 ${COPT:-}" WERROR='' "$top/tools/pgtree" "$1/$major/pg" || return 1
	done
}

# tests_mention PATTERN TEST...
tests_mention() { (cd "$top/test/t" && grep -qE "$@" /dev/null); }

# make_fixtures DIRECTORY TEST...: the example clients and the released versions, if one of the tests mentions them.  Their
# builds are cached under build/.
make_fixtures()
{
	local directory=$1
	shift
	! tests_mention 'TESTDIR\}?/drivers|PaxosKV::Recipes' "$@" || "$top/test/drivers/make-retry" "$directory/drivers"
	! tests_mention '/released/' "$@" || "$top/test/upgrade/make-released" "$directory/released" || return
	# In other sets these tests skip themselves, but this one would then pass without testing anything.
	[ "${TAP_SET:-}" != released ] || ! grep -hs . "$directory"/released/*/missing
}

# prepare_tap DIRECTORY TEST...: creates the tests' $TESTDIR, since the servers' user may not be able to enter the clone, and
# sets tap_environment for running them there.  The caller runs drop_small_disks afterwards.
prepare_tap()
{
	local tap=$1 pgxs_tests=${pg_bin%/bin}/lib/postgresql/$pg_major/lib/pgxs/src/test kind
	shift
	as_server mkdir "$tap" "$tap/ports" "$tap/drivers" && mkdir "$tap/perl" || return
	(cd "$top" && cp -r test/t README.md CHANGELOG.md docs examples deploy docker monitoring sql "$tap/" && cp -r test/perl/. tools/perl/. "$tap/perl/") || return
	for kind in disk link; do
		cc -std=c11 -O1 -shared -fPIC -o "$tap/${kind}_faults.so" "$top/test/faults/${kind}_faults.c" || return
	done
	make_fixtures "$tap" "$@" || return
	make_older_majors "$tap/majors" || return
	chmod -R a+rX "$tap"
	# Some tests install extensions of their own into these private copies of the server.
	[ "$(id -u)" -ne 0 ] || find "${pg_bin%/bin}" "$tap" -type d -name extension -exec chown "$server_user" {} +
	! tests_mention PaxosKV::Disk "$@" || make_small_disks "$tap/disks"

	# PostgreSQL 15 knows only TESTDIR; later versions name both directories below it.
	tap_environment=(PATH="$pg_bin:$PATH" PERL5LIB="$pgxs_tests/perl:$tap/perl${PERL5LIB:+:$PERL5LIB}"
		TESTDIR="$tap" TESTDATADIR="$tap/tmp_check" TESTLOGDIR="$tap/tmp_check/log"
		PG_TEST_PORT_DIR="$tap/ports" top_builddir="$tap" PG_REGRESS="$pgxs_tests/regress/pg_regress" PGPORT=65432
		PG_TEST_TIMEOUT_DEFAULT="${PG_TEST_TIMEOUT_DEFAULT:-180}" PGCTLTIMEOUT="${PGCTLTIMEOUT:-180}")
	# All faults of shards take so long that they run only if the caller sets PAXOSKV_TEST_ALL.
	[ "${TAP_SET:-core}" = core ] || [ -n "${PAXOSKV_TEST_ALL:-}" ] || tap_environment+=(PAXOSKV_TEST_ALL=1 PAXOSKV_TEST_SAMPLE_FAULTS=1)
}
