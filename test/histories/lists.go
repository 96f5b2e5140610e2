package main

// SERIALIZABLE transactions read lists and append unique values to them. A list shows the order of its appends, so the
// dependencies between transactions can be recovered from what was read, and must have no cycle.

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/jackc/pgx/v5"
)

// The lists are spread over several tables, which load.go creates.
const listTables = 3

func listName(age, table int) string { return fmt.Sprintf("list %d %d", age, table) }

// transaction reads a list at most once, and before it appends to it.
type transaction struct {
	called, returned int64
	result           outcome
	reads            map[string][]int
	appends          map[string]int
}

func (t *transaction) String() string { return fmt.Sprintf("{read %v, append %v}", t.reads, t.appends) }

// perform sends everything from BEGIN to COMMIT.
func (t *transaction) perform(ctx context.Context, conn *pgx.Conn, age int) error {
	block, err := conn.BeginTx(ctx, pgx.TxOptions{IsoLevel: pgx.Serializable})
	if err != nil {
		return notSent{err}
	}
	defer func() { _ = block.Rollback(ctx) }()
	for _, table := range rand.Perm(listTables)[:1+rand.IntN(2)] {
		name, action := listName(age, table), rand.IntN(3)
		if action != 0 {
			var items []int
			query := fmt.Sprintf("SELECT coalesce((SELECT items FROM lists_%d WHERE name = $1), '{}')", table)
			if err := block.QueryRow(ctx, query, name).Scan(&items); err != nil {
				return notSent{err}
			}
			t.reads[name] = items
		}
		if action != 1 {
			t.appends[name] = int(values.Add(1))
			query := fmt.Sprintf("INSERT INTO lists_%d AS l VALUES ($1, ARRAY[$2::int]) "+
				"ON CONFLICT (name) DO UPDATE SET items = l.items || excluded.items", table)
			if _, err := block.Exec(ctx, query, name, t.appends[name]); err != nil {
				return notSent{err}
			}
		}
	}
	return block.Commit(ctx)
}

// listHistory is what follows from the reads of all transactions.
type listHistory struct {
	order     map[string][]int // the longest read of each list
	writer    map[int]*transaction
	appenders map[string][]*transaction // those that are known to be committed
	committed []*transaction
}

// findOrder checks that all reads of a list agree. Even a transaction that failed has read from a snapshot.
func (h *listHistory) findOrder(transactions []*transaction) error {
	for _, t := range transactions {
		for name, items := range t.reads {
			shorter, longer := items, h.order[name]
			if len(shorter) > len(longer) {
				shorter, longer = longer, shorter
			}
			if !slices.Equal(shorter, longer[:len(shorter)]) {
				return fmt.Errorf("%s was read as %v and as %v", name, shorter, longer)
			}
			h.order[name] = longer
		}
		for _, value := range t.appends {
			h.writer[value] = t
		}
	}
	return nil
}

// findCommitted counts a transaction with an unknown outcome as committed if one of its values was read.
func (h *listHistory) findCommitted(transactions []*transaction) error {
	seen := map[*transaction]bool{}
	for name, items := range h.order {
		for i, value := range items {
			writer := h.writer[value]
			switch {
			case writer == nil || writer.appends[name] != value || slices.Index(items, value) != i:
				return fmt.Errorf("%s has %d more often than it was appended", name, value)
			case writer.result == refused:
				return fmt.Errorf("%v was refused, and took effect", writer)
			}
			seen[writer] = true
		}
	}
	for _, t := range transactions {
		if t.result == done || seen[t] {
			h.committed = append(h.committed, t)
			for name := range t.appends {
				h.appenders[name] = append(h.appenders[name], t)
			}
		}
	}
	return nil
}

// dependencies gives, for each transaction, those that must come after it.
func (h *listHistory) dependencies() (map[*transaction][]*transaction, error) {
	after := map[*transaction][]*transaction{}
	for name, items := range h.order {
		for i := 1; i < len(items); i++ {
			after[h.writer[items[i-1]]] = append(after[h.writer[items[i-1]]], h.writer[items[i]])
		}
		for _, t := range h.appenders[name] {
			if len(items) > 0 && !slices.Contains(items, t.appends[name]) {
				last := h.writer[items[len(items)-1]]
				after[last] = append(after[last], t)
			}
		}
	}
	for _, t := range h.committed {
		for name, items := range t.reads {
			if len(items) > 0 {
				last := h.writer[items[len(items)-1]]
				after[last] = append(after[last], t)
			}
			for _, missed := range h.appenders[name] {
				if missed == t || slices.Contains(items, missed.appends[name]) {
					continue
				}
				if missed.result == done && missed.returned < t.called {
					return nil, fmt.Errorf("%v misses %v, which was acknowledged before it began", t, missed)
				}
				after[t] = append(after[t], missed)
			}
		}
	}
	return after, nil
}

// addRealTime puts each transaction after all that were acknowledged before it began. An edge for each such pair would be too
// many, so the edges go through a chain of empty transactions, one for each acknowledgment.
func (h *listHistory) addRealTime(after map[*transaction][]*transaction) {
	acknowledged := slices.DeleteFunc(slices.Clone(h.committed), func(t *transaction) bool { return t.result != done })
	slices.SortFunc(acknowledged, func(a, b *transaction) int { return cmp.Compare(a.returned, b.returned) })
	moments := make([]*transaction, len(acknowledged))
	for i, t := range acknowledged {
		moments[i] = &transaction{}
		after[t] = append(after[t], moments[i])
		if i > 0 {
			after[moments[i-1]] = append(after[moments[i-1]], moments[i])
		}
	}
	for _, t := range h.committed {
		earlier, _ := slices.BinarySearchFunc(acknowledged, t.called, func(a *transaction, at int64) int { return cmp.Compare(a.returned, at) })
		if earlier > 0 {
			after[moments[earlier-1]] = append(after[moments[earlier-1]], t)
		}
	}
}

