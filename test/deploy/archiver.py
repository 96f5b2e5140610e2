"""The chart's restore drill: write, archive, lose all nodes' volumes, restore into the new cluster, and read back.

    archiver.py MANIFESTS DIRECTORY DOCKER...     as for pods.py; the manifests need archive.enabled
"""

from __future__ import annotations

import sys

import pods as checks
from statefulset import Document, Failed, StatefulSet, read_manifests


def pod_arguments(pods: StatefulSet, pod: Document) -> list[str]:
    """Docker's arguments for the archiver's pod, up to and including the image."""
    container, context = pod["containers"][0], pod["securityContext"]
    pods.ensure_claim("archive", 0)
    arguments = ["--label", pods.project, "--network", pods.project, "--dns-search", f"{pods.namespace}.svc", "--dns-option", "ndots:5",
                 "--user", f"{context['runAsUser']}:{context['runAsGroup']}", "--read-only", "--cap-drop", "ALL",
                 "-v", f"{pods.claim('archive', 0)}:{container['volumeMounts'][0]['mountPath']}"]
    for variable in container["env"]:
        if "valueFrom" in variable:
            source = variable["valueFrom"]["secretKeyRef"]
            value = pods.secrets[source["name"]][source["key"]].decode()
        else:
            value = variable["value"]
        arguments += ["-e", f"{variable['name']}={value}"]
    return [*arguments, container["image"]]


def write_and_archive(pods: StatefulSet, value: str) -> None:
    """Returns when the archiver has reported the write."""
    revision = pods.sql(0, f"SELECT paxos_put('drill', '{value}')")
    checks.eventually(f"a write {value} is archived",
                      lambda: pods.sql(0, f"SELECT revision >= {revision} FROM paxoskv.archives") == "t")


def drill(pods: StatefulSet, pod: Document) -> None:
    """The archiver starts before the nodes, and keeps running throughout, as Kubernetes would have it."""
    pods.put_secret("own", {"password": checks.PASSWORD.encode(), "nodes": b"a secret of all nodes"})
    pods.start_api()
    arguments, command = pod_arguments(pods, pod), pod["containers"][0]["args"]
    pods.docker("run", "-d", "--restart", "always", "--name", f"{pods.project}-archiver", *arguments, *command)
    pods.scale(3)
    pods.wait_until_ready()
    checks.eventually("the archiver takes a base backup",
                      lambda: pods.sql(0, "SELECT count(last_backup_at) FROM paxoskv.archives") == "1")
    write_and_archive(pods, "after the base backup")
    pods.docker("rm", "-f", *map(pods.container_name, range(3)))
    pods.pods.clear()
    for ordinal in range(3):
        pods.lose_claims(ordinal, "data", "log")
    pods.scale(3)
    pods.wait_until_ready()
    checks.test("the new cluster is empty", pods.sql(2, "SELECT paxos_get('drill') IS NULL") == "t")
    pods.docker("run", "--rm", *arguments, "paxosctl", "restore", command[2])
    checks.eventually("and has that write after a restore", lambda: pods.sql(2, "SELECT paxos_get('drill')") == "after the base backup")
    write_and_archive(pods, "after the restore")


def main() -> int:
    """The exit code"""
    path, directory, *docker = sys.argv[1:]
    with open(path, encoding="utf-8") as file:
        manifests = read_manifests(file.read())
    deployment = next(document for document in manifests if document["kind"] == "Deployment")
    pods = StatefulSet(docker, "paxoskv-drill", directory, manifests)
    try:
        drill(pods, deployment["spec"]["template"]["spec"])
    except Failed as error:
        checks.test("the drill runs to its end", False, error)
    finally:
        if checks.failed:
            print(pods.try_docker("logs", "--tail", "25", f"{pods.project}-archiver").stderr)
        pods.remove()
    return 1 if checks.failed else 0


if __name__ == "__main__":
    sys.exit(main())
