"""The manual's credential provider, with identity tokens that expire."""

import base64
import json
import subprocess
import time

import pytest
import redis

from conftest import BINARY
from folders import HERE
from servers import Servers, eventually, free_addresses

pytestmark = pytest.mark.holdfast_only

POLICY = """
[billing]
tokens = [{ issuer = "test", audience = "holdfast", claims.sub = "billing" }]
hold = ["*"]
"""


def encode(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def run(folder, program, line):
    return subprocess.run([program, *line.split()], cwd=folder, stdout=subprocess.PIPE, check=True).stdout


def write_keys(folder):
    run(folder, "openssl", "genpkey -algorithm ed25519 -out issuer.key")
    public = run(folder, "openssl", "pkey -in issuer.key -pubout -outform DER")[-32:]
    (folder / "keys.json").write_text(json.dumps({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": encode(public)}]}))


def write_token(folder, valid_s):
    claims = {"iss": "test", "aud": "holdfast", "sub": "billing", "exp": time.time() + valid_s}
    message = ".".join(encode(json.dumps(part).encode()) for part in [{"alg": "EdDSA"}, claims])
    (folder / "message").write_text(message)
    signature = run(folder, "openssl", "pkeyutl -sign -rawin -inkey issuer.key -in message")
    (folder / "token").write_text(f"{message}.{encode(signature)}\n")


def client_of_the_manual(address, folder):
    page = (HERE / "../../docs/operate/identities.md").read_text()
    example = page.split("```python")[1].split("```")[0]
    names = {}
    exec(example.replace("holdfast:6379", address).replace("/var/run/holdfast", str(folder)), names)
    return names["locks"]


@pytest.mark.parametrize("protocol", [2, 3])
def test_a_pool_releases_its_lock_after_the_token_of_its_connection_has_expired(keep, protocol):
    servers = keep(Servers())
    folder = servers.folder
    http, peer, port = free_addresses(3)
    for subject in ("ca", f"node n1 --host {port.host}", "operator olga"):
        run(folder, BINARY, f"certs {subject}")
    write_keys(folder)
    options = f"--node-id 1 --data-dir data --certs n1 --listen {http} --peer-listen {peer} --redis-listen {port}"
    servers.spawn("node", BINARY, "serve", "--issuers=test keys=keys.json", *options.split())
    (folder / "access.toml").write_text(POLICY)
    run(folder, BINARY, f"access apply access.toml --certs olga --endpoints https://{http} --timeout 60s")
    files = f"ssl_ca_certs={folder}/ca.crt&ssl_certfile={folder}/olga/tls.crt&ssl_keyfile={folder}/olga/tls.key"
    operator = redis.from_url(f"rediss://{port}?{files}")

    write_token(folder, valid_s=8)
    with client_of_the_manual(f"{port}?protocol={protocol}", folder).lock("job", timeout=600, blocking=False):
        write_token(folder, valid_s=3600)
        eventually("the node closes the connection", lambda: len(operator.client_list()) == 1)
    assert not operator.exists("job")
