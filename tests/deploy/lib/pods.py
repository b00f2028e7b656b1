"""Runs the pods of the Kubernetes manifests as containers of Docker, reading them as a kubelet would, and checks them.

Called by tests/deploy/kubernetes: pods.py DIRECTORY IMAGE NAME CERTS.
All that it makes has NAME in its name, and is removed.
"""

import base64
import json
import pathlib
import re
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request

import yaml

NAMESPACE = "default"
PATIENCE_S = 60


def say(text):
    print(f"kubernetes-test: {text}", flush=True)


def passed(text):
    say(f"  ok: {text}")


def fail(text):
    sys.exit(f"kubernetes-test: FAILED: {text}")


def docker(*args, check=True):
    done = subprocess.run(["docker", *args], capture_output=True, text=True)
    if check and done.returncode != 0:
        fail(f"docker {' '.join(args)}: {done.stderr}")
    return done


def wait_until(what, condition):
    deadline = time.monotonic() + PATIENCE_S
    while not condition():
        if time.monotonic() > deadline:
            fail(f"not within {PATIENCE_S} s: {what}")
        time.sleep(0.2)


class Manifests:
    """The parsed manifests, indexed by kind and name."""

    def __init__(self, directory):
        documents = [d for f in sorted(pathlib.Path(directory).glob("*.yaml")) for d in yaml.safe_load_all(f.read_text())]
        self.by_kind = {}
        for document in documents:
            self.by_kind.setdefault(document["kind"], {})[document["metadata"]["name"]] = document
        (self.stateful_set,) = self.by_kind["StatefulSet"].values()
        self.spec = self.stateful_set["spec"]
        self.pod_spec = self.spec["template"]["spec"]
        (self.container,) = self.pod_spec["containers"]

    def check_references(self):
        """Checks that the manifests are consistent with each other, which a schema cannot do."""
        labels = self.spec["template"]["metadata"]["labels"]
        services = self.by_kind["Service"]
        ports = {port["name"]: port["containerPort"] for port in self.container["ports"]}
        selectors = [self.spec["selector"]["matchLabels"]]
        selectors += [service["spec"]["selector"] for service in services.values()]
        selectors += [b["spec"]["selector"]["matchLabels"] for b in self.by_kind["PodDisruptionBudget"].values()]
        selectors += [p["spec"]["podSelector"]["matchLabels"] for p in self.by_kind["NetworkPolicy"].values()]
        if any(selector != labels for selector in selectors):
            fail(f"not every selector means the pods: {selectors}")
        headless = services[self.spec["serviceName"]]["spec"]
        if headless["clusterIP"] != "None" or not headless["publishNotReadyAddresses"]:
            fail("the service of the pods' names does not give each of them a name from the start")
        for service in services.values():
            for port in service["spec"]["ports"]:
                if ports[port["targetPort"]] != port["port"]:
                    fail(f"a port of a service is another one in the pods: {port}")
        (budget,) = self.by_kind["PodDisruptionBudget"].values()
        if budget["spec"]["maxUnavailable"] != 1:
            fail("more than one node may be away at a time")
        claims = {claim["metadata"]["name"] for claim in self.spec["volumeClaimTemplates"]}
        volumes = {volume["name"] for volume in self.pod_spec["volumes"]}
        mounts = {mount["name"] for mount in self.container["volumeMounts"]}
        if mounts != claims | volumes:
            fail(f"mounted is {mounts}, but there are {claims | volumes}")
        passed("selectors, ports, names and volumes belong together")


