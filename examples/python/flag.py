"""flag.py KEY VALUE SECONDS NODE...: sets a key that expires."""

import sys

import paxoskv

key, value, seconds, *nodes = sys.argv[1:]
with paxoskv.Client(nodes) as client:
    print(client.put(key, value, ttl=float(seconds)))
