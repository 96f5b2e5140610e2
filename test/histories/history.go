package main

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

// kind is what a client asked of a register.
type kind int

const (
	read kind = iota
	write
	swap // writes if the value is the expected one
)

// request is one operation on one register, which is a key. Each value is written once.
type request struct {
	register        string
	kind            kind
	expected, value int
}

// answer is what the client heard.
type answer struct {
	value   int
	unknown bool
}

// registers says what a register may answer: each is judged by itself.
var registers = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		byRegister := map[string][]porcupine.Operation{}
		for _, operation := range history {
			name := operation.Input.(request).register
			byRegister[name] = append(byRegister[name], operation)
		}
		parts := make([][]porcupine.Operation, 0, len(byRegister))
		for _, part := range byRegister {
			parts = append(parts, part)
		}
		return parts
	},
	Init: func() any { return 0 },
	Step: func(state, input, output any) (bool, any) {
		asked, heard := input.(request), output.(answer)
		switch {
		case asked.kind == read:
			return heard.value == state.(int), state
		case asked.kind == write:
			return true, asked.value
		case heard.unknown && state.(int) != asked.expected:
			return true, state
		}
		return state.(int) == asked.expected, asked.value
	},
	DescribeOperation: func(input, output any) string {
		asked, heard := input.(request), output.(answer)
		what := [...]string{"read", fmt.Sprintf("write %d", asked.value),
			fmt.Sprintf("%d instead of %d", asked.value, asked.expected)}[asked.kind]
		if heard.unknown {
			return what + ": unknown"
		}
		if asked.kind == read {
			return fmt.Sprintf("read: %d", heard.value)
		}
		return what
	},
}

// history is what all clients did, by one clock.
type history struct {
	lock         sync.Mutex
	begun        time.Time
	operations   []porcupine.Operation
	unknown      int
	transactions []*transaction
}

func (h *history) now() int64 { return int64(time.Since(h.begun)) }

// add notes an operation that has, or may have, taken effect. What is unknown may do so at any later time, and its client goes
// on as another one.
func (h *history) add(client int, called int64, asked request, heard answer) {
	operation := porcupine.Operation{ClientId: client, Input: asked, Call: called, Output: heard, Return: h.now()}
	if heard.unknown {
		operation.Return = math.MaxInt64
	}
	h.lock.Lock()
	defer h.lock.Unlock()
	h.operations = append(h.operations, operation)
	if heard.unknown {
		h.unknown++
	}
}

func (h *history) addTransaction(t *transaction) {
	h.lock.Lock()
	defer h.lock.Unlock()
	h.transactions = append(h.transactions, t)
}

// writesSince returns the acknowledged transactions that have appended to a list and ended after that time.
func (h *history) writesSince(since int64) []*transaction {
	h.lock.Lock()
	defer h.lock.Unlock()
	var writes []*transaction
	for _, t := range slices.Backward(h.transactions) {
		// They are added in nearly the order in which they end.
		if t.returned < since-int64(time.Second) {
			break
		}
		if t.result == done && len(t.appends) > 0 && t.returned > since {
			writes = append(writes, t)
		}
	}
	return writes
}

// withoutUnseen leaves out the unknown writes whose value nobody has read or swapped. They may never have taken effect, so
// they explain nothing, and each one doubles what the judge has to try.
func withoutUnseen(operations []porcupine.Operation) []porcupine.Operation {
	seen := map[int]bool{}
	for _, operation := range operations {
		switch asked := operation.Input.(request); asked.kind {
		case read:
			seen[operation.Output.(answer).value] = true
		case swap:
			seen[asked.expected] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(operations), func(operation porcupine.Operation) bool {
		return operation.Output.(answer).unknown && !seen[operation.Input.(request).value]
	})
}

// judge returns an empty text if the history is linearizable; else what it is, and a page that shows it in the file named.
func judge(operations []porcupine.Operation, page string) string {
	result, info := porcupine.CheckOperationsVerbose(registers, withoutUnseen(operations), 2*time.Minute)
	if result == porcupine.Ok {
		return ""
	}
	if page != "" {
		if err := porcupine.VisualizePath(registers, info, page); err != nil {
			page = err.Error()
		}
	}
	if result == porcupine.Unknown {
		return "not decided within two minutes: " + page
	}
	return "not linearizable: " + page
}

// checkJudge feeds the judge what must not pass, and what must.
func checkJudge() error {
	at := func(call, end int64, asked request, heard answer) porcupine.Operation {
		return porcupine.Operation{ClientId: int(call), Input: asked, Call: call, Output: heard, Return: end}
	}
	written := at(1, 2, request{"a", write, 0, 1}, answer{})
	for _, history := range []struct {
		what       string
		good       bool
		operations []porcupine.Operation
	}{
		{"a read of what was written", true, []porcupine.Operation{written, at(3, 4, request{"a", read, 0, 0}, answer{value: 1})}},
		{"a read of what was there before", false, []porcupine.Operation{written, at(3, 4, request{"a", read, 0, 0}, answer{})}},
		{"a read of a write that was refused", false, []porcupine.Operation{written, at(3, 4, request{"a", read, 0, 0}, answer{value: 2})}},
		{"a lost update", false, []porcupine.Operation{written, at(3, 6, request{"a", swap, 1, 2}, answer{}), at(4, 5, request{"a", swap, 1, 3}, answer{})}},
		{"an unknown write that is seen late", true, []porcupine.Operation{at(1, math.MaxInt64, request{"a", write, 0, 1}, answer{unknown: true}),
			at(3, 4, request{"a", read, 0, 0}, answer{}), at(5, 6, request{"a", read, 0, 0}, answer{value: 1})}},
		{"a value that vanishes", false, []porcupine.Operation{at(1, math.MaxInt64, request{"a", write, 0, 1}, answer{unknown: true}),
			at(3, 4, request{"a", read, 0, 0}, answer{value: 1}), at(5, 6, request{"a", read, 0, 0}, answer{})}},
	} {
		if (judge(history.operations, "") == "") != history.good {
			return fmt.Errorf("the judge is wrong about %s", history.what)
		}
	}
	return nil
}
