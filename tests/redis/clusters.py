"""Three machines, each with a server and a Sentinel, and the faults that can happen to one of them."""

import shutil
import signal

from paths import HERE
from servers import MASTER, HoldfastCluster, RedisWithReplica, Servers, eventually, find_redis, free_addresses


class Machines(Servers):
    """Each machine is identified by the address of its Redis port."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.processes = {}

    def addresses(self, route, first):
        """Returns the addresses that a client uses for `route`. A list starts with the machine `first`."""
        index = self.ports.index(first)
        match route:
            case "node":
                return [first]
            case "list":
                return self.ports[index:] + self.ports[:index]
            case "sentinels":
                return self.sentinels[index:] + self.sentinels[:index]
            case "haproxy":
                return [self.balancer]

    def signal(self, machine, number):
        for process in self.processes[machine]:
            process.send_signal(number)

    def kill(self, machine):
        self.signal(machine, signal.SIGKILL)

    def freeze(self, machine):
        self.signal(machine, signal.SIGSTOP)


class Holdfast(Machines, HoldfastCluster):
    def __init__(self, program, *flags):
        super().__init__(program, *flags)
        self.balancer, *self.members = free_addresses(4)

    def start(self):
        super().start()
        self.start_balancer()
        eventually("HAProxy", lambda: self.balancer.ask("PING"))

    def start_node(self, machine):
        super().start_node(machine)
        index = self.ports.index(machine)
        # Peers reach the node through a relay, so that a test can cut them off without affecting clients.
        lines = f"listen relay\n bind {self.members[index]}\n retries 0\n server node {self.peers[index]}\n"
        self.processes[machine] = [self.nodes[machine], self.haproxy(f"relay-{index + 1}", lines)]

    def start_balancer(self, server_options=""):
        """Runs HAProxy with the manual's lines, and with more options at the end of `default-server`."""
        page = (HERE / "../../docs/operate/load-balancer.md").read_text()
        lines = page[page.index("listen holdfast-redis") :].split("```")[0]
        lines = lines.replace("bind :6379", f"bind {self.balancer}")
        lines = lines.replace("shutdown-sessions", f"shutdown-sessions {server_options}")
        for number, (port, http) in enumerate(zip(self.ports, self.http, strict=True), 1):
            lines = lines.replace(f"10.0.0.{number}:6379", f"{port} port {http.port}")
        assert " 10.0.0." not in lines
        self.haproxy("balancer", lines)

    def haproxy(self, name, lines):
        (self.directory / f"{name}.cfg").write_text(f"global\n maxconn 400\n nbthread 1\n{lines}")
        return self.spawn(name, shutil.which("haproxy") or "/usr/sbin/haproxy", "-db", "-f", f"{name}.cfg")

    def shut_down(self, machine):
        self.nodes[machine].terminate()
        assert self.nodes[machine].wait() == 0

    def lose_disk(self, machine):
        self.kill(machine)
        for process in self.processes[machine]:
            process.wait()
        shutil.rmtree(self.directory / f"data-{machine.port}")
        self.start_node(machine)
        eventually("the empty node", lambda: machine.ask("ECHO", "up"))

    def lose_quorum(self, machine):
        """Cuts a node off from its peers but not its clients. Freezes it until the peers have elected a leader."""
        _, relay = self.processes[machine]
        relay.kill()
        self.freeze(machine)
        other = next(port for port in self.ports if port != machine)
        eventually("another leader", lambda: other.ask("EXISTS", "no such key") == 0)
        self.thaw(machine)


class Redis(Machines, RedisWithReplica):
    """A master and two replicas. Their Sentinels suspect it after 1 s, and not after the default of 30 s."""

    def __init__(self):
        super().__init__()
        addresses = free_addresses(6)
        self.ports = addresses[:3]
        self.sentinels = addresses[3:]

    def start(self):
        program, master = find_redis(), self.ports[0]
        for port in self.ports:
            follow = [] if port == master else [f"replicaof {master.host} {master.port}"]
            self.nodes[port] = self._server(program, port, f"replica-announce-ip {port.host}", *follow)
        for replica in self.ports[1:]:
            eventually("a replica", lambda it=replica: it.ask("INFO")["master_link_status"] == "up")
        lines = [
            f"sentinel monitor {MASTER} {master.host} {master.port} 2",
            f"sentinel down-after-milliseconds {MASTER} 1000",
            f"sentinel failover-timeout {MASTER} 5000",
            f"sentinel announce-ip {master.host}",
        ]
        for port, sentinel in zip(self.ports, self.sentinels, strict=True):
            self.processes[port] = [self.nodes[port], self._server(program, sentinel, *lines)]
        eventually("the Sentinels", lambda: all(map(knows_the_others, self.sentinels)))


def knows_the_others(sentinel):
    return all(len(sentinel.ask("SENTINEL", kind, MASTER)) == 2 for kind in ("replicas", "sentinels"))
