"""The few fields of certificates and revocation lists (RFC 5280) that `ssl` does not show. OpenSSL verifies."""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime

_INTEGER, _UTC_TIME, _SEQUENCE, _VERSION = 0x02, 0x17, 0x30, 0xA0
_COMMON_NAME = bytes([0x55, 0x04, 0x03])
# A serial number of this length is random, so it identifies one certificate among those of all CAs.
_UNIQUE_SERIAL_BYTES = 16
_DAMAGED = "is damaged; copy the file again"


@dataclass(frozen=True)
class Certificate:
    """`issuer` is DER, and `name` the common name."""

    name: str
    issuer: bytes
    serial: bytes
    not_before: datetime
    not_after: datetime

    @classmethod
    def parse(cls, der: bytes) -> Certificate:
        try:
            (_, serial), _, (_, issuer), (_, validity), (_, subject), *_ = _signed_fields(der, _VERSION)
            not_before, not_after = (_time(*it) for it in _items(validity))
            attributes = [_items(attribute) for _, part in _items(subject) for _, attribute in _items(part)]
            names = [value.decode(errors="replace") for (_, kind), (_, value) in attributes if kind == _COMMON_NAME]
        except ValueError:
            raise ValueError(_DAMAGED) from None
        return cls(names[-1] if names else "", issuer, serial.lstrip(b"\0"), not_before, not_after)

    def date_problem(self, now: datetime) -> str | None:
        if now > self.not_after:
            return f"{self.name!r} expired at {self.not_after:%Y-%m-%dT%H:%M:%SZ}"
        if now < self.not_before:
            return f"{self.name!r} is not valid before {self.not_before:%Y-%m-%dT%H:%M:%SZ}"
        return None


class Revocations:
    """Merges all revocation lists regardless of order and dates. OpenSSL would require a current list per CA."""

    def __init__(self, lists: Iterable[bytes] = ()) -> None:
        self._issuers_by_serial: dict[bytes, set[bytes]] = {}
        try:
            for der in lists:
                self._add(der)
        except ValueError:
            raise ValueError(_DAMAGED) from None

    def __contains__(self, certificate: Certificate) -> bool:
        issuers = self._issuers_by_serial.get(certificate.serial, set())
        return bool(issuers) if len(certificate.serial) >= _UNIQUE_SERIAL_BYTES else certificate.issuer in issuers

    def _add(self, der: bytes) -> None:
        _, (_, issuer), this_update, *rest = _signed_fields(der, _INTEGER)
        _time(*this_update)  # A certificate has no time here.
        for _, entry in (entry for tag, entries in rest if tag == _SEQUENCE for entry in _items(entries)):
            (_, serial), *_ = _items(entry)
            self._issuers_by_serial.setdefault(serial.lstrip(b"\0"), set()).add(issuer)


def _signed_fields(der: bytes, version_tag: int) -> list[tuple[int, bytes]]:
    """The fields that the signature covers, without the optional version."""
    [(_, whole)] = _items(der)
    (_, signed), _, _ = _items(whole)
    first, *rest = _items(signed)
    return rest if first[0] == version_tag else [first, *rest]


def _items(data: bytes) -> list[tuple[int, bytes]]:
    """The tag and the content of each DER value in a sequence."""
    items, at = [], 0
    while at < len(data):
        tag, length = data[at : at + 2]
        at += 2
        if length > 0x7F:
            digits = length - 0x80
            length, at = int.from_bytes(data[at : at + digits], "big"), at + digits
        if at + length > len(data):
            raise ValueError("cut off")
        items.append((tag, data[at : at + length]))
        at += length
    return items


def _time(tag: int, value: bytes) -> datetime:
    text = value.decode()
    if tag == _UTC_TIME:
        text = ("19" if text >= "50" else "20") + text
    month, day, hour, minute, second = (int(text[at : at + 2]) for at in range(4, 14, 2))
    return datetime(int(text[:4]), month, day, hour, minute, second, tzinfo=UTC)
