"""service.py NAME ADDRESS NODE...: stays registered under services/api/ for as long as it runs."""

import sys
from contextlib import suppress

import paxoskv
from psycopg.errors import UndefinedObject

name, address, *nodes = sys.argv[1:]
client = paxoskv.Client(nodes)
while True:
    # After an outage, or if the lease has ended, register again.
    with suppress(paxoskv.Unavailable, paxoskv.UnknownOutcome, UndefinedObject), client.lease() as lease:
        lease.put(f"services/api/{name}", address)
        lease.lost.wait()
