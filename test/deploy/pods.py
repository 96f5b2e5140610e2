"""A cluster made from the chart, in pods that come and go under load: started, updated, robbed of their volumes, scaled.

    pods.py MANIFESTS DIRECTORY DOCKER...     DOCKER: the words that run it

The manifests name a Secret `own`, and may name one with certificates, `tls`.

Writers note each write before they try it, and again when it was acknowledged.  At the end each acknowledged one is there, and
nothing that nobody wrote.  A line for each test, "ok - ..." or "not ok - ...".
"""

from __future__ import annotations

import subprocess
import sys
import time
from typing import Callable

from statefulset import Failed, StatefulSet, read_manifests, wait_for

# Keys are the writer's name and a number.  Each try is noted before and after; what failed is tried no more, so that its
# outcome stays open.
WRITER = r"""
number=0
while [ ! -e /tmp/stop ]; do
    number=$((number + 1))
    echo "$1/$number" >>/tmp/tried-$1
    if psql -XqAtw "$2" -c "SELECT paxos_put('load/$1/$number', 'value $1 $number')" >/dev/null 2>>/tmp/errors-$1; then
        echo "$(date +%s) $1/$number" >>/tmp/acknowledged-$1
    else
        sleep 0.1
    fi
done
"""

WRITERS = ("a", "b", "c")
PASSWORD = """it's "a" $(NAMESPACE) \\ password"""

failed = 0


def test(name: str, passed: bool, *shown: object) -> None:
    """A line, and what there was if it failed."""
    global failed
    print(("ok - " if passed else "not ok - ") + name, flush=True)
    if not passed:
        failed += 1
        for text in shown:
            print(f"    {text}", flush=True)


def eventually(name: str, condition: Callable[[], bool], *shown: Callable[[], object], seconds: float = 120) -> None:
    """Passed when the condition holds within that time."""
    try:
        wait_for(name, seconds, condition)
        test(name, True)
    except Failed as error:
        test(name, False, error, *(show() for show in shown))


class Load:
    """Clients that write all the time, in a container of their own."""

    def __init__(self, pods: StatefulSet) -> None:
        self.pods = pods
        self.container = f"{pods.project}-clients"
        pods.docker("run", "-d", "--label", pods.project, "--name", self.container, "--network", pods.project, "--user", "0:0",
                    "-e", f"PGPASSWORD={PASSWORD}", "-e", "PGCONNECT_TIMEOUT=3", "--entrypoint", "sleep",
                    pods.container["image"], "100000")

    def start(self) -> None:
        """Each begins at another pod, and goes on to the next where that one doesn't answer."""
        hosts = [f"{self.pods.name}-{ordinal}.{self.pods.service}.{self.pods.namespace}.svc" for ordinal in range(3)]
        for place, writer in enumerate(WRITERS):
            own = ",".join(hosts[place:] + hosts[:place])
            target = f"host={own} user=postgres dbname=postgres sslmode=require"
            self.pods.docker("exec", "-d", self.container, "sh", "-c", WRITER, "writer", writer, target)

    def lines(self, kind: str) -> list[str]:
        """What the writers have noted."""
        return self.pods.docker("exec", self.container, "sh", "-c", f"cat /tmp/{kind}-*").splitlines()

    def stop(self) -> None:
        """And wait until the last try has ended."""
        self.pods.docker("exec", self.container, "touch", "/tmp/stop")
        time.sleep(8)

    def longest_gap(self) -> int:
        """Seconds in which nobody's write was acknowledged"""
        times = sorted(int(line.split()[0]) for line in self.lines("acknowledged"))
        return max(later - earlier for earlier, later in zip(times, times[1:]))


