# shellcheck shell=bash disable=SC2154
# Builds the program in test/histories.  Source it after tools/common.sh.

# build_histories FILE.  Debian 12's Go is too old for Porcupine's client.
build_histories()
{
	local directory=$build/histories
	mkdir -p "$directory"
	PATH=$PATH:$directory/go/bin
	(
		flock 9
		command -v go >/dev/null || "$top/tools/conda-install" "$directory/go" go-nocgo >"$directory/go.log" 2>&1
	) 9>"$directory/go.lock" || die "Go is missing, and could not be installed" "Install Go 1.25 or later, or micromamba."
	(cd "$top/test/histories" && go build -o "$1" .) || die "test/histories does not build"
}
