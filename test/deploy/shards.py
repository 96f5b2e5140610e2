"""A release grows to two shards and shrinks to one again, in pods.

    shards.py ONE TWO DIRECTORY DOCKER...     as for pods.py; ONE and TWO are the manifests for one shard and for two
"""

from __future__ import annotations

import sys

import pods as checks
from statefulset import Document, Failed, StatefulSet, read_manifests

LINK_PASSWORD = """it's: "a" $(NAMESPACE) \\ link"""
SHARDS = "SELECT string_agg(name || ' ' || state, ', ' ORDER BY name) FROM paxoskv.shards"
APPLE = "SELECT paxos_get('apple')"


def stateful_sets(path: str) -> list[Document]:
    """In the order of their shards."""
    with open(path, encoding="utf-8") as file:
        return [document for document in read_manifests(file.read()) if document["kind"] == "StatefulSet"]


def expect(name: str, pods: StatefulSet, ordinal: int, query: str, answer: str) -> None:
    """Passes once the query returns that answer."""
    checks.eventually(name, lambda: pods.sql(ordinal, query) == answer, lambda: pods.sql(ordinal, query))


def logs(*shards: StatefulSet) -> str:
    """Of all their pods."""
    outputs = [pods.try_docker("logs", pods.container_name(ordinal)) for pods in shards for ordinal in sorted(pods.pods)]
    return "".join(output.stdout + output.stderr for output in outputs)


def grow(first: StatefulSet, second: StatefulSet, sharded: Document) -> None:
    """The new pods start while the first shard still runs as before."""
    second.scale(3)
    checks.eventually("a new shard is not ready before it has joined",
                      lambda: "it has not joined yet" in second.run_in(0, "health").stdout)
    checks.eventually("and reports why it cannot", lambda: "could not join the store as shard b" in logs(second))
    first.update_manifests([sharded])
    first.update()
    second.wait_until_ready()
    expect("it joins once the first shard has been updated", second, 2, SHARDS, "a active, b active")
    first.sql(1, "SELECT paxos_move_range('b')")
    expect("keys move to it", second, 1, "SELECT value FROM paxoskv.data WHERE key = 'apple'", "green")
    expect("and the first shard still serves them", first, 2, APPLE, "green")
    checks.test("the links' password is in no log", "\\ link" not in logs(first, second))


def shrink(first: StatefulSet, second: StatefulSet, unsharded: Document) -> None:
    """As the manual describes it."""
    first.sql(0, "SELECT paxos_remove_shard('b')")
    second.scale(0)
    second.scale(3)
    checks.eventually("a removed shard does not join again when it restarts", lambda: all(
        "(removed)" in second.run_in(ordinal, "health").stdout for ordinal in second.pods), lambda: second.run_in(0, "health").stdout)
    second.scale(0)
    first.scale(0)
    first.update_manifests([unsharded])
    first.scale(3)
    first.wait_until_ready()
    expect("the store has one shard again", first, 0, SHARDS, "a active")
    expect("with the keys", first, 0, APPLE, "green")
    expect("and its nodes can still connect to each other", first, 0,
           "SELECT current_setting('paxoskv.shard_conninfo') LIKE 'user=paxoskv_link %'", "t")


def main() -> int:
    """The exit code"""
    one, two, directory, *docker = sys.argv[1:]
    (unsharded,), (sharded, added) = stateful_sets(one), stateful_sets(two)
    first = StatefulSet(docker, "paxoskv-shards", directory, [unsharded])
    second = first.beside([added])
    try:
        first.put_secret("own", {"password": checks.PASSWORD.encode(), "nodes": b"a secret of all nodes", "shards": LINK_PASSWORD.encode()})
        first.start_api()
        first.scale(3)
        first.wait_until_ready()
        first.sql(0, "SELECT paxos_put('apple', 'green')")
        grow(first, second, sharded)
        shrink(first, second, unsharded)
    except Failed as error:
        checks.test("the story runs to its end", False, error)
    finally:
        if checks.failed:
            print(*[line for line in logs(first, second).splitlines() if line.startswith("paxoskv:")][-25:], sep="\n")
        first.remove()
    return 1 if checks.failed else 0


if __name__ == "__main__":
    sys.exit(main())
