# shellcheck shell=bash disable=SC2154,SC2317
# Three bare servers, db1 to db3, on which a test runs the manual's commands as an ordinary user with sudo.  Needs root.
#
# Each is in its own namespaces, on a private bridge.  Only apt's downloads use this machine's network.  Source this after common.sh,
# and call "boot" for the argument --boot.  The caller sets $log for the transcript, and $machines for the servers' files.  If it sets
# $cgroup to a control group, the servers run systemd; otherwise services are started by their init scripts.

# shellcheck source=tools/expect.sh
. "$top/tools/expect.sh"
# shellcheck source=tools/bare-system.sh
. "$top/tools/bare-system.sh"
# shellcheck source=tools/machines.sh
. "$top/tools/machines.sh"

servers=(db1 db2 db3)
subnet=192.0.2
ip_root=$bare_system
# shellcheck disable=SC2034
healthy='^The cluster is healthy\.$'
database_url=''

# ---------------------------------------------------------------- the systems

# boot_systemd NAME PID: it can change no setting of the kernel, and sees only its own control groups.  All servers share /mnt/backup.
# shellcheck disable=SC2016
boot_systemd()
{
	cd "$machines/$1/root" && mkdir -p "$cgroup/$1.$2" mnt/backup && say $$ >"$cgroup/$1.$2/cgroup.procs" &&
		mount --bind "$machines/backup" mnt/backup && mount --bind -o ro proc/sys proc/sys && mount -t sysfs -o ro sysfs sys || exit 1
	exec unshare --cgroup sh -c 'mount -t cgroup2 none sys/fs/cgroup && pivot_root . media && umount --lazy /media && echo "$1" &&
		exec env -i container=test /lib/systemd/systemd >/dev/null 2>&1' sh "$2" >"$machines/$1/pid" 3<&-
}

# boot NAME [BELOW]: process 1 of a system.  File descriptor 3 is this machine's network namespace.
boot()
{
	local root=$machines/$1/root pid
	# This is still the test's /proc, so it gives the ID under which the test sees this process.
	read -r pid _ </proc/self/stat
	mount_layer "$machines/$1" "${2:+$machines/$2}" && hostname "$1" && machine_ip link set lo up &&
		{ [ -z "${cgroup:-}" ] || mount -t tmpfs -o mode=755 tmpfs "$root/run"; } &&
		touch "$root/run/host-network" && mount --bind /proc/self/fd/3 "$root/run/host-network" || exit 1
	{
		printf '127.0.0.1 localhost\n127.0.1.1 %s\n::1 localhost ip6-localhost ip6-loopback\n' "$1"
		printf "$subnet.%d db%d\n" 1 1 2 2 3 3 4 4 | grep -vw "$1"
	} >"$root/etc/hosts"
	say "$1" >"$root/etc/hostname"
	[ -z "${cgroup:-}" ] || [ "$1" = image ] || boot_systemd "$1" "$pid"
	# While it waits, the shell also reaps orphans.
	exec chroot "$root" bash -c "echo $pid; sleep infinity & wait" >"$machines/$1/pid" 3<&-
}

power_on() { machine_boot "$1" "$top/tools/$program" --boot "$@" >>"$log" 2>&1; }
root_of() { say "/proc/$(machine_pid "$1")/root"; }

# as_root NAME COMMAND...
as_root() { machine_enter "$1" timeout 1800 env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8 "${@:2}" 3<&-; }

# on NAME COMMANDS: run them in the user's login shell, up to the first that fails
on()
{
	printf '\n%s$ %s\n' "$1" "$2" >>"$log"
	yes | as_root "$1" DATABASE_URL="$database_url" su --login -w DATABASE_URL alice -c "set -e; $2" 2>&1 |
		tee -a "$log" "$machines/$1/output"
	return "${PIPESTATUS[1]}"
}

# What a hosting provider's image would have: a locale, package lists, and a user with sudo and an SSH key.
make_image()
{
	power_on image && as_root image bash -e <<-'END'
		echo LANG=C.UTF-8 >/etc/default/locale
		echo 'debconf debconf/frontend select Noninteractive' | debconf-set-selections
		useradd --create-home --shell /bin/bash alice
		chmod 700 ~alice
		echo 'alice ALL=(ALL:ALL) NOPASSWD: ALL' >/etc/sudoers.d/alice
		su alice -c 'ssh-keygen -q -t ed25519 -N "" -f ~/.ssh/id_ed25519 && cp ~/.ssh/id_ed25519.pub ~/.ssh/authorized_keys'
		echo "db? $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >/etc/ssh/ssh_known_hosts

		# Without an init system, packages start their services only if a policy allows it.
		printf '#!/bin/sh\nexit 0\n' >/usr/sbin/policy-rc.d
		chmod +x /usr/sbin/policy-rc.d

		# If all of apt used the host's network, so would the server that it starts.
		for scheme in http https; do
			printf '#!/bin/sh\nexec nsenter --net=/run/host-network /usr/lib/apt/methods/%s\n' $scheme >/usr/local/lib/$scheme
			chmod +x /usr/local/lib/$scheme
			echo "Dir::Bin::Methods::$scheme \"/usr/local/lib/$scheme\";"
		done >/etc/apt/apt.conf.d/host-network
		apt-get -q --error-on=any update
	END
}

start_server() { power_on "$1" image && machine_plug_in "$1" && eventually as_root "$1" service ssh start; }

start_servers()
{
	local name
	machine_power_off KILL image && create_switch || return 1
	for name in "${servers[@]}"; do start_server "$name" || return 1; done
}

destroy_server() { machine_cut_off "$1" && machine_power_off KILL "$1" && rm -rf "${machines:?}/$1"; }

# with_closed_port NAME PORT COMMAND...: connections from other machines time out, as behind a firewall that drops packets
with_closed_port()
{
	local result
	as_root "$1" ip rule add ipproto tcp sport "$2" blackhole || return 1
	"${@:3}"
	result=$?
	as_root "$1" ip rule delete ipproto tcp sport "$2" blackhole && return $result
}

# ---------------------------------------------------------------- checks

# prints NAME COMMANDS [PATTERN...]: they succeed, with each pattern in their output
prints()
{
	local output
	output=$(on "$1" "$2") || { say "$output"; return 1; }
	has "$output" "${@:3}"
}

# refuses NAME COMMANDS PATTERN...: likewise, but they fail
refuses()
{
	local output
	! output=$(on "$1" "$2") || { printf '%s\n--- it should have failed\n' "$output"; return 1; }
	has "$output" "${@:3}"
}

# answers NAME QUERY RESULT: from that server's own copy of the database
answers() { equal "$(as_root "$1" runuser -u postgres -- psql -XAtq -d shop -c "$2" 2>&1)" "$3"; }

finish()
{
	local name
	if [ "$failed" -gt 0 ]; then
		for name in "${servers[@]}"; do tail -v -n 200 "$machines/$name"/upper/var/log/postgresql/*.log; done >>"$log" 2>&1
		say "The transcript and the servers' logs are in ${log#"$top"/}"
	fi
	say "$passed passed, $failed failed"
	exit $((failed > 0))
}

# must NAME COMMAND...: a test without which the rest cannot run
must()
{
	local before=$failed
	is "$@"
	[ "$failed" -eq "$before" ] || finish
}
