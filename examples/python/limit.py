"""limit.py USER NODE...: makes 300 calls under a shared limit of 500 per hour, and prints how many were admitted."""

import sys

import paxoskv

user, *nodes = sys.argv[1:]
count = "SELECT paxos_increment(%s, ttl => '1 hour', request_id => %s)"
with paxoskv.Client(nodes) as client:
    print(sum(client.write(count, f"rate/{user}") <= 500 for _ in range(300)))
