"""Plays Kubernetes' part for one StatefulSet, on a Docker engine.

It takes the manifests as they are: environment, arguments, probes, hooks, security context, volumes and claims.  Pods start
all at once (podManagementPolicy: Parallel), each under a new address, and are updated one by one from the last to the first,
as the controller does it.  A claim outlives its pod.
"""

from __future__ import annotations

import base64
import copy
import ipaddress
import json
import os
import re
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable

import yaml  # type: ignore

Document = dict[str, Any]

API_HOST = "kubernetes.default.svc"


class Failed(Exception):
    """What was waited for did not come."""


def wait_for(what: str, seconds: float, condition: Callable[[], bool]) -> None:
    """Returns when the condition holds."""
    until = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > until:
            raise Failed(f"{what}: not within {seconds:.0f} s")
        time.sleep(0.5)


def read_manifests(text: str) -> list[Document]:
    """The documents of a rendered chart."""
    return [document for document in yaml.safe_load_all(text) if document]


class StatefulSet:
    """The pods, claims and addresses of one StatefulSet, in a namespace called `test`."""

    namespace = "test"

    def __init__(self, docker: list[str], project: str, directory: str, manifests: list[Document]) -> None:
        self.docker_words = docker
        self.project = project
        self.directory = directory
        self.update_manifests(manifests)
        self.secrets: dict[str, dict[str, bytes]] = {}
        self.pods: set[int] = set()
        # The engine knows a subnet that is free, and lets addresses be chosen only in one that it was given.
        self.docker("network", "create", project)
        subnet = self.docker("network", "inspect", "--format", "{{(index .IPAM.Config 0).Subnet}}", project).strip()
        self.docker("network", "rm", project)
        self.docker("network", "create", "--subnet", subnet, project)
        self.addresses = iter(list(ipaddress.ip_network(subnet).hosts())[20:250])

    def update_manifests(self, manifests: list[Document]) -> None:
        """What pods are made from, from now on."""
        by_kind = {document["kind"]: document for document in manifests}
        self.set = by_kind["StatefulSet"]
        self.name: str = self.set["metadata"]["name"]
        self.service: str = self.set["spec"]["serviceName"]
        self.template = self.set["spec"]["template"]["spec"]
        self.container = self.template["containers"][0]
        self.secrets_in_chart = [document for document in manifests if document["kind"] == "Secret"]

    def beside(self, manifests: list[Document]) -> StatefulSet:
        """Another StatefulSet with the same network, Secrets and API."""
        other = copy.copy(self)
        other.pods = set()
        other.update_manifests(manifests)
        return other

    # ---------------------------------------------------------------- Docker

    def docker(self, *arguments: str, seconds: float = 300, given: str | None = None) -> str:
        """Its output; an error ends the test."""
        done = self.try_docker(*arguments, seconds=seconds, given=given)
        if done.returncode != 0:
            raise Failed(f"docker {' '.join(arguments[:4])}: {done.stderr.strip() or done.stdout.strip()}")
        return done.stdout

    def try_docker(self, *arguments: str, seconds: float = 300,
                   given: str | None = None) -> subprocess.CompletedProcess[str]:
        """Whatever comes of it."""
        try:
            return subprocess.run([*self.docker_words, *arguments], capture_output=True, text=True, timeout=seconds,
                                  input=given, check=False)
        except subprocess.TimeoutExpired:
            return subprocess.CompletedProcess(arguments, 124, "", f"not within {seconds:.0f} s")

    def container_name(self, ordinal: int) -> str:
        """The pod's, as Docker knows it."""
        return f"{self.project}-{self.name}-{ordinal}"

    def run_in(self, ordinal: int, *command: str, seconds: float = 60) -> subprocess.CompletedProcess[str]:
        """kubectl exec"""
        return self.try_docker("exec", self.container_name(ordinal), *command, seconds=seconds)

    def sql(self, ordinal: int, query: str, seconds: float = 60) -> str:
        """What the node answers, or what is wrong."""
        done = self.run_in(ordinal, "psql", "-XqAt", "-v", "ON_ERROR_STOP=1", "-U", self.environment(ordinal)["POSTGRES_USER"],
                           "-d", self.environment(ordinal)["POSTGRES_DB"], "-c", query, seconds=seconds)
        return done.stdout.strip() if done.returncode == 0 else done.stderr.strip()

    # ---------------------------------------------------------------- volumes

    def put_secret(self, name: str, data: dict[str, bytes]) -> None:
        """Makes or changes a Secret.  Kubernetes changes what is mounted, too."""
        self.secrets[name] = data
        path = os.path.join(self.directory, "secrets", name)
        os.makedirs(path, exist_ok=True)
        for key, value in data.items():
            new = os.path.join(path, f".{key}")
            with open(new, "wb") as file:
                file.write(value)
            os.chmod(new, 0o440)
            os.chown(new, 0, self.template["securityContext"]["fsGroup"])
            os.replace(new, os.path.join(path, key))

    def apply_secrets(self) -> None:
        """Those of the chart itself."""
        for document in self.secrets_in_chart:
            self.put_secret(document["metadata"]["name"],
                            {key: base64.b64decode(value) for key, value in document["data"].items()})

    def claim(self, volume: str, ordinal: int) -> str:
        """Its name."""
        return f"{self.project}-{volume}-{self.name}-{ordinal}"

    def ensure_claim(self, volume: str, ordinal: int) -> None:
        """A new one is a file system of its own: it has lost+found, and belongs to root and the pod's group."""
        name = self.claim(volume, ordinal)
        if self.try_docker("volume", "inspect", name).returncode == 0:
            return
        self.docker("volume", "create", "--label", self.project, name)
        group = self.template["securityContext"]["fsGroup"]
        self.docker("run", "--rm", "--user", "0:0", "-v", f"{name}:/claim", "--entrypoint", "sh", self.container["image"], "-c",
                    f"mkdir -m 700 /claim/lost+found && chown 0:{group} /claim && chmod 2775 /claim")

    def lose_claims(self, ordinal: int, *volumes: str) -> None:
        """kubectl delete pvc, of a pod that is gone"""
        for volume in volumes:
            self.docker("volume", "rm", self.claim(volume, ordinal))

    def mounts(self, ordinal: int) -> list[str]:
        """Docker's arguments for the pod's volumes."""
        arguments: list[str] = []
        claims = [claim["metadata"]["name"] for claim in self.set["spec"]["volumeClaimTemplates"]]
        volumes = {volume["name"]: volume for volume in self.template["volumes"]}
        group = self.template["securityContext"]["fsGroup"]
        for mount in self.container["volumeMounts"]:
            name, path = mount["name"], mount["mountPath"]
            if name in claims:
                self.ensure_claim(name, ordinal)
                arguments += ["-v", f"{self.claim(name, ordinal)}:{path}"]
            elif "emptyDir" in volumes[name]:
                arguments += ["--tmpfs", f"{path}:exec,mode=2777,gid={group}"]
            else:
                secret = volumes[name]["secret"]["secretName"]
                if secret not in self.secrets:
                    raise Failed(f"there is no Secret {secret}")
                arguments += ["-v", f"{os.path.join(self.directory, 'secrets', secret)}:{path}:ro"]
        return arguments

    # ---------------------------------------------------------------- the API

    def start_api(self) -> None:
        """A server that answers the one question of the pods from a file, and the service account that knows it."""
        account = os.path.join(self.directory, "account")
        os.makedirs(account)
        subprocess.run(["sh", "-ec", f"""
            openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=api -keyout ../api.key -out ca.crt \\
                -addext subjectAltName=DNS:{API_HOST}
            echo {self.namespace} >namespace; echo token >token; chmod 755 .; chmod 644 *"""], cwd=account, check=True, capture_output=True)
        self.set_replicas(self.set["spec"]["replicas"])
        self.docker("run", "-d", "--label", self.project, "--name", f"{self.project}-api", "--network", self.project,
                    "--network-alias", API_HOST, "--user", "0:0", "-v", f"{self.directory}:/test:ro", "-w", "/test/api",
                    "--entrypoint", "openssl", self.container["image"], "s_server", "-quiet", "-HTTP", "-accept", "443",
                    "-cert", "/test/account/ca.crt", "-key", "/test/api.key")

    def set_replicas(self, replicas: int) -> None:
        """What the API says from now on."""
        path = os.path.join(self.directory, "api/apis/apps/v1/namespaces", self.namespace, "statefulsets", self.name)
        body = json.dumps({"kind": "Scale", "spec": {"replicas": replicas} if replicas else {}, "status": {"replicas": len(self.pods)}})
        os.makedirs(path, exist_ok=True)
        with open(f"{path}/new", "w", encoding="utf-8") as file:
            file.write(f"HTTP/1.0 200 OK\r\nContent-Length: {len(body)}\r\n\r\n{body}")
        os.replace(f"{path}/new", f"{path}/scale")

    # ---------------------------------------------------------------- pods

    def environment(self, ordinal: int) -> dict[str, str]:
        """The container's variables, with $(NAME) replaced and $$ read as $."""
        values: dict[str, str] = {}
        fields = {"metadata.namespace": self.namespace, "metadata.name": f"{self.name}-{ordinal}"}

        def replaced(match: re.Match[str]) -> str:
            return "$" if match.group(0) == "$$" else values.get(match.group(1), match.group(0))

        for variable in self.container["env"]:
            if "valueFrom" in variable:
                values[variable["name"]] = fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
            else:
                values[variable["name"]] = re.sub(r"\$\$|\$\(([A-Za-z_][A-Za-z0-9_]*)\)", replaced, variable["value"])
        return values

    def start_pod(self, ordinal: int) -> None:
        """Under an address that no pod has had."""
        security = self.container["securityContext"]
        context = self.template["securityContext"]
        domain = f"{self.service}.{self.namespace}.svc"
        arguments = ["run", "-d", "--label", self.project, "--restart", "always", "--name", self.container_name(ordinal),
                     "--hostname", f"{self.name}-{ordinal}", "--network", self.project, "--ip", str(next(self.addresses)),
                     "--network-alias", f"{self.name}-{ordinal}.{domain}", "--network-alias", domain,
                     "--user", f"{context['runAsUser']}:{context['runAsGroup']}", "--group-add", str(context["fsGroup"])]
        if security["readOnlyRootFilesystem"]:
            arguments.append("--read-only")
        if not security["allowPrivilegeEscalation"]:
            arguments += ["--security-opt", "no-new-privileges"]
        if self.template["automountServiceAccountToken"]:
            arguments += ["-v", f"{self.directory}/account:/var/run/secrets/kubernetes.io/serviceaccount:ro",
                          "-e", f"KUBERNETES_SERVICE_HOST={API_HOST}"]
        for capability in security["capabilities"]["drop"]:
            arguments += ["--cap-drop", capability]
        for name, value in self.environment(ordinal).items():
            arguments += ["-e", f"{name}={value}"]
        words = [word.replace("$$", "$") for word in self.container["args"]]
        self.docker(*arguments, *self.mounts(ordinal), self.container["image"], *words)
        self.pods.add(ordinal)

    def probe(self, ordinal: int, kind: str) -> bool:
        """kind: startup, readiness or liveness"""
        probe = self.container[f"{kind}Probe"]
        return self.run_in(ordinal, *probe["exec"]["command"], seconds=probe["timeoutSeconds"]).returncode == 0

    def is_ready(self, *ordinals: int) -> bool:
        """All of them."""
        return all(self.probe(ordinal, "readiness") for ordinal in ordinals or sorted(self.pods))

    def wait_until_ready(self, *ordinals: int, seconds: float = 180) -> None:
        """All of them, or all that there are."""
        try:
            wait_for("all pods are ready", seconds, lambda: self.is_ready(*ordinals))
        except Failed as failed:
            said = [f"{ordinal}: {self.run_in(ordinal, 'health').stdout.strip()}" for ordinal in sorted(self.pods)]
            raise Failed(f"{failed}; {'; '.join(said)}") from failed

    def pause(self, ordinal: int) -> None:
        """The engine gives up while a process waits for a slow disk, so it is asked again."""
        wait_for("the pod stands still", 60, lambda: self.try_docker("pause", self.container_name(ordinal)).returncode == 0)

    def stop_pod(self, ordinal: int) -> float:
        """kubectl delete pod: the hook, the image's stop signal, and at last a kill.  Returns how many seconds it took."""
        begun = time.monotonic()
        grace = self.template["terminationGracePeriodSeconds"]
        self.run_in(ordinal, *self.container["lifecycle"]["preStop"]["exec"]["command"], seconds=grace)
        left = max(2, grace - int(time.monotonic() - begun))
        self.docker("stop", "-t", str(left), self.container_name(ordinal), seconds=grace + 60)
        with open(os.path.join(self.directory, f"{self.name}-{ordinal}.log"), "a", encoding="utf-8") as log:
            said = self.try_docker("logs", self.container_name(ordinal))
            log.write(said.stdout + said.stderr)
        self.docker("rm", "-f", self.container_name(ordinal))
        self.pods.discard(ordinal)
        return time.monotonic() - begun

    def replace_pod(self, ordinal: int) -> float:
        """Deleted, and made anew by the controller."""
        seconds = self.stop_pod(ordinal)
        self.start_pod(ordinal)
        return seconds

    def scale(self, replicas: int) -> None:
        """kubectl scale: those that go, go together."""
        self.set_replicas(replicas)
        with ThreadPoolExecutor(max_workers=9) as pool:
            list(pool.map(self.stop_pod, [ordinal for ordinal in self.pods if ordinal >= replicas]))
        for ordinal in range(replicas):
            if ordinal not in self.pods:
                self.start_pod(ordinal)

    def update(self) -> None:
        """kubectl rollout: from the last to the first, each when the one before has been ready for a while."""
        for ordinal in sorted(self.pods, reverse=True):
            self.replace_pod(ordinal)
            self.wait_until_ready(ordinal)
            time.sleep(self.set["spec"].get("minReadySeconds", 0))

    def remove(self) -> None:
        """All that there is of it."""
        containers = self.try_docker("ps", "-aq", "--filter", f"label={self.project}").stdout.split()
        if containers:
            self.try_docker("rm", "-fv", *containers)
        volumes = self.try_docker("volume", "ls", "-q", "--filter", f"label={self.project}").stdout.split()
        if volumes:
            self.try_docker("volume", "rm", *volumes)
        self.try_docker("network", "rm", self.project)
