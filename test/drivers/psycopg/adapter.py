"""Runs one command of PaxosKV::Libraries with the library of clients/python."""

import os
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import paxoskv
import psycopg

name, timeout, node_timeout, ttl, command, subject, request_id, *nodes = sys.argv[1:]
client = paxoskv.Client(nodes, timeout=float(timeout), node_timeout=float(node_timeout))


def say(*words):
    os.write(1, (" ".join(map(str, (name, *words))) + "\n").encode())


def is_stopped():
    time.sleep(0.1)
    return client.read("SELECT paxos_get(%s)", "stop")[0][0] is not None


def write():
    say("value", client.write(subject.replace("$1", "%s"), request_id=request_id or None))


def burst():
    list(ThreadPoolExecutor(50).map(lambda _: write(), range(50)))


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
        say("granted", client.lock(subject, float(ttl), timeout=1).token)
    except TimeoutError:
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


try:
    with client:
        {f.__name__: f for f in (write, burst, repeat, turns, elect, register, cancel, cache, status)}[command]()
except paxoskv.UnknownOutcome as error:
    say("unknown", error.request_id)
except paxoskv.Unavailable:
    say("unavailable")
except psycopg.Error as error:
    say("error", error.sqlstate)
except ValueError as error:
    say("error", error)
