"""The interface for threads.  Each method runs the coroutine of the same name, which has its description."""

from __future__ import annotations

import os
import threading
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator, Sequence
from functools import wraps
from typing import Any, Concatenate, ParamSpec, cast

import psycopg

from ._client import AsyncClient
from ._leases import AsyncLease
from ._runtime import T, Threads, run
from ._watches import AsyncCache

P = ParamSpec("P")


def _plain(method: Callable[Concatenate[Any, P], T]) -> Callable[Concatenate[Any, P], T]:
    return wraps(method)(lambda self, /, *arguments, **options: method(self._core, *arguments, **options))


def _blocking(method: Callable[Concatenate[Any, P], Awaitable[T]]) -> Callable[Concatenate[Any, P], T]:
    return wraps(method)(lambda self, /, *arguments, **options: run(method(self._core, *arguments, **options)))


def _iterating(method: Callable[Concatenate[Any, P], AsyncGenerator[T, None]]) -> Callable[Concatenate[Any, P], Generator[T, None, None]]:
    def iterate(self: Any, /, *arguments: P.args, **options: P.kwargs) -> Generator[T, None, None]:
        items = method(self._core, *arguments, **options)
        try:
            while True:
                yield run(anext(items))
        except StopAsyncIteration:
            return
        finally:
            run(items.aclose())

    return wraps(method)(iterate)


def _leasing(method: Callable[Concatenate[Any, P], Awaitable[AsyncLease]]) -> Callable[Concatenate[Any, P], Lease]:
    return wraps(method)(lambda self, /, *arguments, **options: Lease(run(method(self._core, *arguments, **options))))


class Lease:
    """A lease or lock that renews itself.  "token" is the number of a lease, and the fencing token of a lock."""

    def __init__(self, core: AsyncLease) -> None:
        self._core, self.token = core, core.token

    @property
    def held(self) -> bool:
        return self._core.held

    @property
    def lost(self) -> threading.Event:
        return cast(threading.Event, self._core.lost)

    put = _blocking(AsyncLease.put)
    release = _blocking(AsyncLease.release)

    def __enter__(self) -> Lease:
        return self

    def __exit__(self, *_: object) -> None:
        self.release()


class Cache:
    """A copy of keys as of one revision.  A forked process gets a copy of its own at its first use."""

    def __init__(self, load: Callable[[], Awaitable[AsyncCache]]) -> None:
        self._load, self._last, self._pid = load, run(load()), os.getpid()
        self._mutexes: dict[int, threading.Lock] = {}

    @property
    def _core(self) -> AsyncCache:
        if (pid := os.getpid()) != self._pid:
            with self._mutexes.setdefault(pid, threading.Lock()):
                if pid != self._pid and not self._last._is_closed():
                    self._last, self._pid = run(self._load()), pid
        return self._last

    @property
    def revision(self) -> int:
        return self._core.revision

    @property
    def current(self) -> bool:
        return self._core.current

    get = _plain(AsyncCache.get)
    snapshot = _plain(AsyncCache.snapshot)
    wait_for = _blocking(AsyncCache.wait_for)
    changes = _iterating(AsyncCache.changes)
    snapshots = _iterating(AsyncCache.snapshots)

    def close(self) -> None:
        self._pid = os.getpid()
        self._last.close()

    def __enter__(self) -> Cache:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class _Core(AsyncClient):
    _runtime = Threads()


class Client:
    """Takes a connection string for each node.  A call gets the timeout, and each attempt the node_timeout.

    "connect" is called with a node's connection string whenever a connection is needed.  After any error but UnknownOutcome, a call
    has written nothing."""

    def __init__(self, nodes: Sequence[str], *, timeout: float = 30, node_timeout: float = 3,
                 connect: Callable[[str], psycopg.Connection[Any]] | None = None) -> None:
        self._core = _Core(nodes, timeout=timeout, node_timeout=node_timeout, connect=cast(Any, connect))

    get = _blocking(AsyncClient.get)
    get_bytes = _blocking(AsyncClient.get_bytes)
    get_prefix = _blocking(AsyncClient.get_prefix)
    put = _blocking(AsyncClient.put)
    delete = _blocking(AsyncClient.delete)
    cas = _blocking(AsyncClient.cas)
    increment = _blocking(AsyncClient.increment)
    batch = _blocking(AsyncClient.batch)
    txn = _blocking(AsyncClient.txn)
    read = _blocking(AsyncClient.read)
    write = _blocking(AsyncClient.write)
    lease = _leasing(AsyncClient.lease)
    lock = _leasing(AsyncClient.lock)
    elect = _leasing(AsyncClient.elect)
    watch = _iterating(AsyncClient.watch)
    close = _plain(AsyncClient.close)

    def try_lock(self, name: str, ttl: float = 10) -> Lease | None:
        """Takes the lock, or returns None if it is held."""
        core = run(self._core.try_lock(name, ttl))
        return Lease(core) if core else None

    def cache(self, *prefixes: str, partition: str = "default") -> Cache:
        """Returns a copy of the keys with these prefixes, as soon as it is complete."""
        return Cache(lambda: self._core.cache(*prefixes, partition=partition))

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
