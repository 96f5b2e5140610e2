// A node is a machine with a server in physical mode. The harness reads the server's log as it is written.

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
)

// All timeouts keep their defaults. The sizes are small, so that checkpoints and the recycling of WAL and log are frequent.
const commonSettings = `
listen_addresses = '*'
unix_socket_directories = '/dev/shm'
log_line_prefix = '%m [%p] %b '
jit = off
max_connections = 60
max_prepared_transactions = 10
max_worker_processes = 22
shared_buffers = 8MB
min_wal_size = 4MB
max_wal_size = 16MB
shared_preload_libraries = 'paxoskv'
paxoskv.physical = on
paxoskv.cluster_name = 'histories'
paxoskv.secret_file = '/srv/secret'
paxoskv.segment_size = 1MB
paxoskv.log_retention = 16MB
`

const tlsSettings = `
ssl = on
ssl_cert_file = '/srv/server.crt'
ssl_key_file = '/srv/server.key'
paxoskv.tls = require
`

// Nothing outside the run can reach these addresses. No line admits replication or a superuser from another node.
const hostRules = `local all all trust
host all paxoskv_relay_carries_the_sessions_of_other_roles_between_nodes 10.0.0.0/16 scram-sha-256
host all app,postgres 10.0.0.254 255.255.0.255 trust
`

// serverLog is a file that also keeps the lines that the harness has not examined yet.
type serverLog struct {
	lock   sync.Mutex
	file   *os.File
	unread []byte
}

func (l *serverLog) Write(text []byte) (int, error) {
	l.lock.Lock()
	defer l.lock.Unlock()
	l.unread = append(l.unread, text...)
	return l.file.Write(text)
}

func (l *serverLog) has(text string) bool { return l.count(text) > 0 }

func (l *serverLog) count(text string) int {
	l.lock.Lock()
	defer l.lock.Unlock()
	return bytes.Count(l.unread, []byte(text))
}

func (l *serverLog) takeLines() string {
	l.lock.Lock()
	defer l.lock.Unlock()
	end := bytes.LastIndexByte(l.unread, '\n') + 1
	lines := string(l.unread[:end])
	l.unread = l.unread[end:]
	return lines
}

// life is a server from its start by the harness to its exit, including the restarts that it does by itself.
type life struct {
	init    *os.Process
	mayExit atomic.Bool
	exited  chan struct{}
}

type node struct {
	machine
	id        int // paxoskv.node_id, which a replacement can change
	isWitness bool
	log       *serverLog
	life      *life
	initPID   atomic.Int64 // of the latest life, for the clients
	monitor   *pgx.Conn
	lastWrite atomic.Int64 // when the latest acknowledged transaction through this node began
}

func (n *node) String() string      { return fmt.Sprintf("n%d", n.number) }
func (n *node) peerAddress() string { return fmt.Sprintf("%s:%d", n.address(), peerPort) }

// A witness admits only local connections.
func (n *node) conninfo(user, database string) string {
	host := n.address()
	if n.isWitness {
		host = filepath.Dir(n.socketPath())
	}
	return fmt.Sprintf("host=%s port=%d user=%s dbname=%s sslmode=prefer", host, sqlPort, user, database)
}

// localConninfo is for a session that stays on the node.
func (n *node) localConninfo() string {
	return n.conninfo("app", "app") + " connect_timeout=1 paxoskv.relay=off"
}

// socketPath leads to the server's Unix socket, which is on a file system that only its own mount namespace has.
func (n *node) socketPath() string {
	return fmt.Sprintf("/proc/%d/root%s/dev/shm/.s.PGSQL.%d", n.initPID.Load(), n.root, sqlPort)
}

func (n *node) hasWALVolume() bool { return n.number%2 == 0 }

