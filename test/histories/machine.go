// A machine is a network namespace and an ext4 image on a loop device. Each program that runs on it gets new mount, PID and IPC
// namespaces, so all machines have the same paths, and one signal reaches all processes of a server. The harness's own network
// namespace routes between the machines, and cuts links by dropping what it would forward.

package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unsafe"
)

const (
	sqlPort  = 5432
	peerPort = 7432
	diskSize = 2 << 30

	// These are the paths that a server sees.
	programs        = "/srv/pg/bin/"
	dataPath        = "/srv/data/pgdata"
	walPath         = "/srv/wal/pg_wal"
	tablespace      = "/srv/space/app"
	extraTablespace = "/srv/space/extra"

	ext4Shutdown   = 0x8004587d // EXT4_IOC_SHUTDOWN
	ext4NoLogFlush = 2          // EXT4_GOING_FLAGS_NOLOGFLUSH
)

// The three volumes are separate mounts, so links and renames between them fail as they do between file systems. The shell
// stays as process 1, to collect orphans.
const bootScript = `set -e
root=$1 view=$2 disk=$3 owner=$4
shift 4
mount --make-rslave /
for volume in data wal space; do mount --bind "$disk/$volume" "$view/$volume"; done
mount --rbind "$view" "$root/srv"
mount -t proc proc "$root/proc"
mount -t tmpfs tmpfs "$root/dev/shm"
chroot --userspec="$owner" "$root/" "$@"
exit`

// site is what the machines of a run share.
type site struct {
	base     string // has the disks, and in view/ what every machine sees as /srv
	root     string // the machines' root directory, if it is not ours
	uid, gid int
}

type machine struct {
	*site
	number int
}

func (m machine) address() string { return fmt.Sprintf("10.0.%d.1", m.number) }
func (m machine) disk() string    { return fmt.Sprintf("%s/disk%d", m.base, m.number) }
func (m machine) image() string   { return m.disk() + ".img" }
func (m machine) network() string { return fmt.Sprintf("%s/net%d", m.base, m.number) }

// outside translates a path that the server sees.
func (m machine) outside(path string) string { return m.disk() + strings.TrimPrefix(path, "/srv") }

func execute(command *exec.Cmd) error {
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, bytes.TrimSpace(output))
	}
	return nil
}

func shell(script string, arguments ...string) error {
	if err := execute(exec.Command("sh", append([]string{"-ec", script, "sh"}, arguments...)...)); err != nil {
		return fmt.Errorf("%s: %w", script, err)
	}
	return nil
}

// command prepares one of PostgreSQL's programs to run on the machine.
func (m machine) command(program string, arguments ...string) *exec.Cmd {
	return m.commandIn(m.network(), program, arguments)
}

// clientCommand prepares one to connect to the machine from the harness's network.
func (m machine) clientCommand(program string, arguments ...string) *exec.Cmd {
	return m.commandIn("/proc/self/ns/net", program, append(arguments, "--host", m.address(), "--username", "postgres"))
}

func (m machine) commandIn(network, program string, arguments []string) *exec.Cmd {
	boot := []string{"--net=" + network, "sh", "-c", bootScript, "sh", m.root, m.base + "/view", m.disk(),
		fmt.Sprintf("%d:%d", m.uid, m.gid), "env", "LD_PRELOAD=/srv/disk_faults.so", "PAXOSKV_DISK_FAULTS=/srv/" + m.faultsFile(), programs + program}
	command := exec.Command("nsenter", append(boot, arguments...)...)
	command.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C", "HOME=/srv/data"}
	command.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWIPC}
	return command
}

// ---------------------------------------------------------------- the clock

func (m machine) faultsFile() string { return fmt.Sprintf("faults%d", m.number) }

// setClock puts the clock of PostgreSQL's timestamps and timeouts that far ahead of the real one.
func (m machine) setClock(ahead time.Duration) error {
	return shell(`echo "clock $2" >"$1.new"; chmod 644 "$1.new"; mv "$1.new" "$1"`, m.base+"/view/"+m.faultsFile(), strconv.Itoa(int(ahead.Seconds())))
}

// ---------------------------------------------------------------- the network

