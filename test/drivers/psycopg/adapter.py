"""Runs one command of PaxosKV::Libraries with the library of clients/python.  A name that ends in "asyncio" selects that interface."""

import asyncio
import inspect
import os
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any, NamedTuple

import paxoskv
import psycopg

name, timeout, node_timeout, ttl, command, subject, request_id, *nodes = sys.argv[1:]
is_async = name.endswith("asyncio")
loop = asyncio.new_event_loop()


def in_loop(function, *arguments, **options):
    async def call():
        result = function(*arguments, **options)
        return await result if inspect.isawaitable(result) else result

    result = asyncio.run_coroutine_threadsafe(call(), loop).result()
    is_remote = isinstance(result, (paxoskv.AsyncClient, paxoskv.AsyncLease, paxoskv.AsyncCache, asyncio.Event))
    return Remote(result) if is_remote or inspect.isasyncgen(result) else result


class Remote:
    """Lets the commands use an object of the asyncio interface, which lives in the thread of the event loop."""

    def __init__(self, target):
        self.target = target

    def __getattr__(self, attribute):
        value = in_loop(getattr, self.target, attribute)
        return (lambda *arguments, **options: in_loop(value, *arguments, **options)) if callable(value) else value

    def __enter__(self):
        return in_loop(self.target.__aenter__)

    def __exit__(self, *_):
        in_loop(self.target.__aexit__)

    def __iter__(self):
        return self

    def __next__(self):
        return in_loop(anext, self.target)


def connect(conninfo):
    return (psycopg.AsyncConnection if is_async else psycopg.Connection).connect(conninfo, password="apple")


logins: list[str] = []
login_counts: list[int] = []


def connect_slowly(conninfo: str) -> Any:
    def pause() -> None:
        logins.append(conninfo)
        login_counts.append(len(logins))
        time.sleep(1.5)
        logins.pop()

    async def connect_later() -> Any:
        await loop.run_in_executor(ThreadPoolExecutor(1), pause)
        return await connect(conninfo)

    if is_async:
        return connect_later()
    pause()
    return connect(conninfo)


settings = {"timeout": float(timeout), "node_timeout": float(node_timeout),
            "connect": connect_slowly if name.startswith("slow") else connect if command == "calls" else None}
if is_async:
    threading.Thread(target=loop.run_forever, daemon=True).start()
client = in_loop(paxoskv.AsyncClient, nodes, **settings) if is_async else paxoskv.Client(nodes, **settings)


def say(*words):
    os.write(1, (" ".join(str(word).lower() if word is None or isinstance(word, bool) else str(word) for word in (name, *words)) + "\n").encode())


def is_stopped():
    time.sleep(0.1)
    return client.get("stop") is not None


def write():
    say("value", client.write(subject.replace("$1", "%s"), request_id=request_id or None))


def read():
    say("rows", len(client.read(subject)))


def burst():
    list(ThreadPoolExecutor(50).map(lambda _: write(), range(50)))


def hurry() -> None:
    def is_served(deadline: float) -> bool:
        while time.monotonic() < deadline:
            with suppress(paxoskv.Unavailable):
                client.get(subject)
                return True
        return False

    results = list(ThreadPoolExecutor(30).map(is_served, [time.monotonic() + 5] * 30))
    say("served" if any(results) else "starved", max(login_counts))


def repeat():
    while not is_stopped():
        write()


def turns():
    while not is_stopped():
        with client.lock(subject, float(ttl)) as lease:
            say("granted", lease.token)
            time.sleep(0.05)
            say("releasing", lease.token)


def elect():
    lease = client.elect(subject, name, float(ttl))
    say("granted", lease.token)
    lease.lost.wait()
    say("held" if lease.held else "lost", lease.token)


def register():
    lease = client.lease(float(ttl))
    lease.put(subject, name)
    say("granted", lease.token)
    lease.lost.wait()


def cancel():
    try:
        if is_async:
            say("granted", in_loop(lambda: asyncio.wait_for(client.target.lock(subject, float(ttl)), 1)).token)
        else:
            say("granted", client.lock(subject, float(ttl), timeout=1).token)
    except (TimeoutError, asyncio.TimeoutError):
        say("canceled", "free" if client.try_lock(subject, float(ttl)) else "busy")
    threading.Event().wait()


def cache():
    for keys in client.cache(*subject.split()).snapshots():
        say("keys", *(f"{key}={value[:10]}" for key, value in sorted(keys.items())))


