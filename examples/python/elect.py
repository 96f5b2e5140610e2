"""elect.py NAME NODE...: elects one leader among all running copies.  Only the leader writes the key flags/by."""

import sys
from contextlib import suppress

import paxoskv

name, *nodes = sys.argv[1:]
client = paxoskv.Client(nodes)
while True:
    with client.elect("api", name) as lease, suppress(paxoskv.Unavailable, paxoskv.UnknownOutcome):
        print(name, "leads with token", lease.token, flush=True)
        # The token makes the write harmless if this process is paused and loses the lock.
        check: paxoskv.Check = {"lock": "api", "token": lease.token}
        change: paxoskv.Operation = {"op": "put", "key": "flags/by", "value": f"{lease.token} {name}"}
        while lease.held and client.txn([check], [change]).succeeded:
            lease.lost.wait(2)
