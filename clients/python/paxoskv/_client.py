"""The calls of a client, which _blocking.py also offers to threads."""

from __future__ import annotations

import json
import math
import os
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping, Sequence
from contextlib import aclosing
from operator import index
from time import monotonic
from typing import Any, Literal, NamedTuple, TypedDict

import psycopg
from psycopg import errors

from ._connection import Connection, row_of
from ._leases import LEASE, LEASE_PUT, TRY_LOCK, AsyncLease, Keeper
from ._nodes import Nodes, Options, Request, Unavailable, UnknownOutcome
from ._runtime import Runtime, Tasks
from ._statements import Value, as_bytes, as_text, check_parameters, check_write, checked, interval
from ._watches import AsyncCache, Changes, Watch

# The caller's statement may have asked for other errors, as with NOWAIT.
_PASSING_IN_SQL = frozenset({"40001", "57014"})


class Check(TypedDict, total=False):
    """A condition of a transaction, as in paxos_txn()."""

    key: str
    partition: str
    exists: bool
    value: Value | int | float
    revision: int
    create_revision: int
    compare: Literal["=", "!=", "<", "<=", ">", ">="]
    lease: int
    lock: str
    token: int


class Operation(TypedDict, total=False):
    """An operation of a transaction, as in paxos_txn().  "lease" is a lease's token."""

    op: Literal["put", "increment", "delete", "delete_prefix", "delete_range", "get"]
    key: str
    partition: str
    value: Value
    by: int
    ttl: float | Literal["keep"]
    lease: int
    prefix: str
    start_key: str
    end_key: str


class Outcome(NamedTuple):
    succeeded: bool
    revision: int
    results: list[dict[str, Any]]

    def __bool__(self) -> bool:
        return self.succeeded


def _elements(elements: Sequence[Mapping[str, object]], partition: str) -> str:
    on_keys = [element if "lock" in element or set(element) == {"lease"} else {"partition": partition, **element} for element in elements]
    return json.dumps(on_keys, default=as_text)


