#!/usr/bin/env python3
"""A random model of primary mode: terms, commits, the replay queue, sequences and snapshots (rules M1 to M8, M19).

    test/model/primary.py [SEEDS [FIRST_SEED]]

The log is taken as given: the simulator tests Paxos.  Every other step that is not atomic in the code is a separate event
here, and a seed picks their order.  The model then plants each bug in BUGS, and has to find it.
"""

import copy
import random
import sys
from collections.abc import Callable
from dataclasses import dataclass, field

NODES = 3
ROWS = 2
EVENTS = 600

BUGS = {
    "term_unchecked": "M1: apply queues a command of an earlier term",
    "writes_before_replay": "M2: a new primary writes before it has drained its queue",
    "replay_beside_writers": "M3: replay does not wait for the last term's transactions",
    "commits_before_verdict": "M4: a transaction commits before apply has queued it",
    "queue_row_kept": "M6: a transaction leaves its steps in the queue",
    "orphan_keeps_term": "M7: an orphan does not end the term",
    "orphans_not_sought": "M7: a commit does not look for orphans",
    "snapshot_without_queue": "M8: a snapshot lacks the queue",
    "own_numbers_only": "M19: a commit carries only the sequences that it has moved itself",
    "set_cleared_early": "M19: a sequence leaves the shared set before its command has taken effect",
}


class Violation(Exception):
    """An invariant does not hold."""


def require(condition: bool, what: str) -> None:
    if not condition:
        raise Violation(what)


@dataclass(frozen=True)
class Command:
    """A claim of the term by `node` if `row` is None.  Otherwise it appends `item` to a row whose length was `length`."""

    term: int
    node: int
    row: int | None = None
    length: int = 0
    item: int = 0
    sequence: int = 0


@dataclass
class Database:
    """What one node's committed transactions have written."""

    applied: int = 0
    term: int = 0
    rows: list[list[int]] = field(default_factory=lambda: [[] for _ in range(ROWS)])
    queue: list[Command] = field(default_factory=list)
    sequence: int = 0


@dataclass(eq=False)
class Transaction:
    """Its state goes from "open" through "submitted" and "queued" to its end, or to "aborted" until its callback has run."""

    command: Command
    drew_number: bool
    state: str = "open"
    carried_move: int = 0


@dataclass(eq=False)
class Node:
    database: Database = field(default_factory=Database)
    flushed: Database = field(default_factory=Database)
    claim: Command | None = None
    claimed_term: int = 0
    active_term: int = 0
    transactions: list[Transaction] = field(default_factory=list)
    last_move: int = 0  # the sequence is in the shared set if this is not 0
    spare_numbers: list[int] = field(default_factory=list)  # drawn by sessions that have not stored them


