"""A real client at nodes with TLS or an access policy."""

import subprocess

import pytest
import redis

from clusters import Holdfast
from conftest import BINARY
from paths import HERE
from servers import Servers, eventually, free_addresses

pytestmark = pytest.mark.holdfast_only

POLICY = """
[billing]
certificates = ["billing"]
keys = ["{key_hash}"]
hold = ["invoices/*"]
"""


def client_of_the_manual(address, certificates):
    page = (HERE / "../../docs/clients/redis.md").read_text()
    example = page.split("### With TLS")[1].split("```")[1].removeprefix("python")
    names = {"redis": redis}
    exec(example.replace("localhost:6379", address).replace("/etc/holdfast/ca/client", str(certificates)), names)
    return names["locks"]


@pytest.mark.parametrize("protocol", [2, 3])
def test_redis_py_locks_its_own_names_with_an_api_key_or_a_certificate(keep, protocol):
    servers = keep(Servers())
    directory = servers.directory

    def holdfast(line):
        return subprocess.run([BINARY, *line.split()], cwd=directory, stdout=subprocess.PIPE, text=True)

    http, peer, port = free_addresses(3)
    for subject in ("ca", f"node n1 --host {port.host}", "client billing", "operator olga"):
        holdfast(f"certs {subject}").check_returncode()
    key, key_hash = holdfast("access key billing").stdout.split()
    (directory / "access.toml").write_text(POLICY.format(key_hash=key_hash))
    options = f"--node-id 1 --data-dir data --certs n1 --listen {http} --peer-listen {peer} --redis-listen {port}"
    servers.spawn("node", BINARY, "serve", *options.split())
    apply = f"access apply access.toml --certs olga --endpoints https://{http}"
    eventually("the policy", lambda: holdfast(apply).returncode == 0)

    def client(password=""):
        return redis.from_url(f"rediss://:{password}@{port}?protocol={protocol}&ssl_ca_certs={directory}/ca.crt")

    with_key = client(key)
    with_certificate = client_of_the_manual(f"{port}?protocol={protocol}", directory / "billing")
    with with_key.lock("invoices/7", timeout=600, blocking=False):
        assert not with_certificate.lock("invoices/7").acquire(blocking=False)
    assert with_certificate.lock("invoices/7").acquire(blocking=False)
    with pytest.raises(redis.exceptions.NoPermissionError):
        with_key.lock("payroll").acquire()
    for stranger in (client(), client("old-password")):
        with pytest.raises(redis.AuthenticationError):
            stranger.lock("invoices/8").acquire()


def test_the_failover_recipes_of_the_manual_work_with_tls(keep, monkeypatch):
    machines = keep(Holdfast(BINARY, "--certs=node", "--election-timeout=1s"))
    hosts = f"{machines.ports[0].host},{machines.balancer.host}"
    for subject in ("ca", f"node node --host {hosts}", "client billing"):
        subprocess.run([BINARY, "certs", *subject.split()], cwd=machines.directory, capture_output=True, check=True)

    page = (HERE / "../../docs/operate/load-balancer.md").read_text()
    machines.start_balancer(page.split("```haproxy\n")[3].split("\n")[0].replace("/etc/haproxy/", ""))
    # From here on, HAProxy forwards only to a node that has passed a health check.
    eventually("the failed checks", lambda: "no server available" in (machines.directory / "balancer.log").read_text())
    for port in machines.ports:
        machines.start_node(port)

    monkeypatch.chdir(machines.directory / "billing")
    page = (HERE / "../../docs/clients/redis-failover.md").read_text()
    plain, with_tls = (block.split("```")[0] for block in page.split("```python\n")[1:])
    names = {"redis": redis}
    exec(plain, names)
    names["sentinels"] = machines.sentinels
    exec(with_tls, names)
    by_sentinel = keep(names["locks"])
    by_haproxy = keep(redis.Redis(*machines.balancer, **names["tls"]))

    eventually("the first write", lambda: by_sentinel.set("job", "held"))
    machines.kill(by_sentinel.connection_pool.get_master_address())
    for client in (by_sentinel, by_haproxy):
        assert eventually("the failover", lambda it=client: it.get("job")) == b"held"
