"""Exactly-once writes, self-renewing locks and caches for paxoskv, on psycopg 3.  See docs/using/libraries.md.

All times are in seconds.  Threads can share these objects, but a forked process needs its own client."""

from __future__ import annotations

import itertools
import logging
import math
import socket
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import timedelta
from time import monotonic
from typing import Any, TypeVar

import psycopg
from psycopg import errors

__all__ = ["Cache", "Client", "Lease", "Unavailable", "UnknownOutcome"]

_T = TypeVar("_T")
_log = logging.getLogger(__name__)

# After these SQLSTATEs, as after a lost connection, a write may have been applied.
_IN_DOUBT = {"08006", "08P01", "40003", "57P01", "57P02", "57P03"}
# After these it was not, but another attempt may succeed.  A standby answers 25006 to a role that it does not relay.
_REFUSED = {"25006", "40001", "53000", "53100", "55000", "57014", "XX000", "XX001"}
# With shards, even a new request ID can have expired.  A write replaces it, unless an attempt is in doubt.
_ID_EXPIRED = "72KV1"
_RENEWALS_MAX = 10
# The limit on concurrent reads and writes, and on idle connections.
_POOL_SIZE = 10
# A holder relies on this share of a TTL.  The rest allows for clock drift, and gives it time to stop.
_SAFE_SHARE = 0.9


class Unavailable(Exception):
    """No node has served the call in time, or the client is closed.  If it was a write, it was not applied."""


class UnknownOutcome(Exception):
    """The write may have been applied, or may be later.  Repeat it with request_id, or pass that to paxos_outcome()."""

    def __init__(self, request_id: str) -> None:
        super().__init__(request_id)
        self.request_id = request_id

    def __str__(self) -> str:
        return f"the outcome of request {self.request_id} is unknown"


def _is_in_doubt(error: psycopg.Error) -> bool:
    if error.sqlstate is None:  # The connection has failed, unless the driver has rejected the call.
        return isinstance(error, psycopg.OperationalError)
    return error.sqlstate in _IN_DOUBT or error.diag.severity_nonlocalized in ("FATAL", "PANIC")


class _Alarm:
    """Rings at its deadline, which can be moved, or as soon as the event is set."""

    def __init__(self, deadline: float, stop: threading.Event, ring: Callable[[], None]) -> None:
        self.deadline, self.stop, self.ring = deadline, stop, ring


class _Connection:
    alarm: _Alarm

    def __init__(self, url: str, timeout: float) -> None:
        # A pooler may not keep prepared statements.
        self.driver = psycopg.connect(url, autocommit=True, connect_timeout=math.ceil(timeout), prepare_threshold=None)
        # libpq closes its descriptor whenever it sees fit, so another thread needs its own.
        self._socket = socket.socket(fileno=socket.dup(self.driver.fileno()))

    def value(self, sql: str, *parameters: object) -> Any:
        cursor = self.driver.execute(sql, parameters)
        row = cursor.fetchone() if cursor.description else None
        return row[0] if row else None

    def interrupt(self) -> None:
        """Makes the running statement fail.  A cancel request would need an answer from the server."""
        with suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self.driver.close()
        self._socket.close()


