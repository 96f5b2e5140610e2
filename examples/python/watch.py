"""watch.py NODE...: keeps a copy of the keys under flags/ with psycopg alone, and prints it after each change."""

import itertools
import sys
import time

import psycopg

WATCH = "SELECT kind, key, value, seen, consistent FROM paxos_watch_stream(%s, '{flags/}')"
flags: dict[str, str] = {}
after = None
for url in itertools.cycle(sys.argv[1:]):
    try:
        with psycopg.connect(url, autocommit=True, connect_timeout=3) as node:
            for kind, key, value, seen, consistent in node.cursor().stream(WATCH, (after,)):
                if kind == "clear":
                    flags.clear()
                elif kind == "put":
                    flags[key] = value
                elif kind == "delete":
                    flags.pop(key, None)
                after = seen
                if consistent:
                    print(flags, flush=True)
    except psycopg.Error as error:
        print(error, file=sys.stderr)
        time.sleep(0.1)
