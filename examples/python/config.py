"""config.py KEY FILE NODE...: keeps a file equal to a key's value.  The file is replaced atomically."""

import os
import sys
import time

import psycopg


def write(file: str, value: str | None) -> None:
    if value is None:
        if os.path.exists(file):
            os.remove(file)
        return
    with open(file + ".new", "w", encoding="utf-8") as new:
        new.write(value)
    os.replace(file + ".new", file)


def main(key: str, file: str, *nodes: str) -> None:
    order = list(nodes)
    value: str | None = None
    after: int | None = None
    while True:
        try:
            with psycopg.connect(order[0], autocommit=True, connect_timeout=3) as node:
                while True:
                    watch = "SELECT kind, key, value, seen FROM paxos_watch(%s, %s)"
                    events = node.execute(watch, (after, key)).fetchall()
                    for kind, name, new, seen in events:
                        if kind == "clear" or name == key:
                            value = new if kind == "put" else None
                        after = seen
                    if events[0][0] != "idle":
                        write(file, value)  # Tell your service to reload here.
        except psycopg.OperationalError:
            order.append(order.pop(0))
            time.sleep(0.1)


main(*sys.argv[1:])
