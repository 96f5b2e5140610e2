# shellcheck shell=bash disable=SC2034
# What the scripts in programs/ share.  Each sources it, defines these functions, and calls main:
#
#   install      fetch the program into $home; once for each cache
#   configure    write its files into the current directory, which is empty (optional)
#   migrate      make its tables, in the program's own way
#   serve        run it in the foreground, answering at $http$ready (optional)
#   work NAME    do $rounds rounds of work, and fail if a user saw an error; it is called for a, b and c
#   check        compare what is in the database with what was done
#
# Work "a" runs alone on the first node.  Then "b" and "c" run at once, one on each node.  A program that its makers don't
# let run twice says "instances=1": it is stopped, and started on the second node for "b" and "c", as after a failover.
# In all of these PGHOST, PGPORT, $url, $jdbc, $port and $http belong to the node in question.

set -u -o pipefail
: "${APPS_CACHE:?}" "${PGHOST:?}" "${PGPORT:?}" "${PGUSER:?}" "${PGPASSWORD:?}" "${PGDATABASE:?}"

name=$(basename "$0" .sh)
home=$APPS_CACHE/$name
rounds=${APPS_ROUNDS:-10}
total=$((3 * rounds))
instances=2
ready=/
hosts=('' "$PGHOST" "${PGHOST2:-$PGHOST}")
ports=('' "$PGPORT" "${PGPORT2:-$PGPORT}")
servers=()

export DO_NOT_TRACK=1 PATH=$home/bin:$PATH

# ---------------------------------------------------------------- installing

python_packages()
{
	local uv=$APPS_CACHE/uv/bin/uv
	[ -x "$uv" ] || python3 -m pip install --quiet --disable-pip-version-check --target "$APPS_CACHE/uv" uv==0.9.5 || return
	export UV_CACHE_DIR=$APPS_CACHE/uv/cache UV_NATIVE_TLS=true UV_PYTHON_DOWNLOADS=never
	"$uv" venv --quiet --python python3 "$home" && "$uv" pip install --quiet --python "$home" "$@"
}

node_packages() { npm install --prefix "$home" --no-audit --no-fund --no-update-notifier --ignore-scripts "$@"; }

conda_packages() { rmdir "$home" && micromamba create --quiet --yes --prefix "$home" --channel conda-forge "$@"; }