def account(pods: StatefulSet, load: Load) -> None:
    """Nothing acknowledged is lost, nothing is there that nobody wrote, and all nodes have the same."""
    tried = set(load.lines("tried"))
    acknowledged = {line.split()[1] for line in load.lines("acknowledged")}
    there: dict[str, str] = {}
    pods.sql(1, "SELECT paxos_sync()")
    for line in pods.sql(1, "SELECT key || '=' || value FROM paxoskv.data "
                            "WHERE key ~>=~ 'load/' AND key ~<~ 'load0'").splitlines():
        key, _, value = line.partition("=")
        there[key.removeprefix("load/")] = value
    lost = [key for key in acknowledged if there.get(key) != "value " + key.replace("/", " ")]
    forged = [key for key in there if key not in tried]
    test(f"all {len(acknowledged)} acknowledged writes are there", len(acknowledged) > 100 and not lost, sorted(lost)[:10])
    test("and none that nobody wrote", not forged, sorted(forged)[:10])
    eventually("all nodes have the same rows", lambda: same_rows(pods), lambda: states(pods))


def states(pods: StatefulSet) -> list[str]:
    """Slot, hash and number of rows of each"""
    return [pods.sql(ordinal, "SELECT applied_slot, state_hash, row_count FROM paxos_status()") for ordinal in sorted(pods.pods)]


def same_rows(pods: StatefulSet) -> bool:
    """At the same slot"""
    return len(set(states(pods))) == 1


def voters(pods: StatefulSet, ordinal: int = 0) -> str:
    """As that node sees it"""
    return pods.sql(ordinal, "SELECT string_agg(node_id::text, ' ' ORDER BY node_id) FROM paxoskv.nodes WHERE voter")


def start_in_order(pods: StatefulSet) -> None:
    """One pod after the other."""
    pods.start_pod(0)
    eventually("a first pod alone lives", lambda: pods.probe(0, "startup"), lambda: pods.run_in(0, "health").stdout)
    test("and is not ready", not pods.is_ready(0))
    test("nor is it restarted for that", pods.probe(0, "liveness"))
    pods.start_pod(1)
    pods.start_pod(2)
    pods.wait_until_ready()
    test("three pods are a cluster", voters(pods) == "1 2 3", voters(pods))
    test("they speak TLS with each other", pods.sql(0, "SELECT bool_and(encrypted) FROM paxoskv.nodes WHERE NOT self") == "t")
    test("the secrets are not in the server's environment", PASSWORD not in pods.run_in(
        0, "sh", "-c", "tr '\\0' '\\n' </proc/1/environ; tr '\\0' '\\n' </proc/1/cmdline").stdout)
    eventually("a lost disk is to be replaced by itself", lambda: pods.sql(
        0, "SELECT count(*) FROM paxoskv.kv WHERE partition = 'paxoskv:cluster' AND key = 'replace_lost_after'") == "1")


def update(pods: StatefulSet) -> None:
    """Another setting, one pod after the other."""
    before = pods.sql(0, "SELECT string_agg(address, ' ') FROM paxoskv.nodes")
    pods.container["args"] += ["-c", "work_mem=5MB"]
    pods.update()
    test("an update reaches all pods", {pods.sql(ordinal, "SHOW work_mem") for ordinal in pods.pods} == {"5MB"})
    test("all have other addresses under the same names",
         pods.sql(0, "SELECT string_agg(address, ' ') FROM paxoskv.nodes") == before and pods.is_ready())


def stay_while_needed(pods: StatefulSet) -> None:
    """Of three one is away: another one that is to stop waits for it."""
    pods.pause(0)
    eventually("while a pod is away, another one is not spare",
               lambda: pods.run_in(2, "health", "spare").returncode == 1, lambda: pods.run_in(2, "health", "spare").stdout)
    begun = time.monotonic()
    hook = subprocess.Popen([*pods.docker_words, "exec", pods.container_name(2),
                             *pods.container["lifecycle"]["preStop"]["exec"]["command"]], stdout=subprocess.DEVNULL)
    time.sleep(6)
    test("so its hook waits", hook.poll() is None)
    pods.docker("unpause", pods.container_name(0))
    test("until the other one is back", hook.wait(120) == 0, f"{time.monotonic() - begun:.1f} s")
    pods.wait_until_ready()


