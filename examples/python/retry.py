"""retry.py KEY VALUE NODE...: writes a key exactly once with the driver alone, retrying on one node after another."""

import sys
import time

import psycopg

# None means that the connection failed or was lost; 08006, 57P01 and 57P02 mean that the server has ended it.
RETRYABLE = (None, "08006", "08P01", "40003", "53000", "53100", "55000", "57P01", "57P02")


def put(nodes: list[str], key: str, value: str) -> int:
    attempt, request_id = 0, None
    while True:
        is_first_use = request_id is None
        try:
            with psycopg.connect(nodes[attempt % len(nodes)], autocommit=True) as node:
                request_id = request_id or node.execute("SELECT paxos_request_id()").fetchone()[0]
                query = "SELECT paxos_put(%s, %s, request_id => %s)"
                return node.execute(query, (key, value, request_id)).fetchone()[0]
        except psycopg.Error as error:
            attempt += 1
            if error.sqlstate == "72KV1" and is_first_use and attempt < 30:
                request_id = None  # A shard can refuse even a new ID, and nothing is in doubt yet.
            elif error.sqlstate not in RETRYABLE or attempt == 30:
                # An earlier attempt may have been applied: ask paxos_outcome().
                raise RuntimeError(f"gave up on request {request_id}") from error
            time.sleep(0.3)


print(put(sys.argv[3:], sys.argv[1], sys.argv[2]))