def status():
    cache = client.cache(subject)
    while True:
        say("current" if cache.current else "stale", cache.get(subject))
        time.sleep(0.5)


def attempt():
    say("granted" if client.try_lock(subject, float(ttl)) else "busy")


def watch():
    for changes in client.watch(subject):
        say("changes", changes.revision, changes.reset, *(f"{event.key}={event.value}" for event in changes.events))


def ports():
    for _ in range(3):
        say("port", client.read("SELECT inet_server_port()")[0][0])
        try:
            client.read(subject)
        except paxoskv.Unavailable:
            pass
        try:
            client.lock("taken", timeout=0.2)
        except TimeoutError:
            pass
    say("done")


def crowd():
    def make_waiter(lock: str, number: int) -> threading.Thread:
        # Threads could overtake each other on their way to a busy event loop.
        call = asyncio.run_coroutine_threadsafe(client.target.lock(lock, float(ttl)), loop) if is_async else None

        def take() -> None:
            with Remote(call.result()) if call else client.lock(lock, float(ttl)):
                say("turn", lock.split("/")[-1], number)

        return threading.Thread(target=take)

    leases = [client.lease(float(ttl)) for _ in range(200)]
    caches = [client.cache(f"{subject}/") for _ in range(10)]
    locks = [client.lock(f"{subject}/{number}", float(ttl)) for number in range(11)]
    waiters = [make_waiter(f"{subject}/{max(number - 139, 0)}", number) for number in range(150)]
    for waiter in waiters:
        waiter.start()
        time.sleep(0.01)
    while not is_stopped():
        pass
    revision = client.put(f"{subject}/key", "1")
    for copy in caches:
        copy.wait_for(revision)
    say("held", sum(lease.held for lease in leases + locks))
    for lock in locks:
        lock.release()
    for waiter in waiters:
        waiter.join()
    say("done")


def pairs(keys):
    return [f"{key}={'none' if value is None else value}" for key, value in sorted(keys.items())]


def calls():
    at = {"partition": subject}
    say("get", client.get("k", **at), client.put("k", "é \"'\\", **at) > 0, client.get("k", **at))
    client.put("bytes", b"\0\xff\\" * 400_000, ttl=3600, **at)
    say("bytes", client.get_bytes("bytes", **at) == b"\0\xff\\" * 400_000, client.get_bytes("k", **at).hex())
    say("cas", client.cas("c", "0", "1", **at), client.cas("c", None, "1", **at), client.cas("c", "1", "2", **at), client.get("c", **at))
    say("increment", client.increment("n", 5, ttl=3600, **at), client.increment("n", -1, **at))
    first = client.batch({"b/2": b"\1", 'b/"1': "x"}, **at)
    say("batch", *pairs(client.get_prefix("b/", **at)), *client.get_prefix("b/", limit=1, **at), client.batch({}, **at))
    say("delete", client.delete("k", **at), client.delete("k", **at))
    say("repeat", *(client.increment("once", request_id=name, **at) for _ in range(2)))
    with client.lock(subject, float(ttl)) as lock:
        client.put(name, "1", lease=lock.token)
        checks = [{"lock": subject, "token": lock.token}, {"lease": lock.token}, {"key": "n", "value": 3, "compare": ">"}]
        steps = [{"op": "put", "key": "t", "value": b"\2", "ttl": 3600}], [{"op": "get", "key": "t"}]
        say("txn", client.txn(checks, *steps, **at).succeeded, client.get(name), client.try_lock(subject, float(ttl)))
    outcome = client.txn(checks, *steps, **at)
    say("txn", outcome.succeeded, outcome.results[0]["value"], client.get(name), lock.held)
    copy = client.cache("b/", **at)
    news = iter(copy.changes())
    say("cache", copy.current, *pairs(next(news)))
    copy.wait_for(client.put("b/3", "y", **at))
    client.delete("b/2", **at)
    copy.wait_for()
    say("cache", copy.get("b/3"), copy.revision > first, *pairs(next(news)))
    watcher = client.watch('b/"', "b/2", "b/3", after=first, **at)
    say("watch", *(f"{event.kind}:{event.key}" for _ in range(2) for event in next(watcher).events))


