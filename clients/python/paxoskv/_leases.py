"""Leases, their renewal, and waiting for locks.  Each lock belongs to a lease of its own."""

from __future__ import annotations

import asyncio
import math
import os
import threading
from contextlib import suppress
from random import SystemRandom
from time import monotonic
from typing import cast

import psycopg
from psycopg import errors

from ._connection import Connection, row_of
from ._nodes import Nodes, Request, Unavailable, UnknownOutcome, log
from ._runtime import Flag, Gate
from ._statements import Value, as_text, checked, interval

# A holder relies on this share of a TTL.  The rest allows for clock drift, and gives it time to stop.
_SAFE_SHARE = 0.9
_RENEWED_MAX = 10_000
_NEW_LEASE = "FROM @paxos_lease($1, $2) AS lease"
LEASE = f"SELECT lease, lease {_NEW_LEASE}"
TRY_LOCK = f"SELECT lease, @paxos_lease_try_lock(lease, $3) {_NEW_LEASE}"
_JOIN_QUEUE = f"SELECT lease, @paxos_lease_lock(lease, $3, '0') {_NEW_LEASE}"
LEASE_PUT = "SELECT @paxos_lease_put($1, $2, $3::text, $4, $5)"


class AsyncLease:
    """A lease or lock that renews itself.  "token" is the number of a lease, and the fencing token of a lock."""

    def __init__(self, keeper: Keeper, number: str, token: str | None, ttl: float, renewed: float) -> None:
        self.token = int(token or 0)
        self._keeper, self._number, self._ttl, self._renewed = keeper, number, ttl, renewed
        self._lost: Flag = None  # is created on demand, because most holders never ask
        self._is_lost = False

    @property
    def held(self) -> bool:
        """Reads the clock, so it is right even just after the process was paused.  It is false in a forked process."""
        if self._keeper.nodes.pid != os.getpid():
            return False
        if monotonic() >= self._deadline:
            self._lose()
        return not self._is_lost

    @property
    def lost(self) -> asyncio.Event:
        """An event that is set before the lease can expire, and when it is released."""
        if self._keeper.nodes.pid != os.getpid():
            self._lost = self._keeper.nodes.runtime.make_flag()
        elif not self._lost:
            with self._keeper.mutex:
                self._lost = self._lost or self._keeper.nodes.runtime.make_flag()
        if not self.held:
            self._lost.set()
        return cast(asyncio.Event, self._lost)

    async def put(self, key: str, value: Value | float, partition: str = "default") -> int:
        """Writes a key that is deleted when the lease ends, and returns the revision."""
        if self._keeper.nodes.pid != os.getpid():
            raise Unavailable("the lease belongs to the parent process")
        values = self._number, checked(key), as_text(str(value) if type(value) in (int, float) else cast(Value, value)), checked(partition)
        result = await self._keeper.nodes.write(lambda connection, id_: connection.query(LEASE_PUT, *values, id_), Request())
        return int(row_of(result)[0])

    async def release(self) -> None:
        """Ends the lease.  If no node answers, it is left to expire.  In a forked process, this does nothing."""
        if self._keeper.nodes.pid != os.getpid():
            return
        self._lose()
        try:
            await self._keeper.end(min(self._ttl, self._keeper.nodes.timeout), "$1", self._number)
        except BaseException as error:
            if not isinstance(error, Exception):
                self._keeper.nodes.runtime.spawn(self._keeper.end(self._ttl, "$1", self._number))
            raise

    async def __aenter__(self) -> AsyncLease:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.release()

    @property
    def _deadline(self) -> float:
        return self._renewed + _SAFE_SHARE * self._ttl

    @property
    def _due(self) -> float:
        return self._renewed + self._ttl / 3

    def _lose(self) -> None:
        with self._keeper.mutex:
            self._is_lost = True
            self._keeper.leases.discard(self)
            if self._lost:
                self._lost.set()


