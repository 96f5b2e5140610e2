"""follow.py PREFIX NODE...: prints all keys with the prefix as JSON whenever one of them changes."""

import json
import sys

import paxoskv

prefix, *nodes = sys.argv[1:]
for keys in paxoskv.Client(nodes).cache(prefix).snapshots():
    print(json.dumps(keys), flush=True)
