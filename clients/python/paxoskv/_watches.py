"""Watches, and the caches that they keep up to date."""

from __future__ import annotations

import math
import os
import threading
from collections.abc import AsyncGenerator, Iterator, Sequence
from contextlib import aclosing, contextmanager
from time import monotonic
from typing import Literal, NamedTuple

import psycopg

from ._connection import Connection, Row
from ._nodes import PASSING, Nodes, Unavailable, is_of_node, log
from ._runtime import Flag
from ._statements import checked, interval

# The consistency is explicit, because the role's default may allow a stale node.
_WATCH = "SELECT kind, key, value, revision, seen, consistent FROM @paxos_watch_stream($1, $2, $3, $4, 'linearizable')"


class Event(NamedTuple):
    kind: Literal["put", "delete"]
    key: str
    value: str  # for a delete, the value that the key had
    revision: int


class Changes(NamedTuple):
    """What has happened through a revision, from which a later watch can resume.  After a reset, the events are all keys that exist."""

    revision: int
    reset: bool
    events: list[Event]


class Watch:
    def __init__(self, nodes: Nodes, prefixes: Sequence[str], partition: str, after: int | None) -> None:
        quoted = (checked(prefix).replace("\\", "\\\\").replace('"', '\\"') for prefix in prefixes)
        self.nodes, self.after = nodes, after
        self.stopped = nodes.runtime.make_flag()
        self.confirmed = -math.inf  # when the last poll was sent, unless the watch has been interrupted since
        self._sent = -math.inf
        self._has_place = False
        self._ticket: Flag = None
        self._prefixes, self._partition = "{" + ",".join(f'"{prefix}"' for prefix in quoted) + "}", checked(partition)
        self._connection: Connection | None = None
        self._failed_node: int | None = None

    async def follow(self, once: bool = False) -> AsyncGenerator[Changes, None]:
        """Yields each consistent point, even without events.  Only the first one has a deadline."""
        try:
            async with aclosing(self._alternate(once)) as answers:
                async for changes in answers:
                    yield changes
        finally:
            if self._has_place:
                self.nodes.slots.leave(self._ticket)
                self.nodes.end_wait()

    async def _take_place(self) -> bool:
        """A watch that may wait on the server keeps its slot, so that other calls cannot delay its next statement."""
        if not self._has_place and self.nodes.begin_wait():
            self._has_place, self._ticket = True, self.nodes.slots.join()
            if self._ticket:
                await self.nodes.runtime.wait(self._ticket, math.inf)
        return self._has_place

    async def _alternate(self, once: bool) -> AsyncGenerator[Changes, None]:
        nodes, deadline = self.nodes, monotonic() + self.nodes.timeout
        while not self.stopped.is_set() and not nodes.closed.is_set():
            if nodes.pid != os.getpid():
                raise Unavailable("the watch belongs to the parent process")
            # Polls and streams alternate.  A stream's rows may have waited in a buffer, so only a poll shows that the watch has caught up.
            was_confirmed = self._is_confirmed()
            may_wait = was_confirmed and await self._take_place()
            try:
                async with aclosing(self._stream(nodes.node_timeout, deadline) if may_wait else self._poll(deadline)) as answers:
                    async for changes in answers:
                        self.after, deadline = changes.revision, math.inf
                        yield changes
                if once:
                    return
                if not was_confirmed or not self._is_confirmed():
                    continue
            except psycopg.Error as error:
                self.confirmed = -math.inf
                if error.sqlstate == "22023" and self.after is not None:
                    self.after = None  # This cluster has not reached our revision.
                elif not is_of_node(error) and error.sqlstate not in PASSING:
                    raise
            await nodes.await_poll(self.stopped)

    def stop(self) -> None:
        self.stopped.set()
        if connection := self._connection:
            connection.interrupt()

    def _is_confirmed(self) -> bool:
        """Whether the last poll is recent enough to outlast a stream."""
        return monotonic() < self.confirmed + self.nodes.node_timeout / 2

    async def _poll(self, deadline: float) -> AsyncGenerator[Changes, None]:
        """Gives its connection back before a slow reader can hold it up."""
        answer = [changes async for changes in self._stream(0, deadline)]
        for changes in answer:
            if changes is answer[-1]:
                self.confirmed = self._sent
            yield changes

    async def _stream(self, wait: float, deadline: float) -> AsyncGenerator[Changes, None]:
        async def begin(connection: Connection) -> Row | None:
            self._sent = monotonic()
            if wait or not connection.is_read_committed:
                await connection.query("BEGIN ISOLATION LEVEL READ COMMITTED")
            if wait:  # This ends the stream, without an error.
                await connection.query(f"SET LOCAL statement_timeout = '{interval(wait)}'")
            after = None if self.after is None else str(self.after)
            connection.begin_stream(_WATCH, after, self._prefixes, interval(wait), self._partition)
            return await connection.next_row()

        nodes, needs_slot = self.nodes, not self._has_place
        ticket = nodes.slots.join() if needs_slot else None
        try:
            if ticket:
                await nodes.runtime.wait(ticket, deadline)
            connection, row = await nodes.retry(begin, deadline, wait=nodes.node_timeout, avoid=self._failed_node, stop=self.stopped)
            self._connection, self._failed_node = connection, connection.node
            try:
                is_reset = False
                events: list[Event] = []
                while row:
                    connection.deadline = monotonic() + 2 * nodes.node_timeout
                    kind, key, value, revision, seen, is_consistent = row
                    if kind == "clear":
                        is_reset, events = True, []
                    elif kind != "idle":
                        events.append(Event(kind, key, value, int(revision)))
                    if is_consistent == "t":
                        yield Changes(int(seen), is_reset, events)
                        is_reset, events = False, []
                    row = await connection.next_row()
                if wait or not connection.is_read_committed:
                    await connection.query("COMMIT")
                self._failed_node = None
            finally:
                self._connection = None
                nodes.give_back(connection, is_broken=self.stopped.is_set())
        finally:
            if needs_slot:
                nodes.slots.leave(ticket)


