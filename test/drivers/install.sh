# shellcheck shell=bash disable=SC2034,SC2154
# Installs the drivers into build/drivers.  Source it after tools/common.sh.  If a need_* function fails, $reason says why.

here=$top/test/drivers
examples=$top/examples
cache=$build/drivers

# skip REASON
skip() { reason=$1; return 1; }

have() { command -v "$1" >/dev/null || skip "$1 is not installed"; }

# once NAME FILE... -- COMMAND...: run it unless it was with files of that content
once()
{
	local name=$1 files=() mark
	shift
	while [ "$1" != -- ]; do files+=("$1"); shift; done
	shift
	mark=$(cat "${files[@]}" | cksum)
	[ "$(cat "$cache/$name.done" 2>/dev/null)" != "$mark" ] || return 0
	rm -rf "${cache:?}/$name" && mkdir -p "$cache/$name"
	"$@" >"$cache/$name.get" 2>&1 || { skip "could not get it: build/drivers/$name.get"; return; }
	printf '%s\n' "$mark" >"$cache/$name.done"
}

get_python()
{
	python3 -m venv "$cache/$1" && "$cache/$1/bin/pip" --disable-pip-version-check install -r "$2/requirements.txt"
}
get_node() { cp "$here"/node-postgres/package*.json "$cache/node-postgres/" && npm ci --prefix "$cache/node-postgres"; }
get_jdbc()
{
	mvn -q -B -f "$here/jdbc/pom.xml" dependency:copy-dependencies -DoutputDirectory="$cache/jdbc" \
		-Dmaven.repo.local="$cache/maven"
}
get_go() { (cd "$here/pgx" && go mod download) && (cd "$examples/go" && go mod download); }

# need_python NAME [FOLDER]: what the requirements in that folder name
need_python()
{
	local folder=${2:-$here/$1}
	have python3 || return
	python3 -c 'import ensurepip, venv' 2>/dev/null || { skip "python3 has no module venv (Debian: python3-venv)"; return; }
	once "$1" "$folder/requirements.txt" -- get_python "$1" "$folder"
}
# The library of clients/node is copied each time, because it changes with the clone.
need_node()
{
	local library=$cache/node-postgres/node_modules/paxoskv
	have node && have npm && once node-postgres "$here"/node-postgres/package*.json -- get_node &&
		mkdir -p "$library" && (cd "$top" && cp -r --parents package.json clients/node "$library/")
}
need_jdbc() { have java && have javac && have mvn && once jdbc "$here/jdbc/pom.xml" -- get_jdbc; }
need_go()
{
	have go || return
	export GOFLAGS=-modcacherw
	once pgx "$here"/pgx/go.* "$examples"/go/go.* -- get_go
}