// findCycle searches depth first, and returns nil if there is none.
func findCycle(transactions []*transaction, after map[*transaction][]*transaction) []*transaction {
	var path []*transaction
	onPath, finished := map[*transaction]bool{}, map[*transaction]bool{}
	var visit func(t *transaction) []*transaction
	visit = func(t *transaction) []*transaction {
		if finished[t] {
			return nil
		}
		if onPath[t] {
			return path[slices.Index(path, t):]
		}
		onPath[t], path = true, append(path, t)
		for _, next := range after[t] {
			if cycle := visit(next); cycle != nil {
				return cycle
			}
		}
		finished[t], path = true, path[:len(path)-1]
		return nil
	}
	for _, t := range transactions {
		if cycle := visit(t); cycle != nil {
			return cycle
		}
	}
	return nil
}

// judgeLists returns the number of committed transactions, or what is wrong with them. If it is strict, their serial order
// must also agree with real time.
func judgeLists(transactions []*transaction, strict bool) (int, error) {
	h := listHistory{order: map[string][]int{}, writer: map[int]*transaction{}, appenders: map[string][]*transaction{}}
	if err := h.findOrder(transactions); err != nil {
		return 0, err
	}
	if err := h.findCommitted(transactions); err != nil {
		return 0, err
	}
	after, err := h.dependencies()
	if err != nil {
		return 0, err
	}
	if strict {
		h.addRealTime(after)
	}
	if cycle := findCycle(h.committed, after); cycle != nil {
		cycle = slices.DeleteFunc(cycle, func(t *transaction) bool { return len(t.reads)+len(t.appends) == 0 })
		return 0, fmt.Errorf("not serializable: each of these must precede the next, and the last the first: %v", cycle)
	}
	return len(h.committed), nil
}

// checkListJudge feeds the judge what must not pass, and what must.
func checkListJudge() error {
	type reads = map[string][]int
	type appends = map[string]int
	for _, history := range []struct {
		what         string
		good         bool
		transactions []*transaction
	}{
		{"one after the other", true, []*transaction{{reads: reads{"b": {}}, appends: appends{"a": 1}}, {reads: reads{"a": {1}}, appends: appends{"b": 2}}}},
		{"an unknown append that is read", true, []*transaction{{result: unknown, appends: appends{"a": 1}}, {reads: reads{"a": {1}}}}},
		{"an unknown append that is not", true, []*transaction{{result: unknown, appends: appends{"a": 1}}, {called: 1, reads: reads{"a": {}}}}},
		{"write skew", false, []*transaction{{reads: reads{"b": {}}, appends: appends{"a": 1}}, {reads: reads{"a": {}}, appends: appends{"b": 2}}}},
		{"a lost update", false, []*transaction{{reads: reads{"a": {}}, appends: appends{"a": 1}}, {reads: reads{"a": {}}, appends: appends{"a": 2}}}},
		{"half of a transaction", false, []*transaction{{result: unknown, appends: appends{"a": 1, "b": 2}}, {reads: reads{"a": {1}, "b": {}}}}},
		{"writes in two orders", false, []*transaction{{appends: appends{"a": 1, "b": 2}}, {appends: appends{"a": 3, "b": 4}}, {reads: reads{"a": {1, 3}, "b": {4, 2}}}}},
		{"reads that disagree", false, []*transaction{{appends: appends{"a": 1}}, {appends: appends{"a": 2}}, {reads: reads{"a": {1}}}, {reads: reads{"a": {2}}}}},
		{"a refused append that is read", false, []*transaction{{result: refused, appends: appends{"a": 1}}, {reads: reads{"a": {1}}}}},
		{"an append that is there twice", false, []*transaction{{appends: appends{"a": 1}}, {reads: reads{"a": {1, 1}}}}},
		{"an acknowledged append that is lost", false, []*transaction{{appends: appends{"a": 1}}, {called: 1, reads: reads{"a": {}}}}},
	} {
		if _, err := judgeLists(history.transactions, false); (err == nil) != history.good {
			return fmt.Errorf("the judge of lists is wrong about %s", history.what)
		}
	}
	return checkStrictJudge()
}

// checkStrictJudge uses a history whose only serial order is: third, slow, second.
func checkStrictJudge() error {
	slow := &transaction{called: 1, returned: 9, reads: map[string][]int{"a": {}}, appends: map[string]int{"b": 1}}
	second := &transaction{called: 2, returned: 4, appends: map[string]int{"a": 2}}
	for _, history := range []struct {
		thirdCalled  int64
		strict, good bool
	}{{5, false, true}, {5, true, false}, {3, true, true}} {
		third := &transaction{called: history.thirdCalled, returned: 6, reads: map[string][]int{"b": {}}}
		if _, err := judgeLists([]*transaction{slow, second, third}, history.strict); (err == nil) != history.good {
			return fmt.Errorf("the judge of lists is wrong about real time: %+v", history)
		}
	}
	return nil
}