class Cluster:
    """The pods, as containers."""

    def __init__(self, manifests, image, name, work, certs):
        self.certs = certs
        self.manifests, self.image, self.name, self.work = manifests, image, name, work
        self.set_name = manifests.stateful_set["metadata"]["name"]
        (config,) = manifests.by_kind["ConfigMap"].values()
        self.files = dict(config["data"])
        docker("network", "create", name)

    def pod(self, ordinal):
        return f"{self.set_name}-{ordinal}"

    def container(self, ordinal):
        return f"{self.name}-{ordinal}"

    def environment(self, ordinal):
        fields = {"metadata.name": self.pod(ordinal), "metadata.namespace": NAMESPACE}
        values = {}
        for entry in self.manifests.container["env"]:
            if "value" in entry:
                text = re.sub(r"\$\((\w+)\)", lambda found: values[found.group(1)], entry["value"])
            else:
                text = fields[entry["valueFrom"]["fieldRef"]["fieldPath"]]
            values[entry["name"]] = text
        return values

    def make_volume(self, ordinal):
        """A fresh file system, as a storage class provisions it: owned by root and the pod's group."""
        group = self.manifests.pod_spec["securityContext"]["fsGroup"]
        docker("volume", "create", self.container(ordinal))
        docker(
            "run", "--rm", "--user", "0:0", "--entrypoint", "/bin/sh", "--volume", f"{self.container(ordinal)}:/mnt",
            self.image, "-c", f"mkdir /mnt/lost+found && chmod 700 /mnt/lost+found && chown 0:{group} /mnt && chmod 2775 /mnt",
        )  # fmt: skip

    def project(self, ordinal, name):
        """Writes the files of a ConfigMap or Secret volume into a directory, and returns that."""
        (volume,) = (volume for volume in self.manifests.pod_spec["volumes"] if volume["name"] == name)
        files = self.files
        if "secret" in volume:
            data = self.manifests.by_kind["Secret"][volume["secret"]["secretName"]]["data"]
            files = {file: base64.b64decode(text).decode() for file, text in data.items()}
        directory = self.work / f"{self.pod(ordinal)}-{name}"
        directory.mkdir(exist_ok=True)
        for file, text in files.items():
            (directory / file).write_text(text)
        return directory

    def start(self, ordinal, is_ready_soon=True):
        """Starts a pod. The client Service routes only to ready pods, so that a joining pod does not reach itself."""
        spec, container = self.manifests.pod_spec, self.manifests.container
        own, service = container["securityContext"], self.manifests.spec["serviceName"]
        args = ["run", "--detach", "--name", self.container(ordinal), "--network", self.name]
        aliases = [f"{self.pod(ordinal)}.{service}", f"{self.pod(ordinal)}.{service}.{NAMESPACE}"]
        for alias in aliases + (["holdfast"] if is_ready_soon else []):
            args += ["--network-alias", alias]
        user = spec["securityContext"]
        args += ["--user", f"{user['runAsUser']}:{user['runAsGroup']}", "--group-add", str(user["fsGroup"])]
        args += ["--read-only"] if own["readOnlyRootFilesystem"] else []
        args += [flag for capability in own["capabilities"]["drop"] for flag in ("--cap-drop", capability)]
        args += ["--security-opt", "no-new-privileges"] if not own["allowPrivilegeEscalation"] else []
        for variable, value in self.environment(ordinal).items():
            args += ["--env", f"{variable}={value}"]
        claims = {claim["metadata"]["name"] for claim in self.manifests.spec["volumeClaimTemplates"]}
        for mount in container["volumeMounts"]:
            source = self.container(ordinal) if mount["name"] in claims else self.project(ordinal, mount["name"])
            args += ["--volume", f"{source}:{mount['mountPath']}{':ro' if mount.get('readOnly') else ''}"]
        docker(*args, self.image, *container["args"])

    def stop(self, ordinal):
        grace = self.manifests.pod_spec["terminationGracePeriodSeconds"]
        docker("stop", "--time", str(grace), self.container(ordinal))
        status = docker("inspect", "--format", "{{.State.ExitCode}}", self.container(ordinal)).stdout.strip()
        if status != "0":
            fail(f"{self.pod(ordinal)} ended with {status}")
        docker("rm", self.container(ordinal))

    def probe(self, ordinal, kind):
        """Runs a probe as the manifest defines it, and returns whether it succeeds."""
        get = self.manifests.container[kind]["httpGet"]
        ports = {port["name"]: port["containerPort"] for port in self.manifests.container["ports"]}
        shown = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"
        address = docker("inspect", "--format", shown, self.container(ordinal), check=False).stdout.strip()
        if not address:
            return False
        # Like the kubelet, neither verify the server's certificate nor present a client certificate.
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
        try:
            url = f"{get.get('scheme', 'HTTP').lower()}://{address}:{ports[get['port']]}{get['path']}"
            return urllib.request.urlopen(url, timeout=2, context=tls).status == 200
        except (urllib.error.URLError, OSError):
            return False

    def wait_until_ready(self, *ordinals):
        for ordinal in ordinals:
            wait_until(f"{self.pod(ordinal)} is ready", lambda o=ordinal: self.probe(o, "readinessProbe"))

    def holdfast(self, ordinal, *args, caller="client"):
        """Calls a pod by its advertised name, from another container."""
        done = docker(
            "run", "--rm", "--network", self.name, "--user", "0:0", "--volume", f"{self.certs}/{caller}:/certs:ro",
            self.image, *args, "--json", "--certs", "/certs",
            "--endpoints", self.environment(ordinal)["HOLDFAST_ADVERTISE"],
        )  # fmt: skip
        return json.loads(done.stdout)

    def fence_at(self, ordinal):
        return self.holdfast(ordinal, "get", "db")["holders"][0]["fence"]

    def members(self, ordinal):
        status = docker("exec", self.container(ordinal), "holdfast", "cluster", "status", "--json").stdout
        return {member["id"]: member for member in json.loads(status)["members"]}

    def remove(self):
        for kind, every, force in [("container", ["--all"], ["--force"]), ("volume", [], ["--force"]), ("network", [], [])]:
            listed = docker(kind, "ls", *every, "--quiet", "--filter", f"name={self.name}", check=False).stdout.split()
            if listed:
                docker(kind, "rm", *force, *listed, check=False)

    def show_logs(self):
        listed = docker("ps", "--all", "--quiet", "--filter", f"name={self.name}", check=False).stdout.split()
        for container in listed:
            print(docker("logs", "--tail", "15", container, check=False).stderr, file=sys.stderr)


