"""worker.py NAME NODE...: processes the jobs under jobs/ and stores their results under results/.

Each job gets exactly one result, however many workers run or crash."""

import sys
import time

import psycopg
from psycopg.types.json import Jsonb


def take(node: psycopg.Connection) -> tuple[str, str, int] | None:
    """Locks the first free job, and returns its key, its task and the fencing token."""
    for (job,) in node.execute("SELECT key FROM paxos_prefix('jobs/', 100)").fetchall():
        token = node.execute("SELECT paxos_try_lock(%s)", (job,)).fetchone()[0]
        if token is None:
            continue
        task = node.execute("SELECT paxos_get(%s)", (job,)).fetchone()[0]
        if task is not None:
            return job, task, token
        node.execute("SELECT paxos_unlock(%s)", (job,))  # The previous holder has finished it.
    return None


def finish(node: psycopg.Connection, job: str, token: int, result: str) -> bool:
    """Stores the result.  Returns False, and writes nothing, if another worker has taken over the job."""
    check = [{"lock": job, "token": token}, {"key": job, "exists": True}]
    change = [{"op": "delete", "key": job},
              {"op": "put", "key": job.replace("jobs/", "results/", 1), "value": result}]
    answer = node.execute("SELECT paxos_txn(%s, %s, '[]')", (Jsonb(check), Jsonb(change))).fetchone()[0]
    node.execute("SELECT paxos_unlock(%s)", (job,))
    return answer["succeeded"]


def work(name: str, task: str) -> str:
    time.sleep(0.2)
    return f"{task} by {name}"


def do_jobs(node: psycopg.Connection, name: str) -> None:
    seen: int | None = None
    while True:
        taken = take(node)
        if taken is None:
            # Wait for new jobs, but only briefly: no event announces that a crashed worker's job is free.
            seen = node.execute("SELECT max(seen) FROM paxos_watch(%s, 'jobs/', '1 s')", (seen,)).fetchone()[0]
            continue
        job, task, token = taken
        print(name, "has", job, flush=True)
        done = finish(node, job, token, work(name, task))
        print(name, "has done" if done else "was too late for", job, flush=True)


def main(name: str, *nodes: str) -> None:
    order = list(nodes)
    while True:
        try:
            with psycopg.connect(order[0], autocommit=True, connect_timeout=3) as node:
                do_jobs(node, name)
        except psycopg.OperationalError as error:
            print(error, file=sys.stderr)
            order.append(order.pop(0))
            time.sleep(0.1)


main(*sys.argv[1:])
