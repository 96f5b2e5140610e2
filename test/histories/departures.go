// Clients that disconnect or stop reading at any moment. They check no results: a server that they crash leaves an alarm in its log,
// and one that they block fails a switchover. They speak the protocol themselves, because a driver would cancel its query and say goodbye.

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

const (
	departuresTable = "CREATE TABLE departures (body text)"
	// A stream allows no expressions, so only large values can fill the sockets' buffers. They compress well.
	bulkyKeys = "SELECT count(paxos_put('bulky/' || i, repeat('b', 128 * 1024))) FROM generate_series(1, 32) AS i"

	largeQuery  = "SELECT repeat('r', 1000) FROM generate_series(1, 20000)"
	commitQuery = "INSERT INTO departures VALUES ('commit')"
	// A switchover rightly waits for an open transaction, but not for a stream.
	transactionStall = 2 * time.Second
	streamStall      = 20 * time.Second

	viaTCP, viaRelay, viaSocket = "direct", "relayed", "Unix socket"
	byClose, byReset, byStall   = "closed", "reset", "stalled"
	inLogin                     = "in a login"
	inWaitingCommit             = "in a commit that waits"
	inSwitchover                = "in a stream during a switchover"
)

var routes, exits = []string{viaTCP, viaRelay, viaSocket}, []string{byClose, byReset, byStall}

// moment is a point in a session at which a client leaves.
type moment struct {
	name, database string
	reach          func(*visitor) error // nil for a login that is not completed
}

var (
	shortMoments = []moment{
		{inLogin, "app", nil},
		{"in a commit", "app", func(v *visitor) error { return v.beginCommit(1 + rand.IntN(10)) }},
		{"in a result", "app", func(v *visitor) error { return v.query(largeQuery, 1+rand.IntN(100)) }},
		{"in COPY TO", "app", func(v *visitor) error { return v.query("COPY ("+largeQuery+") TO STDOUT", 1+rand.IntN(100)) }},
		{"in COPY FROM", "app", (*visitor).beginCopy},
	}
	streamMoment = moment{"in a stream", "postgres", func(v *visitor) error {
		return v.query("COPY (SELECT * FROM paxos_watch_stream(NULL, '{bulky/,counter}')) TO STDOUT", 1+rand.IntN(3))
	}}
)

func departureCases() []string {
	cases := slices.Concat(routes, exits, []string{streamMoment.name, inWaitingCommit, inSwitchover})
	for _, m := range shortMoments {
		cases = append(cases, m.name)
	}
	return cases
}

// ---------------------------------------------------------------- one client

var errMuted = errors.New("the client has stopped in its login")

// mutedConn stops in or after one of its writes, and stays open.
type mutedConn struct {
	net.Conn
	writes int // that are left
}

func (m *mutedConn) Close() error { return nil }

func (m *mutedConn) Write(data []byte) (written int, err error) {
	if m.writes--; m.writes > 0 {
		return m.Conn.Write(data)
	}
	if m.writes == 0 {
		written, _ = m.Conn.Write(data[:min(len(data), rand.IntN(2*len(data)+1))])
	}
	return written, errMuted
}

type visitor struct {
	socket   net.Conn // beneath TLS
	frontend *pgproto3.Frontend
}

// logIn uses an open socket, and refuses the driver another one for a cancel request.
func logIn(ctx context.Context, socket net.Conn, conninfo string) (*pgproto3.Frontend, error) {
	config, err := pgconn.ParseConfig(conninfo)
	if err != nil {
		return nil, err
	}
	var once sync.Once
	config.DialFunc = func(context.Context, string, string) (conn net.Conn, err error) {
		err = net.ErrClosed
		once.Do(func() { conn, err = socket, nil })
		return conn, err
	}
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	return conn.Frontend(), nil
}

// visit takes a client to that moment, on the node that was last known as the primary or through another voter.
func (c *cluster) visit(ctx context.Context, route string, m moment) (*visitor, error) {
	const patience = 3 * time.Second
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	n := c.knownPrimary.Load()
	if others := c.rivals(n); route == viaRelay {
		n = others[rand.IntN(len(others))]
	}
	network, address, mode, loginWrites := "tcp", fmt.Sprintf("%s:%d", n.address(), sqlPort), "disable", 1
	if route == viaSocket {
		network, address = "unix", n.socketPath()
	} else if c.tls {
		// The request for TLS and the two steps of its handshake precede the startup packet.
		mode, loginWrites = "require", 4
	}
	socket, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	_ = socket.SetDeadline(time.Now().Add(patience))
	v, conninfo := &visitor{socket: socket}, n.conninfo("app", m.database)+" sslmode="+mode
	if m.reach == nil {
		if _, err = logIn(ctx, &mutedConn{socket, 1 + rand.IntN(loginWrites)}, conninfo); errors.Is(err, errMuted) {
			err = nil
		}
	} else if v.frontend, err = logIn(ctx, socket, conninfo); err == nil {
		err = m.reach(v)
	}
	if err != nil {
		_ = socket.Close()
		return nil, err
	}
	return v, nil
}

