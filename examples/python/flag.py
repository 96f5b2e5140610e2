"""flag.py KEY VALUE TTL NODE...: sets a key that expires after TTL."""

import sys

import paxoskv

key, value, ttl, *nodes = sys.argv[1:]
with paxoskv.Client(nodes) as client:
    print(client.write("SELECT paxos_put(%s, %s, ttl => %s, request_id => %s)", key, value, ttl))
