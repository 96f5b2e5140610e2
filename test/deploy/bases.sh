# shellcheck shell=bash disable=SC2154
# The images of Debian and Ubuntu that tests begin with.  Who sources it has dk, $work and $project.

# base_of MAJOR: the release that has this PostgreSQL
base_of()
{
	case $1 in
		15) echo debian:bookworm-slim ;;
		16) echo ubuntu:24.04 ;;
		17) echo debian:trixie-slim ;;
		18) echo ubuntu:26.04 ;;
	esac
}

# Where no registry is within reach Ubuntu's is made in a container, by Debian's debootstrap, which checks the signatures.
# Most of its time would go into syncing small files.
ensure_base()
{
	local suite
	case $1 in
		debian:*) PAXOSKV_DOCKER_SUITE=$(sed 's/debian:\(.*\)-slim/\1/' <<<"$1") tools/compose prepare; return ;;
		ubuntu:24.04) suite=noble ;;
		ubuntu:26.04) suite=resolute ;;
	esac
	! dk image inspect "$1" >/dev/null 2>&1 && ! dk pull -q "$1" || return 0
	tools/compose prepare
	# shellcheck disable=SC2016
	dk run --rm --label "$project" --network host --tmpfs /root/tree:exec,dev,suid,mode=755 debian:trixie-slim sh -c 'set -e
		{ apt-get -q update
		apt-get -q -y install --no-install-recommends debootstrap ubuntu-keyring
		debootstrap --variant=minbase --components=main,universe "$1" /root/tree "" gutsy; } >&2
		echo force-unsafe-io >/root/tree/etc/dpkg/dpkg.cfg.d/docker-apt-speedup
		rm /root/tree/var/cache/apt/archives/*.deb
		tar -C /root/tree -c --one-file-system .' sh "$suite" >"$work/tree.tar" &&
		dk import --change 'CMD ["bash"]' "$work/tree.tar" "$1"
	local result=$?
	rm -f "$work/tree.tar"
	return $result
}
