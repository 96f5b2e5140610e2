"""All that differs between threads and asyncio.

The rest of the library consists of coroutines that wait only through these two classes.  With threads they block instead
of suspending, so run() completes them without an event loop."""

from __future__ import annotations

import asyncio
import math
import os
import socket
import threading
from collections import deque
from collections.abc import Awaitable, Coroutine
from time import monotonic
from typing import Any, ClassVar, TypeVar

import psycopg

T = TypeVar("T")
Job = Coroutine[Any, Any, None]
Flag = Any  # a threading.Event or an asyncio.Event


def run(awaitable: Awaitable[T]) -> T:
    try:
        next(awaitable.__await__())
    except StopIteration as end:
        result: T = end.value
        return result
    raise AssertionError("a blocking call has suspended")


class Threads:
    make_flag = threading.Event
    connect = staticmethod(psycopg.connect)

    async def finish(self, result: Any) -> Any:
        return result

    async def wait(self, flag: Flag, deadline: float) -> bool:
        return bool(flag.wait(min(deadline - monotonic(), threading.TIMEOUT_MAX)))

    async def await_input(self, peer: socket.socket, seconds: float) -> None:
        try:
            peer.settimeout(seconds)
            peer.recv(1, socket.MSG_PEEK)
        except OSError:
            pass  # libpq reports it.

    def spawn(self, job: Job) -> None:
        def work(pid: int) -> None:
            run(job)
            if os.getpid() != pid:
                # A greenlet of gevent survives a fork.  Its Thread does not, and would raise KeyError at its end.
                threading.Event().wait()

        threading.Thread(target=work, args=(os.getpid(),), name="paxoskv", daemon=True).start()


class Tasks:
    make_flag = asyncio.Event
    connect = psycopg.AsyncConnection.connect
    _running: ClassVar[set[asyncio.Task[None]]] = set()  # The loop keeps only weak references.

    async def finish(self, result: Any) -> Any:
        return await result

    async def wait(self, flag: Flag, deadline: float) -> bool:
        if deadline == math.inf:
            return bool(await flag.wait())
        # Before Python 3.12, wait_for() can swallow a cancellation.
        waiter = asyncio.ensure_future(flag.wait())
        try:
            await asyncio.wait([waiter], timeout=min(deadline - monotonic(), threading.TIMEOUT_MAX))
        finally:
            waiter.cancel()
        return bool(flag.is_set())

    async def await_input(self, peer: socket.socket, seconds: float) -> None:
        loop, ready = asyncio.get_running_loop(), asyncio.Event()
        loop.add_reader(peer.fileno(), ready.set)
        timer = loop.call_later(seconds, ready.set)
        try:
            await ready.wait()
        finally:
            timer.cancel()
            loop.remove_reader(peer.fileno())

    def spawn(self, job: Job) -> None:
        task = asyncio.create_task(job)
        self._running.add(task)
        task.add_done_callback(self._running.discard)


Runtime = Threads | Tasks


class Gate:
    """A semaphore that admits callers in the order in which they have joined."""

    def __init__(self, runtime: Runtime, capacity: int) -> None:
        self._runtime, self._free = runtime, capacity
        self._queue: deque[Flag] = deque()
        self._mutex = threading.RLock()

    def join(self) -> Flag | None:
        """Returns None if the caller is admitted at once, and otherwise a flag to wait for.  Either must be passed to leave()."""
        with self._mutex:
            if self._free > 0:
                self._free -= 1
                return None
            self._queue.append(ticket := self._runtime.make_flag())
            return ticket

    def overdraw(self) -> None:
        """Takes a place at once, even if none is free.  It must be given up with leave(None)."""
        with self._mutex:
            self._free -= 1

    def leave(self, ticket: Flag | None) -> None:
        with self._mutex:
            if ticket and not ticket.is_set():
                self._queue.remove(ticket)
            elif self._queue and self._free >= 0:
                self._queue.popleft().set()
            else:
                self._free += 1