class _Queue:
    """One client's waiters for a lock.  They take their places in order, so only the first of them has to ask the server."""

    def __init__(self, nodes: Nodes) -> None:
        self.joining, self.waiting, self.length = Gate(nodes.runtime, 1), Gate(nodes.runtime, 1), 0


class Keeper:
    """Acquires the leases of one process, and renews them together."""

    def __init__(self, nodes: Nodes) -> None:
        self.nodes = nodes
        self.mutex = threading.RLock()  # protects the following
        self.leases: set[AsyncLease] = set()
        self._queues: dict[str, _Queue] = {}
        self._alarm = nodes.runtime.make_flag()
        self._wakes_at: float | None = None  # None while _supervise() is not running
        self._is_renewing = self._is_refused = False

    async def acquire(self, sql: str, ttl: float, *values: str, deadline: float | None = None) -> AsyncLease:
        """Runs a statement that creates a lease.  Its token is 0 if it has not got the lock."""
        request, sent = Request(), 0.0

        async def statement(connection: Connection, request_id: str) -> AsyncLease:
            nonlocal sent
            sent = sent or monotonic()  # A retry returns the lease of an earlier attempt.
            number, token = row_of(await connection.query(sql, interval(ttl), request_id, *values))
            request.is_in_doubt = True
            while monotonic() - sent > ttl / 3:
                now = monotonic()
                await connection.query("SELECT @paxos_keep_alive($1)", number)
                sent = now
            return AsyncLease(self, number, token, ttl, sent)

        self.nodes.needs_reserve |= not self._is_renewing
        try:
            lease = await self.nodes.write(statement, request, deadline)
        except BaseException as error:
            if request.id:
                await self._abandon(ttl, "@paxos_lease($1, $2)", interval(ttl), request.id)
            if isinstance(error, UnknownOutcome):
                raise Unavailable(f"no node is available: {error.__cause__}") from error.__cause__
            raise
        self._keep(lease)
        return lease

    async def lock(self, lock: str, ttl: float, deadline: float) -> AsyncLease:
        while True:
            try:
                if lease := await self._queue_for(lock, ttl, deadline):
                    return lease
            except (Unavailable, errors.UndefinedObject) as error:
                if self.nodes.is_over:
                    raise Unavailable("the client is closed") from error
            if monotonic() >= deadline:
                raise TimeoutError(f"could not acquire lock {lock!r} in time")

    async def end(self, seconds: float, lease: str, *values: str | None) -> None:
        with suppress(Unavailable):
            await self.nodes.query(f"SELECT @paxos_end_lease({lease})", *values, deadline=monotonic() + seconds)

    def close(self) -> None:
        for lease in self._list():
            lease._lose()
        self._alarm.set()

    async def _queue_for(self, lock: str, ttl: float, deadline: float) -> AsyncLease | None:
        """Returns None if the deadline has passed, or the waiter's lease was lost."""
        nodes, lease = self.nodes, None
        with self.mutex:
            queue = self._queues.get(lock) or self._queues.setdefault(lock, _Queue(nodes))
            queue.length += 1
            joining, waiting = queue.joining.join(), queue.waiting.join()
        try:
            try:
                patience = max(deadline, monotonic() + nodes.node_timeout)  # so that a timeout of 0 gets a free lock
                if joining and not await nodes.runtime.wait(joining, patience):
                    return None
                lease = await self.acquire(_JOIN_QUEUE, ttl, lock, deadline=min(patience, monotonic() + nodes.timeout))
            finally:
                queue.joining.leave(joining)
            if not lease.token and (not waiting or await nodes.runtime.wait(waiting, deadline)):
                await self._await_turn(lease, lock, deadline)
            return lease if lease.token and lease.held else None
        finally:
            with self.mutex:
                queue.waiting.leave(waiting)
                queue.length -= 1
                if not queue.length:
                    del self._queues[lock]
            if lease and not (lease.token and lease.held):
                lease._lose()
                await self._abandon(ttl, "$1", lease._number)

    async def _await_turn(self, lease: AsyncLease, lock: str, deadline: float) -> None:
        """The wait has rounds, because an endless one could not be told from a silent node."""
        nodes = self.nodes
        while not lease.token and lease.held and (left := deadline - monotonic()) > 0:
            may_wait = nodes.begin_wait()
            wait = min(left, nodes.node_timeout) * may_wait
            try:
                if not may_wait:
                    await nodes.await_poll(nodes.closed, deadline)
                result = await nodes.query("SELECT @paxos_lease_lock($1, $2, $3)", lease._number, lock, interval(wait),
                                           deadline=deadline + 1, wait=wait)
                lease.token = int(row_of(result)[0] or 0)
            finally:
                if may_wait:
                    nodes.end_wait()

    async def _abandon(self, ttl: float, lease: str, *values: str | None) -> None:
        """Ends a lease that nobody wants.  The caller waits briefly for that, because its process may be about to exit."""
        done = self.nodes.runtime.make_flag()

        async def end() -> None:
            with suppress(psycopg.Error):
                await self.end(ttl, lease, *values)
            done.set()

        self.nodes.runtime.spawn(end())
        await self.nodes.runtime.wait(done, monotonic() + 1)

    def _list(self) -> list[AsyncLease]:
        with self.mutex:
            return list(self.leases)

    def _keep(self, lease: AsyncLease) -> None:
        with self.mutex:
            self.leases.add(lease)
            if self._wakes_at is None:
                self._wakes_at, self._alarm = math.inf, self.nodes.runtime.make_flag()
                self.nodes.runtime.spawn(self._supervise())
            elif lease._due < self._wakes_at:
                self._alarm.set()
        if self.nodes.closed.is_set():
            lease._lose()

    async def _supervise(self) -> None:
        """This never waits for the network, so it reports a loss in time even if every connection hangs."""
        try:
            while self.nodes.pid == os.getpid():
                self._alarm.clear()
                for lease in self._list():
                    _ = lease.held
                with self.mutex:
                    if not self.leases:
                        self._wakes_at = None
                        return
                    if not self._is_renewing and min(lease._due for lease in self.leases) <= monotonic():
                        self._is_renewing = True
                        self.nodes.runtime.spawn(self._renew())
                    self._wakes_at = wakes_at = min(lease._deadline if self._is_renewing else lease._due for lease in self.leases)
                await self.nodes.runtime.wait(self._alarm, wakes_at)
        except BaseException:  # The event loop is ending.
            self._wakes_at = None
            self.close()
            raise

    async def _renew(self) -> None:
        try:
            if leases := self._list():
                # A silent node must leave time to try the others.
                limit = min(lease._ttl for lease in leases) / 5
                await self.nodes.renew(self._renew_due, max(lease._deadline for lease in leases), limit)
        except Unavailable:
            pass
        except Exception as error:  # noqa: BLE001
            log.warning("paxoskv: could not renew leases: %s", error)
            await self.nodes.runtime.wait(self.nodes.closed, monotonic() + 0.1)
        finally:
            self._is_renewing = False
            self._alarm.set()

    async def _renew_due(self, connection: Connection) -> None:
        # Leases that are due soon come along, so that those with the same TTL fall into step.
        sent = monotonic()
        due = [lease for lease in self._list() if sent >= lease._renewed + lease._ttl / 6]
        # One lease can fail the call, as after a revoke, and must not cost the others theirs.
        leases = SystemRandom().sample(due, min((len(due) + 1) // 2 if self._is_refused else len(due), _RENEWED_MAX))
        self._is_refused = True
        # Unlike the lease's number, a token is refused once somebody has released its lock.
        numbers = [str(lease.token or lease._number) for lease in leases]
        result = await connection.query("SELECT lease FROM @paxos_keep_alive_many($1) WHERE remaining IS NULL", "{" + ",".join(numbers) + "}")
        self._is_refused = len(leases) < len(due)
        ended = {row_of(result, index)[0] for index in range(result.ntuples)}
        for lease, number in zip(leases, numbers):
            if number in ended:
                lease._lose()
            elif lease.held:
                lease._renewed = sent
