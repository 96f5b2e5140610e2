// The pgx client of test/drivers/sessions, which describes its input and output.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

const insertSQL = "INSERT INTO events (key, moods) VALUES ($1, $2) RETURNING moods"

var (
	ctx   = context.Background()
	moods = []string{"sad", "glad"}
	conn  *pgx.Conn
	calls int
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// In the second mode, one request parses the unnamed statement and the next one binds it.
func statement(key string) error {
	modes := []pgx.QueryExecMode{pgx.QueryExecModeCacheStatement, pgx.QueryExecModeDescribeExec}
	var stored []string
	calls++
	err := conn.QueryRow(ctx, insertSQL, modes[calls%2], key, moods).Scan(&stored)
	if err == nil && !slices.Equal(stored, moods) {
		panic(stored)
	}
	return err
}

func transaction(key string) error {
	return pgx.BeginFunc(ctx, conn, func(pgx.Tx) error {
		if err := statement(key); err != nil {
			return err
		}
		return statement(key)
	})
}

func batch(key string) error {
	var inserts pgx.Batch
	inserts.Queue(insertSQL, key, moods)
	inserts.Queue(insertSQL, key, moods)
	return conn.SendBatch(ctx, &inserts).Close()
}

func copyRows(key string) error {
	rows := pgx.CopyFromRows([][]any{{key, moods}, {key, moods}})
	_, err := conn.CopyFrom(ctx, pgx.Identifier{"events"}, []string{"key", "moods"}, rows)
	return err
}

func main() {
	var tx pgx.Tx
	steps := map[string]func(string) error{
		"statement": statement, "transaction": transaction, "batch": batch, "copy": copyRows,
		"begin":  func(string) (err error) { tx, err = conn.Begin(ctx); return },
		"ping":   func(string) error { return conn.Ping(ctx) },
		"commit": func(string) error { return tx.Commit(ctx) },
	}
	conn = must(pgx.Connect(ctx, os.Args[1]))
	defer conn.Close(ctx)
	must(conn.Exec(ctx, "SET search_path = shop"))
	for _, name := range []string{"mood", "_mood"} {
		conn.TypeMap().RegisterType(must(conn.LoadType(ctx, name)))
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		step, key, _ := strings.Cut(input.Text(), " ")
		var failure *pgconn.PgError
		if err := steps[step](key); errors.As(err, &failure) {
			fmt.Println(failure.Code, failure.Message, failure.Detail)
		} else {
			fmt.Println(must("00000", err))
		}
	}
}