// initialize creates an empty server on a new disk.
func (n *node) initialize(settings string, keepsData bool) error {
	if err := n.newDisk(); err != nil {
		return err
	}
	arguments := []string{"-D", dataPath, "-U", "postgres", "--encoding=UTF8", "--no-locale", "--no-sync", "--wal-segsize=1"}
	if n.hasWALVolume() {
		arguments = append(arguments, "--waldir="+walPath)
	}
	if err := execute(n.command("initdb", arguments...)); err != nil {
		return fmt.Errorf("initdb failed on %v: %w", n, err)
	}
	settings = fmt.Sprintf("%spaxoskv.node_id = %d\n%s", commonSettings+archiveSettings, n.id, settings)
	return shell(`cd "$1"
		printf %s "$2" >>postgresql.conf
		if [ "$(cat PG_VERSION)" -ge 17 ]; then echo 'summarize_wal = on' >>postgresql.conf; fi
		printf %s "$3" >pg_hba.conf
		if [ "$4" = false ]; then touch paxoskv_replace.signal; chown --reference=. paxoskv_replace.signal; fi
		sync -f .`, n.outside(dataPath), settings, hostRules, strconv.FormatBool(keepsData))
}

// start calls onExit if the server exits although the harness has not stopped it.
func (n *node) start(onExit func(error), options ...string) error {
	command := n.command("postgres", append(options, "-D", dataPath)...)
	command.Stdout, command.Stderr = n.log, n.log
	if err := command.Start(); err != nil {
		return err
	}
	current := &life{init: command.Process, exited: make(chan struct{})}
	n.life = current
	n.initPID.Store(int64(command.Process.Pid))
	go func() {
		err := command.Wait()
		if !current.mayExit.Load() {
			onExit(fmt.Errorf("the server of %v has exited by itself (%v)", n, err))
		}
		close(current.exited)
	}()
	return nil
}

func (n *node) isDown() bool {
	if n.life == nil {
		return true
	}
	select {
	case <-n.life.exited:
		return true
	default:
		return false
	}
}

// kill ends process 1 of the server's namespace, upon which the kernel sends SIGKILL to all others.
func (n *node) kill() {
	if n.life != nil {
		n.life.mayExit.Store(true)
		_ = n.life.init.Kill()
		<-n.life.exited
	}
}

// allProcesses is the process ID that stands for all in the server's namespace.
const allProcesses = "-1"

// signal takes a process ID of the server's namespace.
func (n *node) signal(name, pid string) error {
	return execute(exec.Command("nsenter", "--pid", "--target", strconv.Itoa(n.life.init.Pid), "sh", "-c", `kill -s "$0" -- "$1"`, name, pid))
}

// commandBesideServer prepares a program that can signal the running server.
func (n *node) commandBesideServer(program string, arguments ...string) *exec.Cmd {
	enter := []string{"--pid", "--mount", "--target", strconv.Itoa(n.life.init.Pid),
		"env", "LC_ALL=C", "chroot", fmt.Sprintf("--userspec=%d:%d", n.uid, n.gid), n.root + "/", programs + program}
	return exec.Command("nsenter", append(enter, arguments...)...)
}

func (n *node) beginFastShutdown() error {
	text, err := os.ReadFile(n.outside(dataPath) + "/postmaster.pid")
	if err != nil {
		return err
	}
	pid, _, _ := strings.Cut(string(text), "\n")
	n.life.mayExit.Store(true)
	return n.signal("INT", pid)
}

// ask reads one row as the superuser, on a connection that stays open.
func (n *node) ask(ctx context.Context, query string, results ...any) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	for range 2 {
		isNew := n.monitor == nil || n.monitor.IsClosed()
		if isNew {
			if n.monitor, err = pgx.Connect(ctx, n.conninfo("postgres", "postgres")); err != nil {
				return err
			}
		}
		// An old connection may have ended with an earlier fault.
		if err = n.monitor.QueryRow(ctx, query).Scan(results...); err == nil || isNew || !n.monitor.IsClosed() {
			break
		}
	}
	return err
}

// session passes a new connection to a function.
func (n *node) session(ctx context.Context, user, database string, use func(*pgx.Conn) error) error {
	conn, err := pgx.Connect(ctx, n.conninfo(user, database))
	if err != nil {
		return err
	}
	return errors.Join(use(conn), conn.Close(ctx))
}

// administer runs statements as the superuser, each in its own transaction.
func (n *node) administer(ctx context.Context, database string, statements ...string) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryPatience)
	defer cancel()
	return n.session(ctx, "postgres", database, func(conn *pgx.Conn) error {
		for _, statement := range statements {
			if _, err := conn.Exec(ctx, statement); err != nil {
				return fmt.Errorf("%s on %v: %w", statement, n, err)
			}
		}
		return nil
	})
}