def forks():
    """Each child must get its own answers, and leave the parent's connections and lock alone."""
    lock, copy = client.lock(subject, float(ttl)), client.cache(subject)
    client.batch({f"{subject}/{number}": str(number) for number in range(4)})
    children = []
    for number in range(4):
        if pid := os.fork():
            children.append(pid)
            continue
        answers = {client.get(f"{subject}/{number}") for _ in range(100)}
        copy.wait_for(client.put(f"{subject}/child{number}", "new"))
        say("child", answers == {str(number)}, lock.held, lock.lost.is_set(), copy.current, copy.get(f"{subject}/child{number}"))
        lock.release()
        client.close()
        os._exit(0)
    for pid in children:
        os.waitpid(pid, 0)
    say("parent", lock.held, client.txn([{"lock": subject, "token": lock.token}], []).succeeded, copy.current)


def interrupted() -> None:
    """Only the thread that forks survives, so a signal handler does it.  The child runs first, once the reply has arrived."""
    def fork(*_: object) -> None:
        time.sleep(1)
        if pid := os.fork():
            os.waitpid(pid, 0)

    parent = os.getpid()
    client.get("k")
    signal.signal(signal.SIGALRM, fork)
    signal.setitimer(signal.ITIMER_REAL, 0.2)
    try:
        client.read("SELECT pg_sleep(0.5)")
        outcome = "served"
    except paxoskv.Unavailable:
        outcome = "unavailable"
    say("parent" if os.getpid() == parent else "child", outcome)


class Row(NamedTuple):
    key: str


def mistakes():
    for call in (lambda: client.read("SELECT paxos_get(%s)", ("k",)), lambda: client.read("SELECT paxos_get(%s)", ["k"]),
                 lambda: client.write("SELECT paxos_delete(%s, request_id => %s)", ["k"]), lambda: client.get("k\0x"),
                 lambda: client.put("k", 1), lambda: client.write("SELECT paxos_delete(%s, request_id => %s)", Row("k")),
                 lambda: client.write("SELECT paxos_put(%s, %s, request_id => %s)", "k", ("x",)), lambda: client.read("COPY (SELECT 1) TO STDOUT"),
                 lambda: client.read("SELECT FROM paxos_get_many(%s)", ["k"]), lambda: client.elect(name, 8080).release()):
        try:
            call()
            say("accepted")
        except (TypeError, ValueError):
            say("refused")


async def done(result):
    return await result if is_async else result


async def compare(library):
    async def bare(sql, *parameters):
        return (await done((await done(driver.execute(sql, parameters))).fetchone()))[0]

    async def bare_lock():
        await bare("SELECT paxos_end_lease(%s)", await bare("SELECT paxos_lock(%s, %s)", "l", "10 s"))

    async def library_lock():
        await done((await done(library.lock("l"))).release())

    driver = await done((psycopg.AsyncConnection if is_async else psycopg.Connection).connect(nodes[0], autocommit=True))
    works: list = [("put", "paxoskv", lambda: done(library.put("k", "v"))), ("put", "driver", lambda: bare("SELECT paxos_put(%s, %s)", "k", "v")),
                   ("get", "paxoskv", lambda: done(library.get("k"))), ("get", "driver", lambda: bare("SELECT paxos_get(%s)", "k")),
                   ("lock", "paxoskv", library_lock), ("lock", "driver", bare_lock)]
    for work, system, call in works * int(subject):
        begun = time.process_time()
        for _ in range(1000):
            await call()
        say(work, system, round((time.process_time() - begun) * 1000, 1))
    changes = (await done(library.cache("cached/"))).changes()
    step: Any = anext if is_async else next
    await done(step(changes))
    for _ in range(int(subject)):
        # Another process writes, so that only the cache's work is counted.
        writer = subprocess.Popen(["psql", "-Xq", "-o", os.devnull, nodes[0], *(f"-cSELECT paxos_put('cached/{n}', 'new')" for n in range(1000))])
        begun, count = time.process_time(), 0
        while count < 1000:
            count += len(await done(step(changes)))
        say("change", "paxoskv", round((time.process_time() - begun) * 1000, 1))
        writer.wait()


def speed():
    if is_async:
        in_loop(compare, client.target)
    else:
        asyncio.run(compare(client))


try:
    with client:
        globals()[command]()
except paxoskv.UnknownOutcome as error:
    say("unknown", error.request_id)
except paxoskv.Unavailable:
    say("unavailable")
except psycopg.Error as error:
    say("error", error.sqlstate)
except ValueError as error:
    say("error", error)