class AsyncCache:
    """A copy of keys as of one revision."""

    def __init__(self, nodes: Nodes, prefixes: Sequence[str], partition: str) -> None:
        self._nodes, self._prefixes, self._partition = nodes, prefixes, partition
        self._watch = Watch(nodes, prefixes, partition, None)
        self._confirmed = -math.inf
        self._failure: Exception | None = None
        self._mutex = threading.RLock()  # protects the following
        self._revision = 0
        self._keys: dict[str, str] = {}
        self._readers: dict[Flag, dict[str, str | None] | None] = {}  # what each has not been told yet, if it wants to know

    @property
    def revision(self) -> int:
        return self._revision

    @property
    def current(self) -> bool:
        """Whether a node with a majority has recently confirmed the copy.  Reads the clock, so it is right even after a pause."""
        return (self._nodes.pid == os.getpid() and not self._is_closed()
                and monotonic() < min(self._confirmed, self._watch.confirmed) + 2 * self._nodes.node_timeout)

    def get(self, key: str) -> str | None:
        with self._lock():
            return self._keys.get(key)

    def snapshot(self) -> dict[str, str]:
        with self._lock():
            return dict(self._keys)

    async def wait_for(self, revision: int | None = None) -> None:
        """Waits until the copy has that revision, or else all writes that have been acknowledged.  Raises Unavailable after the timeout."""
        deadline = monotonic() + self._nodes.timeout
        if revision is None:
            revision = self._revision
            async for changes in Watch(self._nodes, self._prefixes, self._partition, revision).follow(once=True):
                revision = changes.revision if changes.reset else changes.events[-1].revision if changes.events else revision
        with self._reading(None) as changed:
            while self._revision < revision:
                if self._is_closed() or not await self._nodes.runtime.wait(changed, deadline):
                    raise self._failure or Unavailable(f"the cache has not reached revision {revision}")
                changed.clear()

    async def changes(self) -> AsyncGenerator[dict[str, str | None], None]:
        """Yields all keys, and then those that have changed since, with None for a deleted one.  It ends when the cache is closed."""
        with self._reading({}) as changed:
            with self._lock():
                news: dict[str, str | None] | None = dict(self._keys)
                self._readers[changed] = {}
            while not self._is_closed():
                if news is not None:
                    yield news
                await self._nodes.runtime.wait(changed, math.inf)
                with self._lock():
                    changed.clear()
                    news, self._readers[changed] = self._readers[changed] or None, {}
        if self._failure:
            raise self._failure

    async def snapshots(self) -> AsyncGenerator[dict[str, str], None]:
        """Yields a snapshot now and after each change.  A slow reader skips to the latest."""
        async with aclosing(self.changes()) as changes:
            async for _ in changes:
                yield self.snapshot()

    def close(self) -> None:
        if self._nodes.pid == os.getpid():
            self._watch.stop()

    async def __aenter__(self) -> AsyncCache:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    async def _start(self) -> AsyncCache:
        try:
            with self._reading(None) as changed:
                self._nodes.runtime.spawn(self._run())
                await self._nodes.runtime.wait(changed, math.inf)
            if self._is_closed():
                raise self._failure or Unavailable("the client is closed")
        except BaseException:
            self.close()
            raise
        return self

    def _lock(self) -> threading.RLock:
        if self._nodes.pid != os.getpid():
            raise Unavailable("the cache belongs to the parent process")
        return self._mutex

    def _is_closed(self) -> bool:
        return bool(self._watch.stopped.is_set() or self._nodes.closed.is_set())

    @contextmanager
    def _reading(self, news: dict[str, str | None] | None) -> Iterator[Flag]:
        changed = self._nodes.runtime.make_flag()
        with self._lock():
            self._readers[changed] = news
        try:
            yield changed
        finally:
            if self._nodes.pid == os.getpid():
                with self._mutex:
                    del self._readers[changed]

    async def _run(self) -> None:
        try:
            async with aclosing(self._watch.follow()) as follower:
                async for changes in follower:
                    self._apply(changes)
        except Exception as error:  # noqa: BLE001
            if not self._is_closed() and not self._nodes.is_over:
                self._failure = error
                if self._revision:
                    log.warning("paxoskv: a cache has ended: %s", error)
        finally:
            self.close()
            with self._mutex:
                for changed in self._readers:
                    changed.set()

    def _apply(self, changes: Changes) -> None:
        news: dict[str, str | None] = dict.fromkeys(self._keys) if changes.reset else {}
        news.update((event.key, event.value if event.kind == "put" else None) for event in changes.events)
        with self._mutex:
            for key, value in news.items():
                if value is None:
                    self._keys.pop(key, None)
                else:
                    self._keys[key] = value
            self._revision, self._confirmed = changes.revision, self._watch.confirmed
            for changed, unread in self._readers.items():
                if unread is not None:
                    unread.update(news)
                changed.set()
