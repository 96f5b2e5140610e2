"""watch_sqlalchemy.py NODE...: keeps a copy of the keys under flags/, and prints it after each call."""

import itertools
import sys
import time

from sqlalchemy import create_engine, exc, text

WATCH = text("SELECT kind, key, value, seen FROM paxos_watch(:after, 'flags/')")
engines = [create_engine(url, isolation_level="AUTOCOMMIT", connect_args={"connect_timeout": 3}) for url in sys.argv[1:]]
flags: dict[str, str] = {}
after = None
for engine in itertools.cycle(engines):
    try:
        with engine.connect() as node:
            while True:
                for kind, key, value, seen in node.execute(WATCH, {"after": after}):
                    if kind == "clear":
                        flags.clear()
                    elif kind == "put":
                        flags[key] = value
                    elif kind == "delete":
                        flags.pop(key, None)
                    after = seen
                print(flags, flush=True)
    except exc.DBAPIError as error:
        print(error, file=sys.stderr)
        time.sleep(0.1)
