"""Loads a certificate directory into a TLS context, checks revocations and explains handshake failures."""

import os
import ssl
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from . import pem
from .credentials import Reloading
from .x509 import Certificate, Revocations

_RENEW = "renew it with `holdfast certs renew`"
# Keyed by OpenSSL's X509_V_ERR codes.
_NODE_PROBLEMS = {
    9: "or a CA in its chain is not valid yet; check the clocks",
    10: f"or a CA in its chain has expired; {_RENEW}",
    26: "is not a server certificate: the extended key usage serverAuth is missing",
    62: "is not valid for the host {host}; use a name that was passed to `holdfast certs node --host`",
    64: "is not valid for the host {host}; use a name that was passed to `holdfast certs node --host`",
}
_UNKNOWN_CA = "it is not issued by a CA that the node trusts; use a certificate issued by the node's CA"
# Keyed by a substring of the name of the node's TLS alert.
_OWN_PROBLEMS = {
    "CERTIFICATE_EXPIRED": "it has expired or is not valid yet by the node's clock; check the clocks",
    "CERTIFICATE_REVOKED": "it is revoked; create a new one with `holdfast certs`",
    "CERTIFICATE_REQUIRED": "it is missing; clients use the client port, not the peer port",
    "ACCESS_DENIED": "it is not a node certificate; clients use the client port, not the peer port",
    "UNKNOWN_CA": _UNKNOWN_CA,
    "DECRYPT_ERROR": _UNKNOWN_CA,
    "CERTIFICATE": "it is not valid for a client; see the node's log",
}


def reloading_tls(directory: Path | None) -> Reloading[Tls]:
    files = [directory / name for name in ("ca.crt", "tls.crt", "tls.key", "revoked.crl")] if directory else []
    return Reloading(files, partial(Tls, directory))


class Tls:
    """Trusts only the directory's `ca.crt`, or without a directory the system's CAs."""

    def __init__(self, directory: Path | None) -> None:
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT) if directory else ssl.create_default_context()
        self._directory = directory
        self._authorities: list[Certificate] = []
        self._own_chain: list[Certificate] = []
        self._revoked = Revocations()
        if directory:
            self._trust(directory / "ca.crt")
            if (directory / "tls.crt").exists() or (directory / "tls.key").exists():
                self._identify(directory / "tls.crt", directory / "tls.key")
            if (directory / "revoked.crl").exists():
                with _reading(directory / "revoked.crl") as data:
                    is_der = data.startswith(b"0") and b"-----BEGIN" not in data
                    self._revoked = Revocations([data] if is_der else [it.der for it in pem.blocks(data, "X509 CRL")])

    def revocation(self, socket: ssl.SSLSocket) -> str | None:
        """Says which certificate of the node's chain is revoked. Call it after the handshake."""
        try:
            chain = [Certificate.parse(der) for der in socket.get_unverified_chain()] if self._directory else []
        except ValueError:
            return "the node presented a damaged certificate (its tls.crt)"
        if revoked := next((it for it in chain if it in self._revoked), None):
            return f"the certificate {revoked.name!r} in the node's tls.crt is revoked by {self._directory}/revoked.crl"
        return None

    def explain(self, error: Exception, host: str) -> str | None:
        """Names the certificate and the cause, if the error is a refused handshake."""
        reason = getattr(error, "reason", None) or ""
        if isinstance(error, ssl.SSLCertVerificationError):
            return self._explain_node(error, host)
        if reason == "WRONG_VERSION_NUMBER":
            return "the endpoint does not use TLS; to connect without encryption, begin its address with http://"
        problem = next((text for part, text in _OWN_PROBLEMS.items() if "ALERT" in reason and part in reason), None)
        if not problem:
            return None
        if "EXPIRED" in reason and (dates := _date_problem(self._own_chain)):
            problem = f"{dates}; {_RENEW}"
        own = f"{self._own_chain[0].name!r} in {self._directory}/tls.crt" if self._own_chain else "tls.crt"
        return f"the node rejected this client's certificate ({own}): {problem}"

    def _explain_node(self, error: ssl.SSLCertVerificationError, host: str) -> str:
        trusted = f"{self._directory}/ca.crt" if self._directory else "the system's CAs"
        if problem := _NODE_PROBLEMS.get(error.verify_code):
            dates = _date_problem(self._authorities) if error.verify_code in (9, 10) else None
            note = f" (in {trusted}, {dates})" if dates else ""
            return f"the node's certificate (its tls.crt) {problem.format(host=host)}{note}"
        return (
            f"the node's certificate (its tls.crt) is not trusted by {trusted} ({error.verify_message}); "
            "set certs or HOLDFAST_CERTS to a directory with the node's CA"
        )

    def _trust(self, file: Path) -> None:
        with _reading(file) as data:
            blocks = pem.blocks(data, "CERTIFICATE")
            self._authorities = [Certificate.parse(it.der) for it in blocks]
            self.context.load_verify_locations(cadata=b"".join(it.der for it in blocks))
        self.context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # An issuing CA needs no root beside it.

    def _identify(self, certificate_file: Path, key_file: Path) -> None:
        with _reading(certificate_file) as data:
            chain = pem.blocks(data, "CERTIFICATE")
            self._own_chain = [Certificate.parse(it.der) for it in chain]
        with _reading(key_file) as data:
            key = pem.blocks(data, "PRIVATE KEY")[0]
            if self._load_if_matching(key, chain):
                return
            if not any(self._load_if_matching(key, [later]) for later in chain[1:]):
                raise ValueError("does not match tls.crt; copy both files again")
        raise ValueError(
            f"certs: {certificate_file} is in the wrong order; put the client's certificate before its CAs"
        )

    def _load_if_matching(self, key: pem.Block, chain: list[pem.Block]) -> bool:
        try:
            with _as_file("".join(it.text() for it in (key, *chain))) as file:
                self.context.load_cert_chain(file)
        except ssl.SSLError as error:
            if error.reason in ("KEY_VALUES_MISMATCH", "KEY_TYPE_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
                return False
            raise
        return True


@contextmanager
def _reading(file: Path) -> Iterator[bytes]:
    """Prefixes errors raised in the block with the file name."""
    try:
        yield file.read_bytes()
    except OSError as error:
        raise ValueError(
            f"certs: cannot use {file}: {error}. Use a directory of PEM files, as created by `holdfast certs client`"
        ) from None
    except ValueError as error:
        raise ValueError(f"certs: {file} {error}") from None


@contextmanager
def _as_file(text: str) -> Iterator[str]:
    """`ssl` takes a key only by path. On Linux the key stays in memory, which also suits a read-only container."""
    if hasattr(os, "memfd_create") and os.path.isdir("/proc/self/fd"):
        with open(os.memfd_create("holdfast-key"), "w") as file:
            print(text, file=file, flush=True)
            yield f"/proc/self/fd/{file.fileno()}"
    else:
        with tempfile.TemporaryDirectory() as private:
            Path(private, "key").write_text(text)
            yield os.path.join(private, "key")


def _date_problem(certificates: list[Certificate]) -> str | None:
    now = datetime.now(UTC)
    return next(filter(None, (it.date_problem(now) for it in certificates)), None)