class _Nodes:
    """Keeps connections to one node, and moves on to the next when that fails."""

    def __init__(self, urls: Sequence[str], timeout: float, node_timeout: float) -> None:
        self.timeout, self.node_timeout = timeout, node_timeout
        self.closed = threading.Event()
        self._urls = list(urls)
        self._mutex = threading.Lock()  # protects the following
        self._turn = 0
        self._idle: list[_Connection] = []
        self._alarms: set[_Alarm] = set()
        threading.Thread(target=self._ring_alarms, name="paxoskv alarms", daemon=True).start()

    def retry(self, attempt: Callable[[_Connection], _T], deadline: float, limit: float = math.inf,
              stop: threading.Event | None = None) -> _T:
        """Tries one node after another, each for at most the limit, until the deadline or the event."""
        stop = stop or self.closed
        pause, failure = 0.05, None
        while (left := deadline - monotonic()) > 0 and not stop.is_set() and not self.closed.is_set():
            turn = self._turn
            try:
                with self._borrow(turn, min(left, limit, self.node_timeout), stop) as connection:
                    return attempt(connection)
            except psycopg.Error as error:
                if error.sqlstate not in _REFUSED and not _is_in_doubt(error):
                    raise
                failure = error
            if not stop.is_set() and not self.closed.is_set():
                _log.warning("paxoskv: node %d of the list: %s", turn % len(self._urls) + 1, failure)
                self._leave(turn)
                stop.wait(min(pause, deadline - monotonic()))
                pause = min(2 * pause, 0.4)
        raise Unavailable("the client is closed" if self.closed.is_set() else f"no node is available: {failure}") from failure

    @contextmanager
    def armed(self, alarm: _Alarm) -> Iterator[None]:
        with self._mutex:
            self._alarms.add(alarm)
            if self.closed.is_set():
                alarm.ring()
        try:
            yield
        finally:
            with self._mutex:
                self._alarms.discard(alarm)

    def close(self) -> None:
        self.closed.set()
        with self._mutex:
            for alarm in self._alarms:
                alarm.ring()
            self._close_idle()

    @contextmanager
    def _borrow(self, turn: int, limit: float, stop: threading.Event) -> Iterator[_Connection]:
        with self._mutex:
            idle = self._idle.pop() if self._idle and turn == self._turn else None
        deadline = monotonic() + limit
        connection = idle or _Connection(self._urls[turn % len(self._urls)], limit)
        connection.alarm = _Alarm(deadline, stop, connection.interrupt)
        try:
            with self.armed(connection.alarm):
                yield connection
        except psycopg.OperationalError as error:
            if error.sqlstate is None and monotonic() >= connection.alarm.deadline:  # libpq would blame the server.
                raise psycopg.OperationalError("the node has not answered in time") from error
            raise
        finally:
            is_reusable = (connection.driver.info.transaction_status == psycopg.pq.TransactionStatus.IDLE
                           and monotonic() < connection.alarm.deadline and not stop.is_set())
            with self._mutex:
                if is_reusable and turn == self._turn and len(self._idle) < _POOL_SIZE and not self.closed.is_set():
                    self._idle.append(connection)
                else:
                    connection.close()

    def _leave(self, turn: int) -> None:
        with self._mutex:
            if turn == self._turn:  # Otherwise another thread has moved on already.
                self._turn += 1
                self._close_idle()

    def _close_idle(self) -> None:
        while self._idle:
            self._idle.pop().close()

    def _ring_alarms(self) -> None:
        # This thread never waits for the network, so alarms ring even if every connection hangs.
        while not self.closed.wait(0.03):
            with self._mutex:
                for alarm in self._alarms:
                    if monotonic() >= alarm.deadline or alarm.stop.is_set():
                        alarm.ring()


