"""The connections of one process: their limit, the choice of a node, retries, and request IDs."""

from __future__ import annotations

import itertools
import logging
import math
import os
import threading
from collections.abc import Awaitable, Callable, Sequence
from time import monotonic
from typing import Any, NamedTuple

import psycopg
from psycopg.conninfo import make_conninfo

from ._connection import Connection, Result, Silence, row_of
from ._runtime import Flag, Gate, Runtime, T

log = logging.getLogger("paxoskv")

# After these SQLSTATEs, as after a lost connection, a write may have been applied.
_IN_DOUBT = {"08006", "08P01", "40003", "57P01", "57P02", "57P03"}
# After these it was not, but another node may succeed.
_REFUSED = {"53000", "53100", "55000", "XX000", "XX001"}
# These say nothing about the node.
PASSING = frozenset({"40001", "40P01", "55P03", "57014"})
_ID_EXPIRED = "72KV1"
_ID_REPLACEMENTS_MAX = 10
# The cluster accepts an ID for at least five minutes.
_ID_STEM_SECONDS = 60
_ID_RANDOM_BYTES = 16
# One more connection is reserved for renewals.
_POOL_SIZE = 11
# So many of the pool's connections can wait on the server.  Further watches and waiters poll, at 200 statements a second in all.
_WAITS_MAX = 6
_POLL_SECONDS = 0.005


class Unavailable(Exception):
    """No node has served the call in time, or the client is closed.  If it was a write, it was not applied."""


class UnknownOutcome(Exception):
    """The write may have been applied, or may be later.  Repeat it with request_id, or pass that to paxos_outcome()."""

    def __init__(self, request_id: str) -> None:
        super().__init__(request_id)
        self.request_id = request_id

    def __str__(self) -> str:
        return f"the outcome of request {self.request_id} is unknown"


def _is_in_doubt(error: BaseException) -> bool:
    if not isinstance(error, psycopg.Error):
        return not isinstance(error, Exception)  # a cancellation
    if error.sqlstate is None:  # The connection has failed, unless the driver has rejected the call.
        return isinstance(error, psycopg.OperationalError)
    return error.sqlstate in _IN_DOUBT or error.diag.severity_nonlocalized in ("FATAL", "PANIC")


def is_of_node(error: psycopg.Error, connection: Connection | None = None) -> bool:
    if error.sqlstate == "25006":  # A standby answers this to a role that it does not relay.  A read-only role gets it everywhere.
        return bool(connection and connection.is_node_read_only)
    return error.sqlstate in _REFUSED or _is_in_doubt(error)


class Options(NamedTuple):
    urls: Sequence[str]
    timeout: float
    node_timeout: float
    connect: Callable[[str], Any]
    runtime: Runtime


class Request:
    """The ID of one write, and whether an attempt may have used it."""

    def __init__(self, request_id: str | None = None) -> None:
        self.id = request_id
        self.is_in_doubt = bool(request_id)  # The caller may have used its ID before.