def hand_over(pods: StatefulSet) -> None:
    """The leader is deleted."""
    leader = int(pods.sql(0, "SELECT leader_id FROM paxos_status()")) - 1
    other = (leader + 1) % 3
    elections = "SELECT elections FROM paxos_status()"
    seconds = pods.stop_pod(leader)
    now = pods.sql(other, "SELECT leader_id FROM paxos_status()")
    with open(f"{pods.directory}/{pods.name}-{leader}.log", encoding="utf-8") as log:
        said = log.read()
    test(f"a leader that is deleted hands over first ({seconds:.1f} s)", now not in ("", str(leader + 1)) and
         f"leads, as node {leader + 1} shuts down" in said, now, pods.sql(other, elections), said[-800:])
    pods.start_pod(leader)
    pods.wait_until_ready()


def lose_volumes(pods: StatefulSet) -> None:
    """Both, then one alone."""
    for name, volumes in (("a node that lost its volumes", ("data", "log")), ("one that lost its log's", ("log",)),
                          ("one that lost its data's", ("data",))):
        pods.stop_pod(1)
        pods.lose_claims(1, *volumes)
        pods.start_pod(1)
        eventually(f"{name} comes back by itself", lambda: pods.is_ready(1) and voters(pods) == "1 2 3",
                   lambda: pods.run_in(1, "health").stdout, lambda: pods.try_docker("logs", "--tail", "15", pods.container_name(1)),
                   seconds=180)