class Client:
    """Takes a connection string for each node.  A call gets the timeout, and each attempt the node_timeout."""

    def __init__(self, nodes: Sequence[str], *, timeout: float = 30, node_timeout: float = 3) -> None:
        if isinstance(nodes, str) or not nodes:
            raise ValueError("nodes must be a list of connection strings")
        self._nodes = _Nodes(nodes, timeout, node_timeout)
        self._slots = threading.Semaphore(_POOL_SIZE)

    def read(self, sql: str, *parameters: object) -> list[tuple[Any, ...]]:
        """Returns the rows of a statement that is safe to repeat."""
        return self._call(lambda connection: connection.driver.execute(sql, parameters or None).fetchall())

    def write(self, sql: str, *parameters: object, request_id: str | None = None) -> Any:
        """Runs a statement with one write exactly once, and returns its value.

        The request ID is passed as an additional, last parameter.  After any error but UnknownOutcome, this call
        has written nothing."""
        if "request_id" not in sql.lower():  # Otherwise the ID might land in another argument, such as the partition.
            raise ValueError("the statement must pass its last parameter as request_id => ...")
        is_in_doubt = bool(request_id)  # The caller may have used its ID before.

        def attempt(connection: _Connection) -> Any:
            nonlocal request_id, is_in_doubt
            for renewals in itertools.count():
                # Unlike a UUID, this ID is refused if the cluster may have forgotten it, so no retry counts as a new write.
                request_id = request_id or connection.value("SELECT paxos_request_id(expires => true)")
                try:
                    return connection.value(sql, *parameters, request_id)
                except psycopg.Error as error:
                    is_in_doubt |= _is_in_doubt(error)
                    if is_in_doubt or error.sqlstate != _ID_EXPIRED or renewals == _RENEWALS_MAX:
                        raise
                    request_id = None

        try:
            return self._call(attempt)
        except Exception as error:
            # An error describes only the last attempt.
            if is_in_doubt and request_id:
                raise UnknownOutcome(request_id) from error
            raise

    def lease(self, ttl: float = 10) -> Lease:
        """Creates a lease for keys that should disappear with this process."""
        lease = self._acquire(ttl, self._nodes.timeout, "SELECT paxos_lease(%s)", timedelta(seconds=ttl))
        assert lease
        return lease

    def try_lock(self, name: str, ttl: float = 10) -> Lease | None:
        """Takes the lock, or returns None if it is held."""
        return self._acquire(ttl, self._nodes.timeout, "SELECT paxos_try_lock(%s, %s)", name, timedelta(seconds=ttl))

    def lock(self, name: str, ttl: float = 10, *, timeout: float = math.inf) -> Lease:
        """Waits for the lock, also through outages.  Raises TimeoutError after the timeout."""
        deadline = monotonic() + timeout
        sql = "SELECT paxos_lock(%s, %s) FROM set_config('lock_timeout', %s, true)"
        while (left := deadline - monotonic()) > 0:
            # The wait has rounds, because an endless one could not be told from a silent node.
            wait = min(left, self._nodes.node_timeout)
            try:
                if lease := self._acquire(ttl, left, sql, name, timedelta(seconds=ttl), f"{math.ceil(wait * 1000)}ms", wait=wait):
                    return lease
            except (errors.LockNotAvailable, errors.UndefinedObject):
                pass
            except Unavailable:
                if self._nodes.closed.is_set():
                    raise
        raise TimeoutError(f"could not acquire lock {name!r} in time")

    def elect(self, name: str, value: str, ttl: float = 10) -> Lease:
        """Waits for the lock, and publishes the value in the key leader/NAME for as long as it is held."""
        while True:
            lease = self.lock(name, ttl)
            try:
                lease.put(f"leader/{name}", value)
                if lease.held:
                    return lease
            except (Unavailable, UnknownOutcome, errors.UndefinedObject):
                pass
            except BaseException:
                lease.release()
                raise
            lease.release()

    def cache(self, *prefixes: str, partition: str = "default") -> Cache:
        """Returns a copy of the keys with these prefixes, as soon as it is complete."""
        return Cache(self._nodes, prefixes, partition)

    def close(self) -> None:
        """Ends all calls and caches.  Leases that were not released are lost, and expire."""
        self._nodes.close()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _call(self, attempt: Callable[[_Connection], _T]) -> _T:
        deadline = monotonic() + self._nodes.timeout
        with self._slots:
            return self._nodes.retry(attempt, deadline)

    def _acquire(self, ttl: float, timeout: float, sql: str, *parameters: object, wait: float = 0) -> Lease | None:
        # No request ID is needed: a lease whose reply was lost expires.
        def attempt(connection: _Connection) -> tuple[int | None, float]:
            sent = monotonic()
            connection.alarm.deadline = sent + wait + self._nodes.node_timeout
            token = connection.value(sql, *parameters)
            # The TTL may have begun at any time since the statement was sent.
            while token is not None and monotonic() - sent > ttl / 3:
                sent = _keep_alive(connection, token)
            return token, sent

        token, sent = self._nodes.retry(attempt, monotonic() + timeout)
        return None if token is None else Lease(self, token, ttl, sent)


def _keep_alive(connection: _Connection, token: int) -> float:
    """Returns the time from which the lease is certain to last another TTL."""
    sent = monotonic()
    connection.value("SELECT paxos_keep_alive(%s)", token)
    return sent


class Lease:
    """A lease or lock that renews itself.  The event "lost" is set before it can expire, and when it is released."""

    def __init__(self, client: Client, token: int, ttl: float, sent: float) -> None:
        self.token = token
        self.lost = threading.Event()
        self._client, self._nodes, self._ttl = client, client._nodes, ttl
        self._alarm = _Alarm(sent + _SAFE_SHARE * ttl, self.lost, self.lost.set)
        threading.Thread(target=self._renew, args=(sent,), name="paxoskv lease", daemon=True).start()

    @property
    def held(self) -> bool:
        """Reads the clock, so it is right even just after the process was paused."""
        if monotonic() >= self._alarm.deadline:
            self.lost.set()
        return not self.lost.is_set()

    def put(self, key: str, value: str, partition: str = "default") -> int:
        """Writes a key that is deleted when the lease ends, and returns the revision."""
        return int(self._client.write("SELECT paxos_lease_put(%s, %s, %s, %s, request_id => %s)", self.token, key, value, partition))

    def release(self) -> None:
        """Ends the lease.  If no node answers, it is left to expire."""
        self.lost.set()
        with suppress(Unavailable):
            self._nodes.retry(lambda connection: connection.value("SELECT paxos_end_lease(%s)", self.token),
                              monotonic() + min(self._ttl, self._nodes.timeout))

    def __enter__(self) -> Lease:
        return self

    def __exit__(self, *_: object) -> None:
        self.release()

    def _renew(self, sent: float) -> None:
        try:
            with self._nodes.armed(self._alarm), suppress(Unavailable, errors.UndefinedObject):
                while not self.lost.wait(sent + self._ttl / 3 - monotonic()):
                    # A silent node must leave time to try the others.
                    sent = self._nodes.retry(lambda connection: _keep_alive(connection, self.token),
                                             self._alarm.deadline, self._ttl / 5, self.lost)
                    if self.held:
                        self._alarm.deadline = sent + _SAFE_SHARE * self._ttl
        finally:
            self.lost.set()


