"""Keys, exactly-once writes, self-renewing locks, watches and caches for paxoskv, on psycopg 3.  See docs/using/libraries.md.

All times are in seconds.  Threads can share a Client, and the tasks of one event loop an AsyncClient."""

from ._blocking import Cache, Client, Lease
from ._client import AsyncClient, Check, Operation, Outcome
from ._leases import AsyncLease
from ._nodes import Unavailable, UnknownOutcome
from ._statements import as_bytes
from ._watches import AsyncCache, Changes, Event

__all__ = ["AsyncCache", "AsyncClient", "AsyncLease", "Cache", "Changes", "Check", "Client", "Event", "Lease", "Operation",
           "Outcome", "Unavailable", "UnknownOutcome", "as_bytes"]
