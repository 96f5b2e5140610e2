// What a program in Go does on replicated tables with pgx: see README.md in test/drivers for what is checked.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

const (
	insert = "INSERT INTO replicated.pgx (name, amount) VALUES ($1, $2) RETURNING id"
	add    = "UPDATE replicated.pgx SET amount = amount + $1 WHERE name = $2"
)

var ctx = context.Background()

func ok(condition bool, what string) {
	if condition {
		fmt.Println("ok " + what)
	} else {
		fmt.Println("not ok " + what)
	}
}

func must(err error) {
	if err != nil {
		fmt.Println("not ok", err)
		os.Exit(1)
	}
}

func connect(port string) *pgx.Conn {
	config, err := pgx.ParseConfig("port=" + port)
	must(err)
	conn, err := pgx.ConnectConfig(ctx, config)
	must(err)
	return conn
}

func stateOf(err error) string {
	var pgError *pgconn.PgError
	if errors.As(err, &pgError) {
		return pgError.Code
	}
	return "00000"
}

// items is what the other node has, as soon as it has all that was written.
func items(there *pgx.Conn) (all string) {
	_, err := there.Exec(ctx, "SELECT paxos_sync()")
	must(err)
	must(there.QueryRow(ctx, "SELECT string_agg(name || amount, ' ' ORDER BY name) FROM replicated.pgx").Scan(&all))
	return
}

func checkStatements(here, there *pgx.Conn) {
	var id, changed int64
	must(here.QueryRow(ctx, insert, "a", 1).Scan(&id))
	ok(id > 0, "INSERT with RETURNING")
	for range 15 {
		result, err := here.Exec(ctx, add, 1, "a")
		must(err)
		changed += result.RowsAffected()
	}
	ok(changed == 15 && items(there) == "a16", "a statement that the driver prepares; read on another node")
	ok(stateOf(here.QueryRow(ctx, insert, "a", 1).Scan(&id)) == "23505", "a name that is taken is 23505")
}

func checkBlocks(here, there *pgx.Conn) {
	tx, err := here.Begin(ctx)
	must(err)
	savepoint, err := tx.Begin(ctx)
	must(err)
	_, err = savepoint.Exec(ctx, "DELETE FROM replicated.pgx")
	must(err)
	must(savepoint.Rollback(ctx))
	copied, err := tx.CopyFrom(ctx, pgx.Identifier{"replicated", "pgx"}, []string{"name", "amount"},
		pgx.CopyFromRows([][]any{{"b", int32(2)}, {"c", int32(3)}}))
	must(err)
	ok(copied == 2 && items(there) == "a16", "CopyFrom in a block, unseen elsewhere before COMMIT")
	must(tx.Commit(ctx))
	ok(items(there) == "a16 b2 c3", "... and there after it, with a savepoint that was rolled back")
	_, err = here.CopyFrom(ctx, pgx.Identifier{"replicated", "pgx"}, []string{"name", "amount"},
		pgx.CopyFromRows([][]any{{"d", int32(4)}}))
	ok(err == nil && items(there) == "a16 b2 c3 d4", "CopyFrom without a block takes effect at once")
}

func checkBatches(here, there *pgx.Conn) {
	batch := &pgx.Batch{}
	for _, name := range []string{"a", "b", "c"} {
		batch.Queue(add, 1, name)
	}
	must(here.SendBatch(ctx, batch).Close())
	ok(items(there) == "a17 b3 c4 d4", "a batch")
	must(pgx.BeginFunc(ctx, here, func(tx pgx.Tx) error { return tx.SendBatch(ctx, batch).Close() }))
	ok(items(there) == "a18 b4 c5 d4", "... and in a block")
}

// countUp reads and writes back, under REPEATABLE READ, and again after 40001.
func countUp(port string) {
	conn := connect(port)
	for done := 0; done < 20; {
		err := pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{IsoLevel: pgx.RepeatableRead}, func(tx pgx.Tx) error {
			var amount int
			if err := tx.QueryRow(ctx, "SELECT amount FROM replicated.pgx WHERE name = 'a'").Scan(&amount); err != nil {
				return err
			}
			_, err := tx.Exec(ctx, "UPDATE replicated.pgx SET amount = $1 WHERE name = 'a'", amount+1)
			return err
		})
		if err == nil {
			done++
		} else if stateOf(err) != "40001" {
			must(err)
		}
	}
	must(conn.Close(ctx))
}

func main() {
	ports := []string{os.Getenv("PGPORT"), os.Getenv("OTHER_PORT")}
	here, there := connect(ports[0]), connect(ports[1])
	_, err := here.Exec(ctx, "SELECT paxos_define('CREATE TABLE pgx (id bigserial PRIMARY KEY, name text UNIQUE, amount int)')")
	must(err)
	checkStatements(here, there)
	checkBlocks(here, there)
	checkBatches(here, there)
	var clients sync.WaitGroup
	for _, port := range ports {
		clients.Go(func() { countUp(port) })
	}
	clients.Wait()
	ok(items(there) == "a"+strconv.Itoa(18+40)+" b4 c5 d4", "two nodes count up one row, again after 40001: nothing is lost")
	must(here.Close(ctx))
	must(there.Close(ctx))
}
