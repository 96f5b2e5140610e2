"""follow.py PREFIX NODE...: prints all keys with the prefix as JSON whenever one of them changes."""

import json
import sys
import time

import psycopg


def main(prefix: str, *nodes: str) -> None:
    order = list(nodes)
    found: dict[str, str] = {}
    after: int | None = None
    while True:
        try:
            with psycopg.connect(order[0], autocommit=True, connect_timeout=3) as node:
                while True:
                    watch = "SELECT kind, key, value, seen FROM paxos_watch(%s, %s)"
                    events = node.execute(watch, (after, prefix)).fetchall()
                    for kind, key, value, seen in events:
                        if kind == "clear":
                            found.clear()
                        elif kind == "put":
                            found[key] = value
                        elif kind == "delete":
                            found.pop(key, None)
                        after = seen
                    if events[0][0] != "idle":
                        print(json.dumps(found), flush=True)
        except psycopg.OperationalError:
            order.append(order.pop(0))
            time.sleep(0.1)


main(*sys.argv[1:])
