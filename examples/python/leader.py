"""leader.py NAME NODE...: elects one leader among all running copies, and publishes its name in the key leader/api."""

import sys
import time

import psycopg
from psycopg.types.json import Jsonb


def work(node: psycopg.Connection, name: str, token: int) -> bool:
    """Does the leader's work under its fencing token.  Returns False, and writes nothing, if the lock was lost."""
    check = [{"lock": "api", "token": token}]
    change = [{"op": "put", "key": "api/state", "value": f"{token} {name}"}]
    answer = node.execute("SELECT paxos_txn(%s, %s, '[]')", (Jsonb(check), Jsonb(change))).fetchone()[0]
    return answer["succeeded"]


def lead(node: psycopg.Connection, name: str) -> None:
    node.execute("SET lock_timeout = '1 min'")  # A longer wait would hold back VACUUM.
    token = node.execute("SELECT paxos_lock('api')").fetchone()[0]
    node.execute("SELECT paxos_lease_put(%s, 'leader/api', %s)", (token, name))
    print(name, "leads with token", token, flush=True)
    while work(node, name, token):
        time.sleep(0.1)


def main(name: str, *nodes: str) -> None:
    order = list(nodes)
    while True:
        try:
            with psycopg.connect(order[0], autocommit=True, connect_timeout=3) as node:
                lead(node, name)
        except (psycopg.OperationalError, psycopg.errors.UndefinedObject) as error:
            # The node is gone, the wait timed out, or the lock has ended.
            print(error, file=sys.stderr)
            order.append(order.pop(0))
            time.sleep(0.1)


main(*sys.argv[1:])
