"""Makes the CAs, certificates and revocation lists of the cases with the `openssl` program."""

from __future__ import annotations

import secrets
import subprocess
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

CONFIG = """
[ca]
default_ca = signer
[signer]
database = index
serial = serial
crlnumber = number
new_certs_dir = .
default_md = sha256
policy = any_name
[any_name]
commonName = supplied
[req]
distinguished_name = any_name
[authority]
basicConstraints = critical,CA:true
keyUsage = critical,keyCertSign,cRLSign
subjectKeyIdentifier = hash
authorityKeyIdentifier = keyid
[node]
basicConstraints = CA:false
keyUsage = critical,digitalSignature
extendedKeyUsage = serverAuth,clientAuth
subjectAltName = DNS:localhost,IP:127.0.0.1,URI:urn:holdfast:node
authorityKeyIdentifier = keyid
[elsewhere]
basicConstraints = CA:false
extendedKeyUsage = serverAuth,clientAuth
subjectAltName = DNS:elsewhere.example,URI:urn:holdfast:node
authorityKeyIdentifier = keyid
[client]
basicConstraints = CA:false
keyUsage = critical,digitalSignature
extendedKeyUsage = clientAuth
subjectAltName = URI:urn:holdfast:client:billing
authorityKeyIdentifier = keyid
"""
KEY_OPTIONS = {
    "p256": ["ec", "-pkeyopt", "ec_paramgen_curve:P-256"],
    "p384": ["ec", "-pkeyopt", "ec_paramgen_curve:P-384"],
    "ed25519": ["ed25519"],
    "rsa": ["rsa:2048"],
}
# Each validity is a pair of days from now.
VALID, EXPIRED, FUTURE = (-2, 400), (-2, -1), (2, 400)


@dataclass(frozen=True)
class Certificate:
    """A certificate and its key, both as PEM."""

    crt: bytes
    key: bytes
    serial: str


class Pki:
    """Runs `openssl` in a scratch directory."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._write(config=CONFIG.encode())

    def issue(
        self,
        name: str,
        profile: str,
        issuer: Certificate | None,
        *,
        key_type: str = "p256",
        days: tuple[int, int] = VALID,
        serial: str | None = None,
    ) -> Certificate:
        """Makes a certificate with a section of `CONFIG`. Without an issuer it is self-signed."""
        serial = serial or "4" + secrets.token_hex(20)[1:]
        request = ["req", "-config", "config", "-new", "-nodes", "-keyout", "key", "-subj", f"/CN={name}"]
        self._write(request=self.openssl(*request, "-newkey", *KEY_OPTIONS[key_type]))
        key = (self._directory / "key").read_bytes()
        self._write(index=b"", serial=serial.encode(), signer=issuer.key + issuer.crt if issuer else key)
        options = ["-in", "request", "-extensions", profile, "-startdate", _date(days[0]), "-enddate", _date(days[1])]
        return Certificate(self._ca("-notext", *options, *([] if issuer else ["-selfsign"])), key, serial)

    def revocation_list(self, issuer: Certificate, *revoked: Certificate, days: tuple[int, int] = VALID) -> bytes:
        """Creates a PEM revocation list. A list with more entries gets a higher CRL number."""
        index = "".join(f"R\t{_date(400)}\t{_date(-2)}\t{it.serial.upper()}\tunknown\t/CN=x\n" for it in revoked)
        self._write(index=index.encode(), number=f"{len(revoked) + 1:02x}".encode(), signer=issuer.key + issuer.crt)
        return self._ca("-gencrl", "-crl_lastupdate", _date(days[0]), "-crl_nextupdate", _date(days[1]))

    def openssl(self, *arguments: str, stdin: bytes = b"") -> bytes:
        """Returns the standard output."""
        done = subprocess.run(
            ["openssl", *arguments], cwd=self._directory, input=stdin, capture_output=True, check=False
        )
        if done.returncode:
            raise RuntimeError(f"openssl {' '.join(arguments)} failed: {done.stderr.decode()}")
        return done.stdout

    def _ca(self, *arguments: str) -> bytes:
        return self.openssl("ca", "-config", "config", "-batch", "-cert", "signer", "-keyfile", "signer", *arguments)

    def _write(self, **files: bytes) -> None:
        for name, content in files.items():
            (self._directory / name).write_bytes(content)


def _date(days_from_now: int) -> str:
    return (datetime.now(UTC) + timedelta(days=days_from_now)).strftime("%y%m%d%H%M%SZ")