// query reads only that many messages of the answer.
func (v *visitor) query(statement string, messages int) error {
	v.frontend.Send(&pgproto3.Query{String: statement})
	err := v.frontend.Flush()
	for ; err == nil && messages > 0; messages-- {
		var message pgproto3.BackendMessage
		message, err = v.frontend.Receive()
		if refusal, ok := message.(*pgproto3.ErrorResponse); ok {
			return pgconn.ErrorResponseToPgError(refusal)
		}
	}
	return err
}

// beginCommit lowers the timeout, so that the server may try to report an unknown outcome to a client that has gone.
func (v *visitor) beginCommit(timeoutMS int) error {
	if err := v.query(fmt.Sprintf("SET paxoskv.commit_timeout = %d", timeoutMS), 2); err != nil {
		return err
	}
	return v.query(commitQuery, 0)
}

func (v *visitor) beginCopy() error {
	if err := v.query("COPY departures FROM STDIN", 1); err != nil {
		return err
	}
	v.frontend.Send(&pgproto3.CopyData{Data: []byte("a row\nand half of a")})
	return v.frontend.Flush()
}

// leave returns how it has left, since a Unix socket has no reset. TCP also turns a close into a reset if there is unread data.
func (v *visitor) leave(exit string) string {
	if tcp, ok := v.socket.(*net.TCPConn); ok && exit == byReset {
		_ = tcp.SetLinger(0)
	} else if exit == byReset {
		exit = byClose
	}
	_ = v.socket.Close()
	return exit
}

// ---------------------------------------------------------------- in the load

func (c *cluster) keepDeparting(until context.Context, moments []moment, pause, longestStall time.Duration) {
	for sleep(until, rand.N(pause)); until.Err() == nil; sleep(until, rand.N(pause)) {
		m, route, exit := moments[rand.IntN(len(moments))], routes[rand.IntN(len(routes))], exits[rand.IntN(len(exits))]
		v, err := c.visit(until, route, m)
		if err != nil {
			continue
		}
		stay := 5 * time.Millisecond
		if exit == byStall {
			stay = longestStall
		}
		sleep(until, rand.N(stay))
		c.departures.count(m.name, route, v.leave(exit))
	}
}

func (c *cluster) startDepartures(until context.Context, all *sync.WaitGroup) {
	all.Go(func() { c.keepDeparting(until, shortMoments, 1500*time.Millisecond, transactionStall) })
	all.Go(func() { c.keepDeparting(until, []moment{streamMoment}, 6*time.Second, streamStall) })
}

// ---------------------------------------------------------------- in faults

// stallStream opens a stream that nobody reads, and returns the function that closes it.
func (c *cluster) stallStream() (end func()) {
	route := routes[c.random.IntN(len(routes))]
	v, err := c.visit(c.ctx, route, streamMoment)
	if err != nil {
		c.note("could not open a stream (%s): %v", route, err)
		return func() {}
	}
	c.departures.count(inSwitchover)
	return func() { v.leave(byClose) }
}

// abandonCommits suspends the voters' WAL receivers for less than a failover takes. Meanwhile, a client on each route leaves its commit,
// which then times out.
func abandonCommits(c *cluster, primary *node) {
	const timeoutMS = 300
	c.hurry.Store(false)
	var visitors []*visitor
	for _, route := range routes {
		c.await("a login ("+route+")", failoverPatience, func() error {
			v, err := c.visit(c.ctx, route, moment{database: "app", reach: func(*visitor) error { return nil }})
			if err == nil {
				visitors = append(visitors, v)
			}
			return err
		})
	}
	receivers := map[*node]string{}
	for _, n := range c.others(primary) {
		var pid string
		c.await("a WAL receiver", failoverPatience, func() error {
			return n.ask(c.ctx, "SELECT pid::text FROM pg_stat_activity WHERE backend_type = 'walreceiver'", &pid)
		})
		receivers[n] = pid
	}
	for n, pid := range receivers {
		c.check(n.signal("STOP", pid))
	}
	for _, v := range visitors {
		_ = v.socket.SetDeadline(time.Now().Add(time.Second))
		_ = v.beginCommit(timeoutMS)
	}
	waiting := 0
	c.watch(timeoutMS/2*time.Millisecond, func() bool {
		err := primary.ask(c.ctx, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query LIKE 'INSERT INTO departures%'", &waiting)
		return err == nil && waiting >= len(visitors)
	})
	for _, v := range visitors {
		v.leave([]string{byClose, byReset}[c.random.IntN(2)])
	}
	for range waiting {
		c.departures.count(inWaitingCommit)
	}
	c.sleep(2 * timeoutMS * time.Millisecond)
	for n, pid := range receivers {
		// The process is gone if its server has restarted meanwhile.
		_ = n.signal("CONT", pid)
	}
}
