"""Parses and validates durations and names."""

import math
import re
from datetime import timedelta

Duration = float | str | timedelta
"""Seconds, a `timedelta`, or a string such as `500ms`, `1h30m` or `7d`."""

NAME_BYTES_MAX = 512
_UNITS = {"ms": 0.001, "s": 1, "m": 60, "min": 60, "h": 3600, "d": 86_400, "w": 604_800}
_NUMBER = r"[0-9]+(?:\.[0-9]+)?"
_PART = rf"({_NUMBER}) *(ms|min|[smhdw]) *"


def seconds(field: str, duration: Duration, least: float = 0, most: float = math.inf) -> float:
    """Converts a duration and checks its limits."""
    if isinstance(duration, timedelta):
        value = duration.total_seconds()
    elif isinstance(duration, str):
        value = _parse_duration(field, duration)
    elif isinstance(duration, int | float) and not isinstance(duration, bool):
        value = duration
    else:
        raise TypeError(f"{field} must be seconds, a timedelta or a string such as '90s', not {duration!r}")
    if not least <= value <= most:
        limits = f"at least {least}" if most == math.inf else f"{least} to {most}"
        raise ValueError(f"{field} must be {limits} seconds, not {duration!r}")
    return value


def is_duration(text: str) -> bool:
    return bool(re.fullmatch(f"{_NUMBER}|(?:{_PART})+", text.strip()))


def _parse_duration(field: str, duration: str) -> float:
    text = duration.strip()
    if not is_duration(text):
        raise ValueError(f"{field} must look like '90s' or '1h30m' (units: ms, s, m, h, d, w), not {duration!r}")
    if re.fullmatch(_NUMBER, text):
        return float(text)
    return sum(float(number) * _UNITS[unit] for number, unit in re.findall(_PART, text))


def whole_ms(span: float) -> int:
    """Rounds up, so that no duration becomes shorter."""
    return math.ceil(round(span * 1000, 3))


def schedule_period(interval: float) -> float:
    """Shortens the interval by a tolerance, so that scheduler jitter does not cause a run to be skipped."""
    return interval - max(interval / 10, min(interval / 4, 60))


def checked_name(name: str) -> str:
    """Rejects a name that the service would reject."""
    if not isinstance(name, str):
        raise TypeError(f"a lock name must be a str, not {type(name).__name__}")
    if re.search("[\x00-\x1f\x7f-\x9f\ud800-\udfff]", name):
        raise ValueError(f"a lock name must be valid Unicode without control characters, not {name!r}")
    if not 1 <= len(name.encode()) <= NAME_BYTES_MAX:
        raise ValueError(f"a lock name must be 1 to {NAME_BYTES_MAX} bytes, not {len(name.encode())}")
    return name
