// Clients on all nodes of a cluster read, write and swap the values of a few keys, while somebody breaks the cluster (./run); then
// the history of it must be linearizable. They also use keys that expire (expiring.go), which streams watch (streams.go). They use
// the simple and the extended protocol, and some of their statements time out or are canceled: one that is then reported as
// refused must have had no effect.
//
//	histories SECONDS PAGE PORT...    the servers' ports; the rest comes from the environment, as for psql
//	histories physical OPTION...      runs and breaks a cluster in physical mode itself (physical.go, ./physical)
//	histories report FILE...          sums up the faults of such runs
package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

const (
	clientsOfNode = 4
	registersNow  = 3
	// New registers come so often: the more a register has seen, the longer the judge thinks.
	generation = 2 * time.Second
	patience   = 30 * time.Second
	// Timeouts and cancels strike within this time.
	disturbance = 20 * time.Millisecond
)

// outcome is what an error says of the operation that it ended.
type outcome int

const (
	done outcome = iota
	refused
	unknown
)

var (
	values   atomic.Int64 // the last one that was written
	clients  atomic.Int64
	canceled atomic.Int64 // operations that ended with 57014
)

// outcomeOf judges as docs/using/retries.md tells programs to: what is not known to be refused may take effect.
func outcomeOf(err error) outcome {
	var refusal *pgconn.PgError
	if err == nil {
		return done
	}
	if errors.As(err, &notSent{}) {
		return refused
	}
	// A PANIC can interrupt the flush of a commit record.
	if errors.As(err, &refusal) && refusal.Severity != "PANIC" {
		switch refusal.Code {
		case "57014":
			canceled.Add(1)
			return refused
		case "40001", "40P01", "25P03", "25P02", "53000", "53100", "53300", "55000", "57P03":
			return refused
		}
	}
	return unknown
}

// store is one of the kinds of registers.
type store interface {
	create(ctx context.Context, conn *pgx.Conn, register string) error
	read(ctx context.Context, conn *pgx.Conn, register string) (int, error)
	write(ctx context.Context, conn *pgx.Conn, register string, value int) error
	swap(ctx context.Context, conn *pgx.Conn, register string, expected, value int) (swapped bool, err error)
}

// notSent is an error before COMMIT was sent: whatever it is, nothing took effect.
type notSent struct{ error }

func (e notSent) Unwrap() error { return e.error }

// sqlState is empty unless the error comes from a server.
func sqlState(err error) string {
	var reported *pgconn.PgError
	if errors.As(err, &reported) {
		return reported.Code
	}
	return ""
}

// ---------------------------------------------------------------- keys

type keys struct{}

func (keys) create(ctx context.Context, conn *pgx.Conn, register string) error {
	_, err := conn.Exec(ctx, "SELECT paxos_insert($1, '0')", register)
	return err
}

func (keys) read(ctx context.Context, conn *pgx.Conn, register string) (value int, err error) {
	err = conn.QueryRow(ctx, "SELECT paxos_get($1)::int", register).Scan(&value)
	return value, err
}

func (keys) write(ctx context.Context, conn *pgx.Conn, register string, value int) error {
	_, err := conn.Exec(ctx, "SELECT paxos_put($1, $2)", register, strconv.Itoa(value))
	return err
}

func (keys) swap(ctx context.Context, conn *pgx.Conn, register string, expected, value int) (swapped bool, err error) {
	err = conn.QueryRow(ctx, "SELECT paxos_cas($1, $2, $3)", register, strconv.Itoa(expected), strconv.Itoa(value)).Scan(&swapped)
	return swapped, err
}

// ---------------------------------------------------------------- clients

type client struct {
	history  *history
	id       int
	port     uint16
	conninfo string // overrides the environment
	direct   bool   // its database is in physical mode and lacks the extension
	conn     *pgx.Conn
	known    map[string]bool // registers that are there
	last     int             // what it has seen last
}

func (c *client) connect(ctx context.Context) error {
	if c.conn != nil && !c.conn.IsClosed() {
		return nil
	}
	config, err := pgx.ParseConfig(c.conninfo)
	if err != nil {
		return err
	}
	config.Port = c.port
	modes := []pgx.QueryExecMode{pgx.QueryExecModeSimpleProtocol, pgx.QueryExecModeCacheStatement, pgx.QueryExecModeExec}
	config.DefaultQueryExecMode = modes[rand.IntN(len(modes))]
	if c.conn, err = pgx.ConnectConfig(ctx, config); err != nil || c.direct {
		return err
	}
	// PostgreSQL can report a timeout after ReadyForQuery, where it looks like the next statement's. paxoskv prevents that
	// from a session's first write on.
	if _, err = c.conn.Exec(ctx, "SELECT paxos_put('connected', '')"); err != nil {
		_ = c.conn.Close(ctx)
	}
	return err
}

// disturb makes some of the following operations time out or be canceled, at about the time that they take effect.
func (c *client) disturb(ctx context.Context) error {
	timeout := 0
	switch delay := time.Duration(rand.Int64N(int64(disturbance))); rand.IntN(6) {
	case 0:
		timeout = 1 + int(delay.Milliseconds())
	case 1:
		conn := c.conn.PgConn()
		time.AfterFunc(delay, func() {
			ctx, cancel := context.WithTimeout(context.Background(), patience)
			defer cancel()
			_ = conn.CancelRequest(ctx)
		})
	}
	_, err := c.conn.Exec(ctx, fmt.Sprintf("SET statement_timeout = %d", timeout))
	return err
}

