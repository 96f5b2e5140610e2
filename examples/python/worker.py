"""worker.py NAME NODE...: processes the jobs under jobs/ and stores their results under results/.

Each job gets exactly one result, however many workers run or crash."""

import sys
import time

import paxoskv

name, *nodes = sys.argv[1:]
client = paxoskv.Client(nodes)


def work(task: str) -> str:
    time.sleep(0.2)
    return f"{task} by {name}"


def do(job: str, token: int) -> None:
    task = client.get(job)
    if task is None:  # The previous holder has finished it.
        return
    print(name, "has", job, flush=True)
    # This writes nothing if another worker has taken over the job.
    outcome = client.txn([{"lock": job, "token": token}, {"key": job, "exists": True}],
                         [{"op": "delete", "key": job}, {"op": "put", "key": job.replace("jobs/", "results/", 1), "value": work(task)}])
    print(name, "has done" if outcome.succeeded else "was too late for", job, flush=True)


while True:
    for job in client.get_prefix("jobs/", limit=100):
        if lock := client.try_lock(job):
            with lock:
                do(job, lock.token)
            break
    else:
        time.sleep(0.5)  # A watch would not announce that a crashed worker's job is free.