def first_start(cluster):
    replicas = range(cluster.manifests.spec["replicas"])
    for ordinal in replicas:
        cluster.make_volume(ordinal)
    cluster.start(0)
    wait_until("the first pod is alive", lambda: cluster.probe(0, "livenessProbe") and cluster.probe(0, "startupProbe"))
    if cluster.probe(0, "readinessProbe"):
        fail("one pod of three is ready")
    for ordinal in replicas[1:]:
        cluster.start(ordinal)
    cluster.wait_until_ready(*replicas)
    passed("alone a pod is alive and not ready; together all of them become ready")
    members = cluster.members(0)
    for ordinal in replicas:
        environment = cluster.environment(ordinal)
        member = members[ordinal + 1]
        told = (member["client_url"], member["peer_addr"])
        if told != (environment["HOLDFAST_ADVERTISE"], environment["HOLDFAST_PEER_ADVERTISE"]):
            fail(f"{cluster.pod(ordinal)} is known as {told}")
    passed("each is a member, known by its own names")


def one_after_the_other(cluster, fence):
    """Replaces the pods as the controller does: in reverse order, waiting for each to be ready."""
    for ordinal in reversed(range(cluster.manifests.spec["replicas"])):
        cluster.stop(ordinal)
        cluster.start(ordinal)
        cluster.wait_until_ready(ordinal)
        if cluster.fence_at(ordinal) != fence:
            fail("the lock was lost")
    passed("all pods are replaced one after the other, each ends well, and the lock is held")


def a_volume_is_lost(cluster, fence):
    """Follows docs/operate/kubernetes.md."""
    docker("rm", "--force", cluster.container(1))
    docker("volume", "rm", cluster.container(1))
    cluster.holdfast(0, "cluster", "remove", "2", caller="operator")
    cluster.files[f"{cluster.pod(1)}.toml"] = 'node_id = 4\njoin = "https://holdfast:7101"\n'
    cluster.make_volume(1)
    cluster.start(1, is_ready_soon=False)
    cluster.wait_until_ready(1)
    wait_until("the new node has its vote", lambda: cluster.members(0).get(4, {}).get("voter"))
    if cluster.fence_at(1) != fence or 2 in cluster.members(0):
        fail("the new node does not stand where the lost one stood")
    passed("a pod whose volume was lost comes back as a new node")


def it_grows(cluster, fence):
    """Follows docs/operate/kubernetes.md."""
    ordinal = cluster.manifests.spec["replicas"]
    cluster.files[f"{cluster.pod(ordinal)}.toml"] = 'node_id = 5\njoin = "https://holdfast:7101"\n'
    cluster.make_volume(ordinal)
    cluster.start(ordinal, is_ready_soon=False)
    cluster.wait_until_ready(ordinal)
    wait_until("it has its vote", lambda: cluster.members(0).get(5, {}).get("voter"))
    if cluster.fence_at(ordinal) != fence:
        fail("the lock was lost")
    passed("a further pod joins")


def main():
    directory, image, name, certs = sys.argv[1:]
    manifests = Manifests(directory)
    manifests.check_references()
    with tempfile.TemporaryDirectory() as work:
        pathlib.Path(work).chmod(0o755)
        cluster = Cluster(manifests, image, name, pathlib.Path(work), certs)
        try:
            first_start(cluster)
            fence = cluster.holdfast(2, "acquire", "db", "--ttl", "1h", "--owner", "kubernetes-test")["fence"]
            one_after_the_other(cluster, fence)
            a_volume_is_lost(cluster, fence)
            it_grows(cluster, fence)
        except BaseException:
            cluster.show_logs()
            raise
        finally:
            cluster.remove()


main()