func (m machine) plugIn() error {
	return shell(`touch "$1"
		unshare --net="$1" ip link set lo up
		ip link add name "port$2" type veth peer name eth0 netns "$1"
		ip address add "10.0.$2.254/24" dev "port$2"
		ip link set "port$2" up
		nsenter --net="$1" sh -ec "ip address add 10.0.$2.1/24 dev eth0; ip link set eth0 up; ip route add default via 10.0.$2.254"`,
		m.network(), strconv.Itoa(m.number))
}

// dropRules returns the rules that silently drop packets from one machine to another: all, or those of one port's connections.
func dropRules(from, to machine, port int) []string {
	rule := fmt.Sprintf("blackhole from %s to %s", from.address(), to.address())
	if port == 0 {
		return []string{rule}
	}
	return []string{fmt.Sprintf("%s ipproto tcp sport %d", rule, port), fmt.Sprintf("%s ipproto tcp dport %d", rule, port)}
}

// changeRules does "add" or "delete".
func changeRules(action string, rules []string) error {
	var batch strings.Builder
	for _, rule := range rules {
		fmt.Fprintf(&batch, "rule %s priority 100 %s\n", action, rule)
	}
	command := exec.Command("ip", "-batch", "-")
	command.Stdin = strings.NewReader(batch.String())
	return execute(command)
}

// ---------------------------------------------------------------- the disk

func (m machine) mount() error {
	return shell(`mount -o loop,noinit_itable "$1" "$2"`, m.image(), m.disk())
}
func (m machine) unmount() error { return shell(`umount "$1"`, m.disk()) }

// newDisk mounts an empty file system. The old one must not be mounted.
func (m machine) newDisk() error {
	err := shell(`rm -f "$1"; mkdir -p "$2"; truncate -s "$3" "$1"; mkfs.ext4 -q -m 0 -J size=16 -E lazy_itable_init,lazy_journal_init "$1"`,
		m.image(), m.disk(), strconv.Itoa(diskSize))
	if err == nil {
		err = m.mount()
	}
	if err != nil {
		return err
	}
	return shell(`cd "$1"; mkdir -p data wal "$2" "$3"; chown -R "$4" data wal space`,
		m.disk(), m.outside(tablespace), m.outside(extraTablespace), fmt.Sprintf("%d:%d", m.uid, m.gid))
}

// loseUnflushedWrites stops the file system without writing its cache or journal, and mounts it again. Nothing may be using it.
func (m machine) loseUnflushedWrites() error {
	directory, err := os.Open(m.disk())
	if err != nil {
		return err
	}
	flags := uint32(ext4NoLogFlush)
	_, _, errno := syscall.Syscall(syscall.SYS_IOCTL, directory.Fd(), ext4Shutdown, uintptr(unsafe.Pointer(&flags)))
	_ = directory.Close()
	if errno != 0 {
		return fmt.Errorf("could not shut down %s: %w", m.disk(), errno)
	}
	if err := m.unmount(); err != nil {
		return err
	}
	return m.mount()
}

func (m machine) ballast() string { return m.disk() + "/ballast" }

// fillDisk allocates all free blocks to a file.
func (m machine) fillDisk() error {
	file, err := os.OpenFile(m.ballast(), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := syscall.Fallocate(int(file.Fd()), 0, 0, diskSize); !errors.Is(err, syscall.ENOSPC) {
		return fmt.Errorf("could not fill %s: %v", m.disk(), err)
	}
	return nil
}

// fillDiskBut leaves that many bytes free. It never fills the disk completely, not even for a moment.
func (m machine) fillDiskBut(bytes int64) error {
	var disk syscall.Statfs_t
	if err := syscall.Statfs(m.disk(), &disk); err != nil {
		return err
	}
	return shell(`fallocate --length "$2" "$1"`, m.ballast(), strconv.FormatInt(int64(disk.Bavail)*disk.Bsize-bytes, 10))
}

// freeDisk removes that file durably, or the next power loss could bring it back.
func (m machine) freeDisk() error {
	return shell(`rm "$1" && sync "$2"`, m.ballast(), m.disk())
}

// isRunning tells whether any machine of this run has a process with that name.
func isRunning(program string) bool {
	files, _ := filepath.Glob("/proc/[0-9]*/comm")
	for _, file := range files {
		if name, _ := os.ReadFile(file); string(name) == program+"\n" {
			return true
		}
	}
	return false
}