class AsyncClient:
    """Takes a connection string for each node.  A call gets the timeout, and each attempt the node_timeout.

    "connect" is called with a node's connection string whenever a connection is needed.  After any error but UnknownOutcome or a
    cancellation, a call has written nothing."""

    _runtime: Runtime = Tasks()

    def __init__(self, nodes: Sequence[str], *, timeout: float = 30, node_timeout: float = 3,
                 connect: Callable[[str], Awaitable[psycopg.AsyncConnection[Any]]] | None = None) -> None:
        if isinstance(nodes, str) or not nodes:
            raise ValueError("nodes must be a list of connection strings")
        self._options = Options(list(nodes), timeout, node_timeout, connect or self._runtime.connect, self._runtime)
        self._last_keeper = Keeper(Nodes(self._options))

    async def get(self, key: str, *, partition: str = "default") -> str | None:
        result = await self._keeper.nodes.query("SELECT @paxos_get($1, $2, 'linearizable')", checked(key), checked(partition))
        value: str | None = row_of(result)[0]
        return value

    async def get_bytes(self, key: str, *, partition: str = "default") -> bytes | None:
        value = await self.get(key, partition=partition)
        return None if value is None else as_bytes(value)

    async def get_prefix(self, prefix: str, *, limit: int | None = None, partition: str = "default") -> dict[str, str]:
        """Returns the keys with the prefix as of one moment, in bytewise order."""
        result = await self._keeper.nodes.query("SELECT key, value FROM @paxos_prefix($1, $2, $3, 'linearizable')",
                                                checked(prefix), None if limit is None else str(limit), checked(partition))
        return dict(row_of(result, row) for row in range(result.ntuples))

    async def put(self, key: str, value: Value, *, ttl: float | None = None, lease: int | None = None, partition: str = "default",
                  request_id: str | None = None) -> int:
        """Returns the revision.  The key is deleted after the TTL, or when the lease with that token ends."""
        values = checked(key), as_text(value), checked(partition)
        if lease is None:
            return int(await self._write("SELECT @paxos_put($1, $2::text, $4::interval, $3, $5)", request_id, *values, interval(ttl)))
        if ttl is not None:
            raise ValueError("a key can have a TTL or a lease, but not both")
        return int(await self._write(LEASE_PUT, request_id, str(index(lease)), *values))

    async def delete(self, key: str, *, partition: str = "default", request_id: str | None = None) -> bool:
        """Returns whether the key existed."""
        return await self._write("SELECT @paxos_delete($1, $2, $3)", request_id, checked(key), checked(partition)) == "t"

    async def cas(self, key: str, expected: Value | None, value: Value, *, partition: str = "default",
                  request_id: str | None = None) -> bool:
        """Sets the key if it has the expected value, or for None, if it does not exist.  Returns whether it did."""
        return await self._write("SELECT @paxos_cas($1::text, $2::text, $3::text, $4, $5)", request_id, checked(key),
                                 None if expected is None else as_text(expected), as_text(value), checked(partition)) == "t"

    async def increment(self, key: str, by: int = 1, *, ttl: float | None = None, partition: str = "default",
                        request_id: str | None = None) -> int:
        """Returns the sum.  A TTL that is already running stays as it is."""
        return int(await self._write("SELECT @paxos_increment($1::text, $2, $3, $5, ttl => $4::interval)", request_id,
                                     checked(key), str(index(by)), checked(partition), interval(ttl)))

    async def batch(self, pairs: Mapping[str, Value], *, partition: str = "default", request_id: str | None = None) -> int:
        """Sets the keys atomically.  Returns the revision, or 0 if there are none."""
        document = json.dumps({checked(key): as_text(value) for key, value in pairs.items()})
        return int(await self._write("SELECT @paxos_batch_json($1::jsonb, $2, $3)", request_id, document, checked(partition)) or 0)

    async def txn(self, checks: Sequence[Check], then: Sequence[Operation], otherwise: Sequence[Operation] = (), *,
                  partition: str = "default", request_id: str | None = None) -> Outcome:
        """Atomically runs the first operations if all checks hold, and otherwise the others."""
        lists = (_elements(elements, partition) for elements in (checks, then, otherwise))
        result = json.loads(await self._write("SELECT @paxos_txn($1, $2, $3, $4)", request_id, *lists))
        return Outcome(result["succeeded"], result["revision"], result["results"])

    async def read(self, sql: str, *parameters: object) -> list[tuple[Any, ...]]:
        """Returns the rows of a statement, which runs in a read-only transaction."""
        check_parameters(parameters)

        async def statement(connection: Connection) -> Callable[[], list[tuple[Any, ...]]]:
            try:
                return await connection.execute(sql, parameters, is_read_only=True)
            except errors.ReadOnlySqlTransaction as error:
                raise ValueError("a retry would repeat this statement's write; use write() or a typed call") from error

        return (await self._keeper.nodes.call(statement, passing=_PASSING_IN_SQL))()

    async def write(self, sql: str, *parameters: object, request_id: str | None = None) -> Any:
        """Runs a statement with one write exactly once, and returns its value.  The request ID is an additional, last parameter."""
        check_write(sql)
        check_parameters(parameters)
        nodes, request, has_failed = self._keeper.nodes, Request(request_id), False
        deadline = monotonic() + nodes.timeout

        async def statement(connection: Connection, id_: str) -> Any:
            nonlocal has_failed
            try:
                load = await connection.execute(sql, (*parameters, id_))
            except psycopg.Error as error:
                has_failed |= bool(error.sqlstate)
                raise
            request.is_in_doubt = True  # The write has not failed, even if its value cannot be converted.
            return rows[0][0] if (rows := load()) else None

        try:
            return await nodes.write(statement, request, deadline, _PASSING_IN_SQL)
        except (psycopg.Error, Unavailable) as error:
            if not has_failed or not request.id:
                raise
            # The statement may have failed after its write, which an error does not undo.
            try:
                (outcome,) = row_of(await nodes.query("SELECT outcome FROM @paxos_outcome($1, true)", request.id, deadline=deadline))
            except (psycopg.Error, Unavailable) as refusal:
                outcome = "not applied" if isinstance(refusal, errors.ReadOnlySqlTransaction) else None
            if outcome == "not applied":
                raise
            raise UnknownOutcome(request.id) from error

    async def lease(self, ttl: float = 10) -> AsyncLease:
        """Creates a lease for keys that should disappear with this process."""
        return await self._keeper.acquire(LEASE, ttl)

    async def try_lock(self, name: str, ttl: float = 10) -> AsyncLease | None:
        """Takes the lock, or returns None if it is held."""
        lease = await self._keeper.acquire(TRY_LOCK, ttl, checked(name))
        if lease.token:
            return lease
        await lease.release()
        return None

    async def lock(self, name: str, ttl: float = 10, *, timeout: float = math.inf) -> AsyncLease:
        """Waits for the lock, also through outages.  Raises TimeoutError after the timeout."""
        return await self._keeper.lock(checked(name), ttl, monotonic() + timeout)

    async def elect(self, name: str, value: Value | float, ttl: float = 10) -> AsyncLease:
        """Waits for the lock, and publishes the value in the key leader/NAME for as long as it is held."""
        while True:
            lease = await self.lock(name, ttl)
            try:
                await lease.put(f"leader/{name}", value)
                if lease.held:
                    return lease
            except (Unavailable, UnknownOutcome, errors.UndefinedObject):
                pass
            except BaseException:
                await lease.release()
                raise
            await lease.release()

    async def watch(self, *prefixes: str, after: int | None = None, partition: str = "default") -> AsyncGenerator[Changes, None]:
        """Yields the changes after a revision, or else all keys and then their changes, until the client is closed."""
        nodes = self._keeper.nodes
        try:
            async with aclosing(Watch(nodes, prefixes, partition, after).follow()) as follower:
                async for changes in follower:
                    if changes.reset or changes.events:
                        yield changes
        except Unavailable:
            if not nodes.closed.is_set():
                raise

    async def cache(self, *prefixes: str, partition: str = "default") -> AsyncCache:
        """Returns a copy of the keys with these prefixes, as soon as it is complete."""
        return await AsyncCache(self._keeper.nodes, prefixes, partition)._start()

    def close(self) -> None:
        """Ends all calls, watches and caches.  Leases that were not released are lost, and expire."""
        self._keeper.nodes.close()
        self._keeper.close()

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    @property
    def _keeper(self) -> Keeper:
        """A forked process begins anew, because the connections are its parent's."""
        if (last := self._last_keeper).nodes.pid != os.getpid():
            self._last_keeper = Keeper(Nodes(self._options))
            if last.nodes.closed.is_set():
                self._last_keeper.nodes.close()
        return self._last_keeper

    async def _write(self, sql: str, request_id: str | None, *values: str | None) -> str:
        request = Request(request_id and checked(request_id))
        value: str = row_of(await self._keeper.nodes.write(lambda connection, id_: connection.query(sql, *values, id_), request))[0]
        return value