def without_api(pods: StatefulSet) -> None:
    """Five pods, and Kubernetes does not answer."""
    pods.docker("stop", "-t", "0", f"{pods.project}-api")
    done = pods.run_in(4, "members", "follow")
    test("a pod that can't know whether it goes for good waits", done.returncode == 1 and "could not get the replica count" in done.stdout,
         done.stdout, done.stderr)
    started = pods.sql(4, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
    test("... as long as it is told to, which its server does not notice", pods.run_in(4, "members", "spare", "2").returncode == 0 and
         pods.sql(4, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'") == started)
    test("the first three need not, and the nodes stay",
         pods.run_in(0, "members", "follow").returncode == 0 and voters(pods) == "1 2 3 4 5")
    pods.docker("start", f"{pods.project}-api")


def scale(pods: StatefulSet) -> None:
    """To five, to seven, and back at once.  The new pods ask for the cluster by the one name that all pods have."""
    join = next(variable for variable in pods.container["env"] if variable["name"] == "PAXOSKV_JOIN")
    join["value"] = f"{pods.service}.{pods.namespace}.svc:7432"
    pods.scale(5)
    eventually("new pods become members by themselves", lambda: voters(pods) == "1 2 3 4 5", lambda: pods.run_in(0, "members").stdout)
    test("nobody says it by hand then", "kubectl scale" in pods.run_in(0, "members", "3").stderr)
    pods.wait_until_ready()
    without_api(pods)
    for ordinal in (0, 1):
        pods.pause(ordinal)
    eventually("five go on without two", lambda: pods.is_ready(2, 3, 4))
    for ordinal in (0, 1):
        pods.docker("unpause", pods.container_name(ordinal))
    pods.scale(7)
    eventually("two more", lambda: voters(pods) == "1 2 3 4 5 6 7", lambda: pods.run_in(0, "members").stdout)
    pods.wait_until_ready()
    pods.sql(0, "SELECT paxos_transfer_leader(7)")
    pods.scale(3)
    test("a majority of the pods, the leader among them, leaves the cluster before it stops", voters(pods) == "1 2 3",
         pods.run_in(0, "members").stdout)
    for ordinal in range(3, 7):
        pods.lose_claims(ordinal, "data", "log")
    eventually("and the others go on", pods.is_ready, lambda: pods.run_in(0, "members").stdout)


def make_certificates(pods: StatefulSet, days: int) -> None:
    """As cert-manager does it: one for all pods, by a CA that stays."""
    path = f"{pods.directory}/ca"
    names = f"DNS:*.{pods.service}.{pods.namespace}.svc, DNS:{pods.service}.{pods.namespace}.svc"
    key = "-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes"
    subprocess.run(["sh", "-ec", f"""
        [ -e {path}.crt ] || openssl req -x509 {key} -days 100 -subj /CN=ca -keyout {path}.key -out {path}.crt
        openssl req {key} -subj /CN=kv -keyout {path}.tls.key -out {path}.csr
        echo 'subjectAltName = {names}' >{path}.names
        openssl x509 -req -in {path}.csr -CA {path}.crt -CAkey {path}.key -set_serial {days} -days {days} \\
            -extfile {path}.names -out {path}.tls.crt"""], check=True, capture_output=True)
    files = {"ca.crt": f"{path}.crt", "tls.crt": f"{path}.tls.crt", "tls.key": f"{path}.tls.key"}
    data = {}
    for name, file in files.items():
        with open(file, "rb") as opened:
            data[name] = opened.read()
    pods.put_secret("tls", data)


def change_secrets(pods: StatefulSet) -> None:
    """While the servers run: a renewed certificate, and another secret, in two steps."""
    days = "SELECT bool_and(certificate_ends_at > now() + interval '50 days') FROM paxoskv.nodes"
    make_certificates(pods, 60)
    secret = pods.secrets["own"]
    seen = "cat /run/postgresql/paxoskv.secret"
    for nodes in ("another secret\na secret of all nodes", "another secret"):
        pods.put_secret("own", {**secret, "nodes": nodes.encode()})
        eventually("the servers read a changed secret", lambda: all(
            pods.run_in(ordinal, "sh", "-c", seen).stdout.strip() == nodes for ordinal in pods.pods))
        time.sleep(5)
    eventually("and a renewed certificate", lambda: all(pods.sql(ordinal, days) == "t" for ordinal in pods.pods),
               lambda: pods.sql(0, "SELECT node_id, certificate_ends_at, trouble FROM paxoskv.nodes"))
    pods.wait_until_ready()


def outage(pods: StatefulSet) -> None:
    """All pods are gone, and come back."""
    pods.scale(0)
    pods.scale(3)
    pods.wait_until_ready()
    test("after an outage of all pods the cluster is there again", voters(pods) == "1 2 3")


def story(pods: StatefulSet) -> None:
    """What happens to a cluster in a year, in some minutes."""
    pods.put_secret("own", {"password": PASSWORD.encode(), "nodes": b"a secret of all nodes"})
    make_certificates(pods, 30)
    pods.start_api()
    start_in_order(pods)
    load = Load(pods)
    load.start()
    time.sleep(3)
    hand_over(pods)
    update(pods)
    test(f"somebody could always write, but for {load.longest_gap()} s", load.longest_gap() <= 10)
    stay_while_needed(pods)
    lose_volumes(pods)
    change_secrets(pods)
    scale(pods)
    outage(pods)
    load.stop()
    account(pods, load)


def main() -> int:
    """The exit code"""
    manifests, directory, *docker = sys.argv[1:]
    with open(manifests, encoding="utf-8") as file:
        pods = StatefulSet(docker, "paxoskv-pods", directory, read_manifests(file.read()))
    try:
        story(pods)
    except Failed as error:
        test("the story goes on", False, error)
    finally:
        if failed:
            for ordinal in sorted(pods.pods):
                said = pods.try_docker("logs", "--tail", "25", pods.container_name(ordinal))
                print(f"    --- pod {ordinal}\n{said.stdout}{said.stderr}")
        pods.remove()
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
