"""service.py NAME ADDRESS NODE...: stays registered under services/api/ for as long as it runs."""

import sys
import time

import psycopg


def register(node: psycopg.Connection, key: str, address: str) -> None:
    """Registers the service, and returns when the registration is lost."""
    node.execute("SELECT paxos_lease_put(paxos_lease(), %s, %s)", (key, address))
    check = "SELECT paxos_get(%s, consistency => 'local')"  # A local read contacts no other node.
    while node.execute(check, (key,)).fetchone()[0] == address:
        time.sleep(1)


def main(name: str, address: str, *nodes: str) -> None:
    order = list(nodes)
    while True:
        try:
            with psycopg.connect(order[0], autocommit=True, connect_timeout=3) as node:
                register(node, f"services/api/{name}", address)
        except (psycopg.OperationalError, psycopg.errors.UndefinedObject) as error:
            print(error, file=sys.stderr)
            order.append(order.pop(0))
            time.sleep(0.1)


main(*sys.argv[1:])
