# shellcheck shell=bash disable=SC2154
# Machines made of namespaces, for tests and benchmarks: creates them, cuts them off and powers them off.  Needs root.
#
# The caller is in a network namespace of its own, and sets $machines to a directory and $subnet to the first three bytes of the addresses.
# A machine's name ends with a digit, which is the last byte of its address.  $machines/NAME/pid has the ID of its first process.  If this
# system may lack iproute2, $ip_root names a root directory that has it.

machine_ip() { chroot "${ip_root:-/}" ip "$@"; }
machine_pid() { cat "$machines/$1/pid"; }

# machine_await COMMAND...: for up to two minutes
machine_await()
{
	local until=$((SECONDS + 120))
	until "$@"; do
		[ $SECONDS -lt $until ] || return 1
		sleep 0.05
	done
}

# The caller is on the switch too, at $subnet.100.
create_switch()
{
	machine_ip link set lo up && machine_ip link add name switch up type bridge && machine_ip address add "$subnet.100/24" dev switch
}

# machine_create NAME OWNER: a machine with nothing but a network of its own, which lasts as long as the process OWNER
# shellcheck disable=SC2016
machine_create()
{
	mkdir -p "$machines/$1" &&
		setsid --fork unshare --net sh -c 'echo $$ >"$1" && exec tail --pid="$2" -f /dev/null' sh "$machines/$1/pid" "$2" </dev/null &>/dev/null &&
		machine_await test -s "$machines/$1/pid" && machine_plug_in "$1"
}

# machine_boot NAME COMMAND...: a machine with its own mounts, host name and processes too.  The command is its first process, and writes the
# file "pid".  When it ends, its exit status goes to $machines/NAME/status.
# shellcheck disable=SC2016
machine_boot()
{
	mkdir -p "$machines/$1" && rm -f "$machines/$1"/{pid,status} &&
		setsid --fork sh -c 'unshare --mount --net --uts --ipc --pid --fork "$@"; echo $? >"$0"' "$machines/$1/status" "${@:2}" </dev/null &&
		machine_await test -s "$machines/$1/pid"
}

# A machine gets the MAC address of the one that it replaces, which the others still have in their ARP caches.
machine_plug_in()
{
	local number=${1: -1}
	machine_ip link delete dev "port$number" 2>/dev/null
	machine_ip link add name "port$number" up master switch type veth peer name eth0 address "02:00:00:00:00:0$number" netns "$(machine_pid "$1")" &&
		printf '%s\n' 'link set lo up' "address add $subnet.$number/24 dev eth0" 'link set eth0 up' |
		machine_run "$1" chroot "${ip_root:-/}" ip -batch -
}

# machine_run NAME COMMAND...: in the machine's network only
machine_run() { nsenter --target "$(machine_pid "$1")" --net "${@:2}"; }

# machine_enter NAME COMMAND...: in all namespaces and the root directory of a booted machine
machine_enter() { nsenter --target "$(machine_pid "$1")" --mount --net --uts --ipc --pid --root --wd "${@:2}"; }

# A machine that is cut off keeps its carrier, so its packets vanish without an error.
machine_cut_off() { machine_ip link set "port${1: -1}" nomaster; }
machine_reconnect() { machine_ip link set "port${1: -1}" master switch; }

# machine_power_off SIGNAL NAME...: signals the first processes of booted machines at once, and waits until the machines have ended
machine_power_off()
{
	local name
	for name in "${@:2}"; do [ -e "$machines/$name/status" ] || kill "-$1" "$(machine_pid "$name")"; done
	for name in "${@:2}"; do machine_await test -s "$machines/$name/status" || return; done
}
