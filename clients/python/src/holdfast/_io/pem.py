"""Parses PEM files regardless of how they were concatenated or saved.

OpenSSL silently skips a block after a byte order mark, a missing newline or appended UTF-16, which could hide a
revocation list. This parser finds every block, or fails.
"""

import base64
import binascii
import codecs
import re
import textwrap
from dataclasses import dataclass

_MARKER = re.compile(rb"-----(BEGIN|END) ([A-Z0-9 ]+)-----")


@dataclass(frozen=True, repr=False)
class Block:
    """The content between a BEGIN and an END marker."""

    label: str
    der: bytes

    def text(self) -> str:
        """The block in the one layout that OpenSSL reads reliably."""
        body = textwrap.fill(base64.b64encode(self.der).decode(), 64)
        return f"-----BEGIN {self.label}-----\n{body}\n-----END {self.label}-----\n"


def blocks(data: bytes, kind: str) -> list[Block]:
    """Returns the blocks whose label ends with `kind`, or raises a `ValueError` to be prefixed with the file name."""
    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) or "-----".encode("utf-16-le") in data:
        raise ValueError("is saved as UTF-16; save it as UTF-8")
    found, markers = [], _MARKER.finditer(data)
    for begin in markers:
        label, end = begin[2].decode(), next(markers, None)
        if begin[1] != b"BEGIN" or not end or end.groups() != (b"END", begin[2]):
            raise ValueError(f"has a truncated {label} block; copy the file again")
        if label.endswith(kind):
            found.append(_decode(label, data[begin.end() : end.start()]))
    if not found:
        raise ValueError(f"has no PEM block of type {kind}")
    return found


def _decode(label: str, body: bytes) -> Block:
    if "ENCRYPTED" in label or b"Proc-Type:" in body:
        raise ValueError("is encrypted; decrypt it with `openssl pkey`")
    try:
        return Block(label, base64.b64decode(b"".join(body.split()), validate=True))
    except binascii.Error:
        raise ValueError(f"has a damaged {label} block; copy the file again") from None
