"""Interrupts a transaction of each client before each of its protocol messages, and compares its report with the stored rows.

    interrupt.py PORT PRIMARY CLIENT...

Each connection goes to the secondary at PORT through a proxy, which holds back its messages from a certain one on.  One crash of
node PRIMARY thus serves all cases.  test/drivers/sessions runs this, and exports $logs and the function run_driver.  The table of
results goes to standard output, and the failures to standard error.
"""

import asyncio
import os
import subprocess
import sys
from collections import Counter
from typing import Any

PINGING_CLIENTS = {"psycopg", "jdbc", "pgx", "ruby-pg"}
COLUMNS = ["interruptions", "committed", "40001", "disconnected", "false successes", "other faults", "pings", "false pings"]
TIMEOUT_SECONDS = 180


def query(sql):
    return subprocess.check_output(["psql", "-XAt", f"postgresql://127.0.0.1:{sys.argv[1]}/postgres", "-c", sql], text=True)


class Case:
    """A client whose step is held before the message with that index, or not at all."""

    def __init__(self, client, step, index=None):
        self.client, self.step, self.index = client, step, index
        self.key = f"{client}.{step}.{index}"
        self.sent = ""  # the types of the messages
        self.limit = None
        self.is_disconnected = False
        self.held, self.released = asyncio.Event(), asyncio.Event()

    async def forward_requests(self, source, target):
        header = await source.readexactly(4)  # The startup packet has no type.
        while True:
            target.write(header + await source.readexactly(int.from_bytes(header[-4:], "big") - 4))
            header = await source.readexactly(5)
            if len(self.sent) == self.limit:
                self.held.set()
                await self.released.wait()
            self.sent += chr(header[0])

    async def forward_replies(self, source, target):
        try:
            while data := await source.read(65536):
                target.write(data)
        finally:
            self.is_disconnected = True
            target.close()

    async def proxy(self, from_client, to_client):
        from_server, to_server = await asyncio.open_connection("127.0.0.1", sys.argv[1])
        self.forwarding = asyncio.gather(self.forward_requests(from_client, to_server), self.forward_replies(from_server, to_client),
                                         return_exceptions=True)

    def send(self, step, suffix=""):
        self.process.stdin.write(f"{step} {self.key}{suffix}\n".encode())

    async def receive(self):
        line = await asyncio.wait_for(self.process.stdout.readline(), TIMEOUT_SECONDS)
        return line.decode().strip() or "none: the client has exited"

    async def ask(self, step, suffix=""):
        self.send(step, suffix)
        return await self.receive()

    async def start(self, slots):
        async with slots:
            with open(f"{os.environ['logs']}/{self.key}.log", "w") as log:
                listener = await asyncio.start_server(self.proxy, "127.0.0.1", 0)
                url = f"postgresql://127.0.0.1:{listener.sockets[0].getsockname()[1]}/postgres?sslmode=disable"
                self.process: Any = await asyncio.create_subprocess_exec(
                    "bash", "-c", f"run_driver {self.client} '{url}'", stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log)
            assert await self.ask("statement", ".before") == "00000", self.key
            listener.close()
            for step in ["begin", "statement", "statement"] if self.step == "ping" else []:
                assert await self.ask(step) == "00000", self.key
            self.sent, self.limit = "", self.index
            self.send(self.step)
            if self.index is None:
                assert await self.receive() == "00000", self.key
            else:
                await asyncio.wait_for(self.held.wait(), TIMEOUT_SECONDS)

    async def finish(self):
        """The caller ignores failed pings, as a pool's background check would.  It then uses the connection again."""
        self.released.set()
        answers = [await self.receive()]
        if self.step == "ping":
            answers += [await self.ask("ping"), await self.ask("commit")]
        *self.pings, self.answer = answers
        self.next_answer = await self.ask("transaction", ".after")

    def outcome(self, stored):
        rows, state = stored[self.key], self.answer[:5]
        if state == "00000" and rows != 2:
            return "false successes"
        if state == "40001" and rows != 0:
            return "other faults"
        if state in ("00000", "40001") and self.next_answer == "00000" and stored[self.key + ".after"] == 2:
            return "committed" if state == "00000" else state
        return "disconnected" if self.is_disconnected and rows in (0, 2) else "other faults"


def report(cases, stored):
    table: dict = {case.client: Counter() for case in cases}
    with open(f"{os.environ['logs']}/interruptions", "w") as log:
        for case in cases:
            outcome, false_pings = case.outcome(stored), case.pings.count("00000")
            table[case.client].update({"interruptions": 1, outcome: 1, "pings": len(case.pings), "false pings": false_pings})
            line = (f"{case.key} after '{case.sent[:case.index]}': {outcome}, {stored[case.key]} rows, {false_pings} false pings: "
                    f"{case.answer}; then {case.next_answer}")
            print(line, file=log)
            if false_pings or outcome in ("false successes", "other faults"):
                print(line, file=sys.stderr)
    print(f"# {'driver':16}", *COLUMNS, sep="  ")
    for client, counts in table.items():
        print(f"# {client:16}", *(f"{counts[column]:{len(column)}}" for column in COLUMNS), sep="  ")
        if not counts["40001"]:
            print(f"no transaction of {client} has failed with 40001", file=sys.stderr)


async def main():
    slots = asyncio.Semaphore(4)
    trials = [Case(client, step) for client in sys.argv[3:] for step in ("transaction", "ping")
              if step != "ping" or client in PINGING_CLIENTS]
    await asyncio.gather(*(trial.start(slots) for trial in trials))
    cases = [Case(trial.client, trial.step, index) for trial in trials for index in range(len(trial.sent))]
    await asyncio.gather(*(case.start(slots) for case in cases))
    subprocess.check_output([f"{sys.path[0]}/../../tools/cluster", "kill", sys.argv[2]])
    await asyncio.gather(*(case.finish() for case in cases))
    report(cases, Counter(query("SELECT key FROM shop.events").split()))
    for case in trials + cases:
        case.process.stdin.close()
        await case.process.wait()


asyncio.run(main())