func (c *client) transact(ctx context.Context, age int) (*transaction, error) {
	t := &transaction{called: c.history.now(), reads: map[string][]int{}, appends: map[string]int{}}
	err := t.perform(ctx, c.conn, age)
	t.returned, t.result = c.history.now(), outcomeOf(err)
	c.history.addTransaction(t)
	return t, err
}

// step does one thing on a key.
func (c *client) step(ctx context.Context) error {
	age := int(time.Since(c.history.begun) / generation)
	// A canceled BEGIN or ROLLBACK can leave a block open, in which a later statement would not commit.
	if c.conn != nil && c.conn.PgConn().TxStatus() != 'I' {
		_ = c.conn.Close(ctx)
	}
	if err := c.connect(ctx); err != nil {
		return err
	}
	if err := c.disturb(ctx); err != nil {
		return err
	}
	switch register := fmt.Sprintf("%d %d", age, rand.IntN(registersNow)); rand.IntN(3) {
	case 0:
		return c.operate(ctx, keys{}, "key "+register, kind(rand.IntN(3)))
	case 1:
		return c.operate(ctx, expiring{}, expiringPrefix+register, kind(rand.IntN(3)))
	}
	// Nobody writes the previous generation's keys any more, so they are about to expire.
	return c.operate(ctx, expiring{}, fmt.Sprintf("%s%d %d", expiringPrefix, age-1, rand.IntN(registersNow)), read)
}

// operate does one operation and notes it, unless it certainly had no effect and showed nothing.
func (c *client) operate(ctx context.Context, store store, register string, what kind) error {
	if !c.known[register] {
		if err := store.create(ctx, c.conn, register); err != nil {
			return err
		}
		c.known[register], c.last = true, 0
	}
	asked := request{register: register, kind: what, expected: c.last}
	heard := answer{}
	called := c.history.now()
	var err error
	switch asked.kind {
	case read:
		heard.value, err = store.read(ctx, c.conn, register)
		c.last = heard.value
	case write:
		asked.value = int(values.Add(1))
		err = store.write(ctx, c.conn, register, asked.value)
		c.last = asked.value
	case swap:
		asked.value = int(values.Add(1))
		var swapped bool
		swapped, err = store.swap(ctx, c.conn, register, asked.expected, asked.value)
		if err == nil && !swapped {
			// It has found another value, but does not say which.
			c.last = 0
			return nil
		}
	}
	result := outcomeOf(err)
	if result == refused || (err != nil && asked.kind == read) {
		return err
	}
	heard.unknown = result == unknown
	c.history.add(c.id, called, asked, heard)
	if heard.unknown {
		c.id = int(clients.Add(1))
	}
	return err
}

func (c *client) run(until time.Time) {
	for time.Now().Before(until) {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		err := c.step(ctx)
		cancel()
		if err != nil {
			time.Sleep(50 * time.Millisecond)
		}
	}
}

// ---------------------------------------------------------------- all of it

func run(seconds int, page string, ports []string) error {
	if err := errors.Join(checkJudge(), checkExpiryJudge()); err != nil {
		return err
	}
	h := &history{begun: time.Now()}
	var all sync.WaitGroup
	var numbers []uint16
	for _, text := range ports {
		port, err := strconv.ParseUint(text, 10, 16)
		if err != nil {
			return err
		}
		numbers = append(numbers, uint16(port))
	}
	ctx, stopStreams := context.WithCancel(context.Background())
	defer stopStreams()
	streams, err := startStreams(ctx, numbers)
	if err != nil {
		return err
	}
	for _, port := range numbers {
		for range clientsOfNode {
			all.Go(func() {
				c := &client{history: h, id: int(clients.Add(1)), port: port, known: map[string]bool{}}
				c.run(h.begun.Add(time.Duration(seconds) * time.Second))
			})
		}
	}
	all.Wait()
	fmt.Printf("%d operations, %d of them with an unknown outcome; %d more were canceled\n", len(h.operations), h.unknown, canceled.Load())
	if len(h.operations) < 10*seconds {
		return errors.New("that is too few to say anything")
	}
	versions, err := finalVersions(numbers)
	if err != nil {
		return err
	}
	if len(versions) < seconds {
		return fmt.Errorf("%d versions of expiring keys are too few to say anything", len(versions))
	}
	for _, s := range streams {
		if err := s.check(versions); err != nil {
			return err
		}
	}
	operations, err := withVersions(h.operations, versions)
	if err != nil {
		return err
	}
	if verdict := judge(operations, page); verdict != "" {
		return errors.New(verdict)
	}
	fmt.Printf("linearizable, each key, with %d versions of expiring keys, which %d streams have followed\n", len(versions), len(streams))
	return nil
}

func main() {
	subcommands := map[string]func([]string) error{"physical": runPhysical, "report": reportFiles}
	if len(os.Args) > 1 && subcommands[os.Args[1]] != nil {
		if err := subcommands[os.Args[1]](os.Args[2:]); err != nil {
			fmt.Fprintln(os.Stderr, "histories:", err)
			os.Exit(1)
		}
		return
	}
	if len(os.Args) < 4 {
		fmt.Fprintln(os.Stderr, "usage: histories SECONDS PAGE PORT...")
		os.Exit(2)
	}
	seconds, err := strconv.Atoi(os.Args[1])
	if err == nil {
		err = run(seconds, os.Args[2], os.Args[3:])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "histories:", err)
		os.Exit(1)
	}
}