# Unpacked into $home with what this machine lacks of their dependencies, so no service starts.  The release fixes the version.
debian_packages()
{
	local lacking file
	lacking=$(apt-get --simulate --no-install-recommends install "$@" | awk '$1 == "Inst" { print $2 }') || return
	# shellcheck disable=SC2086
	apt-get download "${@}" $lacking || return
	for file in ./*.deb; do dpkg-deb --extract "$file" "$home" && rm "$file" || return; done
}

# maven_packages GROUP:ARTIFACT:VERSION...: their jars and those that they need, in $home
maven_packages()
{
	{
		echo '<project><modelVersion>4.0.0</modelVersion><groupId>x</groupId><artifactId>x</artifactId><version>1</version>'
		echo '<dependencies>'
		printf '%s\n' "$@" |
			sed -E 's|(.*):(.*):(.*)|<dependency><groupId>\1</groupId><artifactId>\2</artifactId><version>\3</version></dependency>|'
		echo '</dependencies></project>'
	} >pom.xml
	maven dependency:copy-dependencies -DoutputDirectory="$home"
}

maven() { mvn --quiet --batch-mode -Dmaven.repo.local="$APPS_CACHE/maven" "$@"; }

# ---------------------------------------------------------------- working and checking

sql() { psql -X -q -A -t -v ON_ERROR_STOP=1 "$@"; }

java() { command java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC "$@"; }

# api METHOD PATH [curl's arguments]: prints the answer; a status of 400 and more is an error
api()
{
	local method=$1 path=$2 answer
	shift 2
	answer=$(curl --silent --show-error --fail-with-body --noproxy '*' --max-time 120 -X "$method" "$@" "$http$path" 2>&1) || {
		echo "error: $method $path: ${answer//$'\n'/ }" >&2
		return 1
	}
	printf '%s\n' "$answer"
}

field() { python3 -c 'import json, sys; print(json.load(sys.stdin)[sys.argv[1]])' "$1"; }

# each_round COMMAND...: with the round's number behind it; goes on after a failure, as users do
each_round()
{
	local round failed=0
	for round in $(seq "$rounds"); do "$@" "$round" >/dev/null || failed=1; done
	return $failed
}

# expect WHAT WANTED FOUND
expect() { [ "$2" = "$3" ] || { echo "error: $1: $3 instead of $2"; return 1; }; }

# ---------------------------------------------------------------- the steps

# on NODE COMMAND...: in a shell of its own, which ends at the first failure
on()
(
	node=$1 port=$((${APPS_PORT:-24700} + $1))
	export PGHOST=${hosts[node]} PGPORT=${ports[node]}
	export url=postgresql://$PGUSER:$PGPASSWORD@$PGHOST:$PGPORT/$PGDATABASE jdbc=jdbc:postgresql://$PGHOST:$PGPORT/$PGDATABASE
	export http=http://127.0.0.1:$port rounds
	shift
	set -e
	"$@"
)

start_server()
{
	set -m
	on "$1" serve &
	servers[$1]=$!
	set +m
	until on "$1" api GET "$ready" >/dev/null 2>&1; do
		kill -0 "${servers[$1]}" 2>/dev/null || return
		sleep 2
	done
}

stop_servers()
{
	local group
	for group in "${servers[@]}"; do
		kill -- "-$group" 2>/dev/null
		for _ in $(seq 100); do kill -0 -- "-$group" 2>/dev/null && sleep 0.2; done
		kill -9 -- "-$group" 2>/dev/null
	done
	servers=()
}

is_defined() { declare -F "$1" >/dev/null; }

step_install()
{
	[ ! -e "$home/.installed" ] || return 0
	rm -rf "$home" && mkdir -p "$home" || return
	on 1 install
	[ $? -eq 0 ] && touch "$home/.installed"
}

step_configure() { if is_defined configure; then on 1 configure; fi; }
step_migrate() { if is_defined migrate; then on 1 migrate; fi; }
step_start() { if is_defined serve; then start_server 1; fi; }
step_alone() { on 1 work a; }

step_second()
{
	[ "$instances" -eq 2 ] || stop_servers
	if is_defined serve; then start_server 2; fi
}

step_together()
{
	local other failed
	on $((3 - instances)) work b &
	other=$!
	[ "$instances" -eq 2 ] || while kill -0 $other 2>/dev/null; do sleep 0.2; done
	on 2 work c
	failed=$?
	wait $other && return $failed
}

step_check()
{
	on 1 check
	[ $? -eq 0 ] || return
	on 2 check
}

# The first line that tells of an error, or else the last one.
reason() { { grep -m 1 -E '(ERROR|FATAL|[Ee]rror|Exception): ' "$1" || tail -n 1 "$1"; } | sed 's/^[[:space:]]*//' | cut -c 1-200; }

main()
{
	local step
	scratch=$(mktemp -d) && cd "$scratch" || exit 1
	trap 'stop_servers; rm -rf "$scratch"' EXIT
	trap 'echo "$name: FAILED at $step: interrupted" >&3; exit 1' INT TERM
	exec 3>&1
	for step in ${APPS_STEPS:-install configure migrate start alone second together check}; do
		echo "== $step"
		# Not as the condition of an "if", where "set -e" would mean nothing.
		"step_$step" >>"$step.out" 2>&1
		if [ $? -ne 0 ]; then
			[ "$step" != together ] || step_check >check.out 2>&1 # for the log: what the errors have left
			stop_servers
			tail -n 300 ./*.out
			echo "$name: FAILED at $step: $(reason "$step.out")"
			exit 1
		fi
	done
	stop_servers
	echo "$name: ok"
}
