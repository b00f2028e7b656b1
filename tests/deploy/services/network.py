"""A Compose project's network: a namespace for each service, a bridge, host names and published ports."""

import os
import signal
import subprocess

from commands import run
from waiting import eventually

SUBNET = "10.0.0"


class Network:
    def __init__(self, directory, cleanup):
        assert not run("ip", "route"), "the tests need a network of their own: run tests/deploy/services/check"
        self.directory = directory
        self.cleanup = cleanup
        self.addresses = {}
        directory.mkdir()
        self.hosts_file = directory / "hosts"
        self.hosts_file.write_text("127.0.0.1 localhost\n")
        run("ip", "link", "set", "lo", "up")
        self.add_link("bridge0", "type", "bridge")
        run("ip", "address", "add", f"{SUBNET}.1/24", "dev", "bridge0")

    def add_link(self, name, *options):
        run("ip", "link", "add", name, "up", *options)
        self.cleanup.callback(run, "ip", "link", "delete", name)

    def inside(self, host):
        """The prefix that runs a command in the host's namespace."""
        return ["nsenter", f"--net={self.directory / host}"]

    def add_host(self, host):
        namespace = self.directory / host
        namespace.touch()
        run("unshare", f"--net={namespace}", "ip", "link", "set", "lo", "up")
        self.cleanup.callback(run, "umount", namespace)

    def connect(self, host):
        number = len(self.addresses) + 2
        address = f"{SUBNET}.{number}"
        peer = ["peer", "name", "eth0", "netns", self.directory / host]
        self.add_link(f"veth{number}", "master", "bridge0", "type", "veth", *peer)
        run(*self.inside(host), "ip", "address", "add", f"{address}/24", "dev", "eth0")
        run(*self.inside(host), "ip", "link", "set", "eth0", "up")
        self.addresses[host] = address
        with self.hosts_file.open("a") as hosts:
            hosts.write(f"{address} {host}\n")

    def publish(self, host, port):
        """Forwards a port, as Docker's proxy does. Returns when it listens."""
        assert port["protocol"] == "tcp", f"{host} publishes {port}, but a node speaks only TCP"
        host_ip = port.get("host_ip")
        assert host_ip == "127.0.0.1", f"{host} publishes {port}, but the manual promises loopback only"
        address = f"{host_ip}:{port['published']}"
        listen = f"TCP4-LISTEN:{port['published']},bind={host_ip},reuseaddr,fork"
        target = f"TCP4:{self.addresses[host]}:{port['target']}"
        assert not is_listening(address), f"{address} is published twice"
        proxy = self.cleanup.enter_context(subprocess.Popen(["socat", listen, target], start_new_session=True))
        self.cleanup.callback(os.killpg, proxy.pid, signal.SIGKILL)
        eventually(f"{address} is published", lambda: is_listening(address))


def is_listening(address):
    return address in run("ss", "--listening", "--tcp", "--numeric").split()