class Model:
    def __init__(self, seed: int, bug: str) -> None:
        self.random = random.Random(seed)
        self.bug = bug
        self.nodes = [Node() for _ in range(NODES)]
        self.log: list[Command] = []
        self.in_flight: list[Command] = []
        self.acknowledged: list[Command] = []

    def pick(self, node: Node, *states: str) -> Transaction | None:
        candidates = [t for t in node.transactions if t.state in states]
        return self.random.choice(candidates) if candidates else None

    # ---------------------------------------------------------------- the log, apply and replay

    def choose(self, _: Node) -> None:
        if self.in_flight:
            self.log.append(self.in_flight.pop(self.random.randrange(len(self.in_flight))))

    def apply(self, node: Node) -> None:
        database = node.database
        if database.applied == len(self.log):
            return
        command = self.log[database.applied]
        database.applied += 1
        is_current = command.term == database.term
        if command.row is None and is_current:
            database.term = database.applied
            self.end_term(node)
            node.claimed_term = database.term if command is node.claim else 0
        elif command.row is not None and (is_current or self.bug == "term_unchecked"):
            database.queue.append(command)
            for transaction in node.transactions:
                if transaction.command is command and transaction.state == "submitted":
                    transaction.state = "queued"

    def write(self, database: Database, command: Command) -> None:
        assert command.row is not None
        require(len(database.rows[command.row]) == command.length, "a step does not find the row that it changes")
        database.rows[command.row].append(command.item)
        database.sequence = max(database.sequence, command.sequence)

    def replay(self, node: Node) -> None:
        if node.active_term or (node.transactions and self.bug != "replay_beside_writers"):
            return
        if node.database.queue and not (node.claimed_term and self.bug == "writes_before_replay"):
            self.write(node.database, node.database.queue.pop(0))
        else:
            node.active_term = node.claimed_term

    # ---------------------------------------------------------------- terms, whose timing safety must not depend on

    def claim(self, node: Node) -> None:
        is_vacant = not any(other.claimed_term for other in self.nodes)
        if not node.claimed_term and (is_vacant or self.random.random() < 0.1):
            node.claim = Command(node.database.term, self.nodes.index(node))
            self.in_flight.append(node.claim)

    def end_term(self, node: Node) -> None:
        node.claimed_term = node.active_term = 0
        node.spare_numbers = []

    # ---------------------------------------------------------------- transactions

    def draw(self, node: Node) -> int:
        node.database.sequence += 1
        node.last_move = node.database.sequence
        return node.database.sequence

    def draw_for_later(self, node: Node) -> None:
        if node.active_term:
            node.spare_numbers.append(self.draw(node))

    def begin(self, node: Node) -> None:
        row = self.random.randrange(ROWS)
        if not node.active_term or any(t.command.row == row and t.state != "aborted" for t in node.transactions):
            return
        draws = not node.spare_numbers
        item = self.draw(node) if draws else node.spare_numbers.pop()
        command = Command(node.active_term, self.nodes.index(node), row, len(node.database.rows[row]), item)
        node.transactions.append(Transaction(command, draws))

    def submit(self, node: Node) -> None:
        transaction = self.pick(node, "open")
        if transaction is None:
            return
        if self.bug not in ("orphans_not_sought", "orphan_keeps_term") and self.pick(node, "aborted"):
            self.end_term(node)
        if node.active_term != transaction.command.term:
            node.transactions.remove(transaction)
            return
        carries = transaction.drew_number or (node.last_move != 0 and self.bug != "own_numbers_only")
        old = transaction.command
        transaction.command = Command(old.term, old.node, old.row, old.length, old.item, node.database.sequence * carries)
        transaction.carried_move = node.last_move
        transaction.state = "submitted"
        if self.bug == "set_cleared_early":
            node.last_move = 0
        self.in_flight.append(transaction.command)

    def commit(self, node: Node) -> None:
        transaction = self.pick(node, "queued", "submitted" if self.bug == "commits_before_verdict" else "queued")
        if transaction is None:
            return
        self.write(node.database, transaction.command)
        if self.bug != "queue_row_kept":
            node.database.queue = [c for c in node.database.queue if c is not transaction.command]
        if node.last_move <= transaction.carried_move:
            node.last_move = 0
        node.transactions.remove(transaction)
        self.acknowledged.append(transaction.command)

    def abort(self, node: Node) -> None:
        """Other sessions can see this before finish_abort()."""
        if transaction := self.pick(node, "submitted", "queued"):
            transaction.state = "aborted"

    def give_up(self, node: Node) -> None:
        if not node.active_term:
            self.abort(node)

    def finish_abort(self, node: Node) -> None:
        if transaction := self.pick(node, "aborted"):
            if node.claimed_term == transaction.command.term and self.bug != "orphan_keeps_term":
                self.end_term(node)
            node.transactions.remove(transaction)

    # ---------------------------------------------------------------- crashes and snapshots

    def flush(self, node: Node) -> None:
        node.flushed = copy_of(node.database)

    def crash(self, node: Node) -> None:
        self.nodes[self.nodes.index(node)] = Node(copy_of(node.flushed), node.flushed)

    def load_snapshot(self, node: Node) -> None:
        source = self.random.choice(self.nodes).database
        self.end_term(node)
        if node.transactions or source.applied < node.database.applied:
            return
        node.database = copy_of(source)
        if self.bug == "snapshot_without_queue":
            node.database.queue = []
        self.flush(node)

    # ---------------------------------------------------------------- running

    def check_final_state(self) -> None:
        for node in self.nodes:
            self.end_term(node)
            node.claim, node.transactions = None, []
            while node.database.applied < len(self.log) or node.database.queue:
                self.apply(node)
                self.replay(node)
        rows = self.nodes[0].database.rows
        items = [item for row in rows for item in row]
        require(all(node.database.rows == rows for node in self.nodes), "the nodes differ")
        require(len(items) == len(set(items)), "a number of the sequence is stored twice")
        for command in self.acknowledged:
            assert command.row is not None
            require(rows[command.row][command.length :][:1] == [command.item], "an acknowledged write is lost")

    def run(self) -> None:
        faults = self.random.choice([0.1, 0.5, 2])
        events: dict[Callable[[Node], None], float] = {
            self.choose: 12, self.apply: 40, self.replay: 25, self.begin: 25, self.submit: 25, self.commit: 20,
            self.draw_for_later: 8, self.give_up: 8, self.finish_abort: 6, self.flush: 2, self.claim: 4,
            self.abort: faults, self.end_term: faults / 2, self.crash: faults / 2, self.load_snapshot: faults / 2,
        }  # fmt: skip
        for event in self.random.choices(list(events), list(events.values()), k=EVENTS):
            event(self.random.choice(self.nodes))
        self.check_final_state()


def copy_of(database: Database) -> Database:
    """Commands keep their identity, by which a transaction finds its own."""
    duplicate = copy.copy(database)
    duplicate.rows = [list(row) for row in database.rows]
    duplicate.queue = list(database.queue)
    return duplicate


def search(seeds: range, bug: str) -> tuple[str, int]:
    """Returns the first violation, or "", and the number of acknowledged transactions until then."""
    commits = 0
    for seed in seeds:
        model = Model(seed, bug)
        try:
            model.run()
        except Violation as violation:
            return f"seed {seed}: {violation}", commits
        commits += len(model.acknowledged)
    return "", commits


def main() -> int:
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 5000
    first = int(sys.argv[2]) if len(sys.argv) > 2 else 1
    violation, commits = search(range(first, first + count), "")
    print(f"FAILED {violation}" if violation else f"ok: {count} seeds, {commits} acknowledged transactions")
    failed = int(bool(violation))
    for bug, description in BUGS.items():
        violation, _ = search(range(1, 50001), bug)
        print(f"caught {description} ({violation})" if violation else f"FAILED to catch {description}")
        failed += not violation
    print(f"{len(BUGS) + 1 - failed} passed, {failed} failed")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
