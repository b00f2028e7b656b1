#!/usr/bin/env python3
"""An issuer of identity tokens on loopback, for the tests of clients. It needs `openssl`.

usage: issuer.py SUBJECT...

Prints one line with its URL and a token for each subject, and serves its key until standard input closes. The tokens
are for the audience `holdfast`, and valid for an hour.
"""

import base64
import json
import subprocess
import sys
import tempfile
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

DOCUMENTS: dict[str, object] = {}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(DOCUMENTS[self.path]).encode())

    def log_message(self, *_: object) -> None:
        pass


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def openssl(*args: str, data: bytes = b"") -> bytes:
    return subprocess.run(["openssl", *args], input=data, capture_output=True, check=True).stdout


def sign(key: str, claims: dict[str, object]) -> str:
    message = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "RS256"}, claims))
    return f"{message}.{encode(openssl('dgst', '-sha256', '-sign', key, data=message.encode()))}"


def main() -> None:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    url = f"http://127.0.0.1:{server.server_port}"
    with tempfile.TemporaryDirectory() as directory:
        key = f"{directory}/key"
        openssl("genrsa", "-out", key, "2048")
        modulus = bytes.fromhex(openssl("rsa", "-in", key, "-noout", "-modulus").decode().partition("=")[2])
        claims = {"iss": url, "aud": "holdfast", "exp": int(time.time()) + 3600}
        tokens = [sign(key, {**claims, "sub": subject}) for subject in sys.argv[1:]]
    DOCUMENTS["/.well-known/openid-configuration"] = {"issuer": url, "jwks_uri": f"{url}/keys"}
    DOCUMENTS["/keys"] = {"keys": [{"kty": "RSA", "n": encode(modulus), "e": "AQAB"}]}
    threading.Thread(target=server.serve_forever, daemon=True).start()
    print(url, *tokens, flush=True)
    sys.stdin.read()


if __name__ == "__main__":
    main()
