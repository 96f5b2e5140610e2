"""Forks under gevent, where the child inherits the background jobs of the parent's client."""

from gevent import monkey

monkey.patch_all()

import os  # noqa: E402
import sys  # noqa: E402
import time  # noqa: E402

import paxoskv  # noqa: E402

with paxoskv.Client(sys.argv[1:]) as client, client.lease(ttl=3):
    if pid := os.fork():
        os.waitpid(pid, 0)
        print("parent")
    else:
        time.sleep(3)  # The inherited job wakes up for a renewal.
        print("child", flush=True)
        os._exit(0)