class Cache:
    """A copy of keys as of one revision.  "current" is false while its watch is interrupted, and once it has ended."""

    def __init__(self, nodes: _Nodes, prefixes: Sequence[str], partition: str) -> None:
        self.current = False
        self._nodes, self._prefixes, self._partition = nodes, list(prefixes), partition
        self._seen: int | None = None
        self._stop = threading.Event()
        self._changed = threading.Condition()  # protects the following
        self._keys: dict[str, str] = {}
        self._version = 0
        self._end: Exception | None = None
        threading.Thread(target=self._run, name="paxoskv cache", daemon=True).start()
        try:
            with self._changed:
                self._changed.wait_for(lambda: self._version or self._end)
            if self._end:
                raise self._end
        except BaseException:
            self.close()
            raise

    def get(self, key: str) -> str | None:
        with self._changed:
            return self._keys.get(key)

    def snapshot(self) -> dict[str, str]:
        with self._changed:
            return dict(self._keys)

    def snapshots(self) -> Iterator[dict[str, str]]:
        """Yields a snapshot now and after each change, until the cache is closed.  A slow reader skips to the latest."""
        version = 0
        while True:
            with self._changed:
                while self._version == version and not self._end:
                    self._changed.wait()
                if self._is_closed():
                    return
                if self._end:
                    raise self._end
                version, keys = self._version, dict(self._keys)
            yield keys

    def close(self) -> None:
        self._stop.set()

    def __enter__(self) -> Cache:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _is_closed(self) -> bool:
        return self._stop.is_set() or self._nodes.closed.is_set()

    def _run(self) -> None:
        try:
            while True:
                try:
                    self._nodes.retry(self._follow, monotonic() + self._nodes.timeout, stop=self._stop)
                except errors.InvalidParameterValue:
                    if self._seen is None:
                        raise
                    self._seen = None  # This cluster has not reached our revision.
                except Unavailable:
                    if not self._version or self._is_closed():  # Only the first listing has a deadline.
                        raise
                self._stop.wait(0.05)
        except Exception as error:
            if self._version and not self._is_closed():
                _log.warning("paxoskv: a cache has ended: %s", error)
            with self._changed:
                self._end = error
                self._changed.notify_all()

    def _follow(self, connection: _Connection) -> None:
        heartbeat = self._nodes.node_timeout
        sql = "SELECT kind, revision, key, value, seen FROM paxos_watch_stream(%s::bigint, %s::text[], %s, %s)"
        parameters = (self._seen, self._prefixes, timedelta(seconds=heartbeat), self._partition)
        is_cleared = False
        pending: dict[str, str | None] = {}
        connection.alarm.deadline = monotonic() + 2 * heartbeat
        try:
            for kind, revision, key, value, seen in connection.driver.cursor().stream(sql, parameters):
                connection.alarm.deadline = monotonic() + 2 * heartbeat
                if kind == "clear":
                    is_cleared, pending, self._seen = True, {}, None
                elif kind != "idle":
                    pending[key] = value if kind == "put" else None
                # Any other row is in the middle of a listing or a revision.
                if seen is not None and (revision is None or seen >= revision):
                    self._seen, self.current = seen, True
                    if is_cleared or pending:
                        self._publish(is_cleared, pending)
                    is_cleared, pending = False, {}
        finally:
            self.current = False

    def _publish(self, is_cleared: bool, changes: dict[str, str | None]) -> None:
        with self._changed:
            if is_cleared:
                self._keys = {}
            for key, value in changes.items():
                if value is None:
                    self._keys.pop(key, None)
                else:
                    self._keys[key] = value
            self._version += 1
            self._changed.notify_all()
