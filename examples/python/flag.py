"""flag.py KEY VALUE TTL NODE...: sets a key that expires after TTL."""

import sys
import time
import uuid

import psycopg


def ask(order: list[str], query: str, *parameters: object) -> int:
    """Runs the query on one node after another until it succeeds."""
    for attempt in range(30):
        try:
            with psycopg.connect(order[0], autocommit=True, connect_timeout=3) as node:
                return node.execute(query, parameters).fetchone()[0]
        except psycopg.OperationalError as error:
            last = error
            order.append(order.pop(0))
            time.sleep(0.3)
    raise last


def main(key: str, value: str, ttl: str, *nodes: str) -> None:
    put = "SELECT paxos_put(%s, %s, ttl => %s, request_id => %s)"  # The request ID makes it idempotent.
    print(ask(list(nodes), put, key, value, ttl, str(uuid.uuid4())))


main(*sys.argv[1:])
