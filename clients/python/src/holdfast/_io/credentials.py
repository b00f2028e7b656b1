"""Certificates and API keys. Files are read again when they change, so they can be rotated without a restart."""

from __future__ import annotations

import codecs
import re
import ssl
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Generic, TypeVar

T = TypeVar("T")


class Reloading(Generic[T]):
    """A value made from files. While changed files are unusable, the last good value stays."""

    def __init__(self, files: Sequence[Path], load: Callable[[], T]) -> None:
        self._files = files
        self._load = load
        self._versions = [_version(file) for file in files]
        self._value = load()

    def __call__(self) -> T:
        versions = [_version(file) for file in self._files]
        if versions != self._versions:
            with suppress(ValueError):
                self._value, self._versions = self._load(), versions
        return self._value


def _version(file: Path) -> object:
    try:
        status = file.stat()
    except OSError:
        return None
    return status.st_ino, status.st_mtime_ns, status.st_size


def tls_context(folder: Path | None) -> Reloading[ssl.SSLContext]:
    """Trusts only the folder's `ca.crt`, or without a folder the system's authorities."""
    if folder is None:
        return Reloading([], ssl.create_default_context)
    files = [folder / name for name in ("ca.crt", "tls.crt", "tls.key", "revoked.crl")]
    return Reloading(files, partial(_load_context, *files))


def _load_context(authority: Path, certificate: Path, key: Path, revoked: Path) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    reading = str(authority)
    try:
        context.load_verify_locations(authority)
        if certificate.exists() or key.exists():
            reading = f"{certificate} with {key}"
            context.load_cert_chain(certificate, key, password="")  # Without a password OpenSSL would prompt for one.
        if revoked.exists():
            reading = str(revoked)
            context.load_verify_locations(revoked)
            context.verify_flags |= ssl.VERIFY_CRL_CHECK_LEAF
    except OSError as error:
        raise ValueError(
            f"certs: cannot use {reading}: {error}. Name a folder of PEM files, as `holdfast certs client` makes it"
        ) from None
    return context


def key_from_file(file: Path) -> Reloading[str]:
    return Reloading([file], partial(_read_key, file))


def _read_key(file: Path) -> str:
    try:
        data = file.read_bytes()
    except OSError as error:
        shown = "it is a key, not a path" if file.name.startswith("hfk_") else str(error)
        raise ValueError(f"cannot read the API key file: {shown}") from None
    encoding = "utf-16" if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8"
    return checked_key(data.decode(encoding, "replace"), str(file))


def checked_key(text: str, source: str) -> str:
    key = text.removeprefix("\ufeff").strip()
    if not re.fullmatch("hfk_[!-~]+", key):
        raise ValueError(f"{source} must be one API key, which begins with hfk_; `holdfast access key` makes one")
    return key