class Nodes:
    def __init__(self, options: Options) -> None:
        self.urls, self.timeout, self.node_timeout, self._connect, self.runtime = options
        self.pid = os.getpid()
        self.closed = self.runtime.make_flag()
        self.slots = Gate(self.runtime, _POOL_SIZE)
        self.needs_reserve = False
        self._id_stem, self._id_stem_expires = "", 0.0
        self._node = 0
        self._silence = self._silence_counted = 0.0
        self._mutex = threading.RLock()  # protects the following
        self._idle: list[Connection] = []
        self._busy: set[Connection] = set()
        self._reserve: Connection | None = None
        self._waits = self._pollers = 0

    @property
    def is_over(self) -> bool:
        """Whether the client is closed, or this is a forked process, in which the parent's greenlets still run."""
        return bool(self.closed.is_set()) or self.pid != os.getpid()

    async def call(self, attempt: Callable[[Connection], Awaitable[T]], deadline: float | None = None, *, wait: float = 0,
                   passing: frozenset[str] = PASSING) -> T:
        deadline = deadline or monotonic() + self.timeout
        ticket = self.slots.join()
        try:
            if ticket:
                await self.runtime.wait(ticket, deadline)
            connection, result = await self.retry(attempt, deadline, wait=wait, passing=passing)
            self.give_back(connection)
            return result
        finally:
            self.slots.leave(ticket)

    async def query(self, sql: str, *values: str | None, deadline: float | None = None, wait: float = 0) -> Result:
        return await self.call(lambda connection: connection.query(sql, *values), deadline, wait=wait)

    async def write(self, statement: Callable[[Connection, str], Awaitable[T]], request: Request, deadline: float | None = None,
                    passing: frozenset[str] = PASSING) -> T:
        async def attempt(connection: Connection) -> T:
            for replacements in itertools.count():
                request.id = request.id or await self._make_id(connection)
                try:
                    return await statement(connection, request.id)
                except BaseException as error:
                    request.is_in_doubt |= _is_in_doubt(error)
                    if getattr(error, "sqlstate", None) != _ID_EXPIRED:
                        raise
                    self._id_stem_expires = 0
                    if request.is_in_doubt or replacements == _ID_REPLACEMENTS_MAX:
                        raise
                    request.id = None  # With shards, even a new ID can have expired.
            raise AssertionError

        try:
            return await self.call(attempt, deadline, passing=passing)
        except Exception as error:
            if request.is_in_doubt and request.id:  # An error describes only the last attempt.
                raise UnknownOutcome(request.id) from error
            raise

    async def renew(self, attempt: Callable[[Connection], Awaitable[None]], deadline: float, limit: float) -> None:
        """Like call(), but on the reserved connection.  Only one caller may do this at a time."""
        try:
            connection, _ = await self.retry(attempt, deadline, renewal_limit=limit)
        finally:
            self.needs_reserve = True
        self.give_back(connection)

    async def retry(self, attempt: Callable[[Connection], Awaitable[T]], deadline: float, *, wait: float = 0,
                    renewal_limit: float | None = None, passing: frozenset[str] = PASSING, avoid: int | None = None,
                    stop: Flag = None) -> tuple[Connection, T]:
        """Tries one node after another.  The client follows only once this has succeeded, so it never moves to a dead node.

        The caller must have a slot, and give the connection back."""
        node = start = (self._node + (self._node == avoid)) % len(self.urls)
        limit = min(renewal_limit or math.inf, self.node_timeout)
        pause, failure, stop = 0.05, None, stop or self.closed
        while (begun := monotonic()) < deadline and not self.is_over and not stop.is_set():
            # A renewal does not wait long for a login, but takes its connection whenever it arrives.
            connection = reused = (self._take_reserve() if renewal_limit else None) or self._borrow(node)
            node = connection.node if connection else node
            start = start if failure else node
            try:
                if not connection:
                    connection, begun = await self._await_login(node, min(deadline, begun + limit)), monotonic()
                connection.deadline = min(deadline, begun + limit + wait)
                result = await attempt(connection)
                if self._node in (start, node):
                    self._node, self._silence = node, 0
                return connection, result
            except BaseException as error:
                is_broken = isinstance(error, psycopg.Error) and is_of_node(error, connection)
                if connection:
                    self.give_back(connection, is_broken)
                if not isinstance(error, Exception) or (isinstance(error, Silence) and monotonic() >= deadline):
                    self._note_silence(node, begun + (wait if connection else 0))
                if not isinstance(error, psycopg.Error) or not (is_broken or error.sqlstate in passing):
                    raise
                failure = error
            if reused and failure.sqlstate in (None, "57P01", "57P05") and not isinstance(failure, Silence):
                self._close_idle(node)  # The server may only have closed its idle connections.
            elif not self.is_over and not stop.is_set():
                log.warning("paxoskv: node %d of the list: %s", node + 1, failure)
                node = (node + (failure.sqlstate not in passing)) % len(self.urls)
                await self.runtime.wait(stop, min(monotonic() + pause, deadline))
                pause = min(2 * pause, 0.4)
        reason = "the client is closed" if self.is_over else f"no node is available: {failure or 'all connections are in use'}"
        raise Unavailable(reason) from failure

    def give_back(self, connection: Connection, is_broken: bool = False) -> None:
        if self.pid != os.getpid():
            return connection.close()
        with self._mutex:
            self._busy.discard(connection)
            if is_broken or not connection.is_idle or self.closed.is_set():
                connection.close()
            elif self.needs_reserve and not self._reserve:
                self._reserve = connection
            else:
                self._idle.append(connection)

    def begin_wait(self) -> bool:
        """Returns whether the caller may wait on the server.  It must then call end_wait()."""
        with self._mutex:
            may_wait = self._waits < _WAITS_MAX
            self._waits += may_wait
            return may_wait

    def end_wait(self) -> None:
        with self._mutex:
            self._waits -= 1

    async def await_poll(self, stop: Flag, deadline: float = math.inf) -> None:
        with self._mutex:
            self._pollers += 1
        try:
            await self.runtime.wait(stop, min(monotonic() + max(10, self._pollers) * _POLL_SECONDS, deadline))
        finally:
            with self._mutex:
                self._pollers -= 1

    def close(self) -> None:
        self.closed.set()
        with self._mutex:
            for connection in self._busy:
                connection.interrupt()
            self._idle += [self._reserve] if self._reserve else []
            self._reserve = None
        for node in range(len(self.urls)):
            self._close_idle(node)

    async def _make_id(self, connection: Connection) -> str:
        """Unlike a UUID, this ID is refused if the cluster may have forgotten it, so no retry counts as a new write."""
        if (now := monotonic()) >= self._id_stem_expires:
            (model,) = row_of(await connection.query("SELECT @paxos_request_id(true)"))
            self._id_stem, self._id_stem_expires = model[:-2 * _ID_RANDOM_BYTES], now + _ID_STEM_SECONDS
        return self._id_stem + os.urandom(_ID_RANDOM_BYTES).hex()

    def _note_silence(self, node: int, since: float) -> None:
        """Callers whose deadlines are shorter than node_timeout must get away from a silent node too."""
        now = monotonic()
        with self._mutex:
            if node == self._node:
                self._silence += max(now - max(since, self._silence_counted), 0)
                self._silence_counted = now
                if self._silence >= self.node_timeout:
                    self._node, self._silence = (node + 1) % len(self.urls), 0

    def _borrow(self, node: int) -> Connection | None:
        with self._mutex:
            for connection in reversed(self._idle):
                if connection.node == node:
                    self._idle.remove(connection)
                    self._busy.add(connection)
                    return connection
            if self._idle:
                self._idle.pop(0).close()  # to stay within the limit
            return None

    def _close_idle(self, node: int) -> None:
        with self._mutex:
            for connection in [connection for connection in self._idle if connection.node == node]:
                self._idle.remove(connection)
                connection.close()

    def _take_reserve(self) -> Connection | None:
        """If there is none, the next connection that becomes free takes its place."""
        with self._mutex:
            reserve, self._reserve, self.needs_reserve = self._reserve, None, not self._reserve
            if reserve:
                self._busy.add(reserve)
            return reserve

    async def _await_login(self, node: int, deadline: float) -> Connection:
        """A login outlasts its caller, or those with short deadlines would never get a connection.  So it has a slot of its own."""
        begun, done = monotonic(), self.runtime.make_flag()
        outcomes: dict[str, Any] = {}  # The first of the two sides to enter one wins.

        def adopt(outcome: Connection | Exception) -> None:
            if isinstance(outcome, Connection):
                self.give_back(outcome)
            else:
                self._note_silence(node, begun)

        async def log_in() -> None:
            try:
                outcome: Connection | Exception = await self._log_in(node)
            except Exception as error:  # noqa: BLE001
                outcome = error
            if outcomes.setdefault("first", outcome) is not outcome:
                adopt(outcome)
            self.slots.leave(None)
            done.set()

        self.slots.overdraw()
        try:
            self.runtime.spawn(log_in())
            await self.runtime.wait(done, deadline)
        except BaseException:
            if unwanted := outcomes.setdefault("first", None):
                adopt(unwanted)
            raise
        if not isinstance(connection := outcomes.setdefault("first", Silence()), Connection):
            raise connection
        return connection

    async def _log_in(self, node: int) -> Connection:
        conninfo = make_conninfo(self.urls[node], connect_timeout=math.ceil(self.node_timeout))
        connection = Connection(await self.runtime.finish(self._connect(conninfo)), node, self.runtime, self.pid)
        with self._mutex:
            self._busy.add(connection)
        connection.deadline = monotonic() + self.node_timeout
        try:
            await connection.set_up()
        except BaseException:
            self.give_back(connection, is_broken=True)
            raise
        if node == self._node:
            self._silence = 0
        return connection
