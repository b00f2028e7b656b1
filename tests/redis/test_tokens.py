"""The manual's credential provider, with identity tokens that expire."""

import base64
import json
import subprocess
import time

import pytest
import redis

from conftest import BINARY
from paths import HERE
from servers import Servers, eventually, free_addresses

pytestmark = pytest.mark.holdfast_only

POLICY = """
[billing]
tokens = [{ issuer = "test", audience = "holdfast", claims.sub = "billing" }]
hold = ["*"]
"""


def encode(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def run(directory, program, line):
    return subprocess.run([program, *line.split()], cwd=directory, stdout=subprocess.PIPE, check=True).stdout


def write_keys(directory):
    run(directory, "openssl", "genpkey -algorithm ed25519 -out issuer.key")
    public = run(directory, "openssl", "pkey -in issuer.key -pubout -outform DER")[-32:]
    (directory / "keys.json").write_text(json.dumps({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": encode(public)}]}))


def write_token(directory, valid_s):
    claims = {"iss": "test", "aud": "holdfast", "sub": "billing", "exp": time.time() + valid_s}
    message = ".".join(encode(json.dumps(part).encode()) for part in [{"alg": "EdDSA"}, claims])
    (directory / "message").write_text(message)
    signature = run(directory, "openssl", "pkeyutl -sign -rawin -inkey issuer.key -in message")
    (directory / "token").write_text(f"{message}.{encode(signature)}\n")


def client_of_the_manual(address, directory):
    page = (HERE / "../../docs/operate/identities.md").read_text()
    example = page.split("```python")[1].split("```")[0]
    names = {}
    exec(example.replace("holdfast:6379", address).replace("/var/run/holdfast", str(directory)), names)
    return names["locks"]


@pytest.mark.parametrize("protocol", [2, 3])
def test_a_pool_releases_its_lock_after_the_token_of_its_connection_has_expired(keep, protocol):
    servers = keep(Servers())
    directory = servers.directory
    http, peer, port = free_addresses(3)
    for subject in ("ca", f"node n1 --host {port.host}", "operator olga"):
        run(directory, BINARY, f"certs {subject}")
    write_keys(directory)
    options = f"--node-id 1 --data-dir data --certs n1 --listen {http} --peer-listen {peer} --redis-listen {port}"
    servers.spawn("node", BINARY, "serve", "--issuers=test keys=keys.json", *options.split())
    (directory / "access.toml").write_text(POLICY)
    run(directory, BINARY, f"access apply access.toml --certs olga --endpoints https://{http} --timeout 60s")
    files = (
        f"ssl_ca_certs={directory}/ca.crt&ssl_certfile={directory}/olga/tls.crt&ssl_keyfile={directory}/olga/tls.key"
    )
    operator = redis.from_url(f"rediss://{port}?{files}")

    write_token(directory, valid_s=8)
    with client_of_the_manual(f"{port}?protocol={protocol}", directory).lock("job", timeout=600, blocking=False):
        write_token(directory, valid_s=3600)
        eventually("the node closes the connection", lambda: len(operator.client_list()) == 1)
    assert not operator.exists("job")
