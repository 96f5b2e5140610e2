"""limit.py USER NODE...: makes 300 calls under a shared limit of 500 per hour, and prints how many were admitted."""

import sys

import paxoskv

user, *nodes = sys.argv[1:]
with paxoskv.Client(nodes) as client:
    print(sum(client.increment(f"rate/{user}", ttl=3600) <= 500 for _ in range(300)))
