"""Tells a job's cron schedule from an interval.

Only the cluster parses a schedule. The client checks its shape, so that common mistakes fail when the job is defined
and in tests with the fake, rather than at the first scheduled run.
"""

import re

from .values import Duration, is_duration, seconds

_INTERVAL_MAX = 366 * 86_400
_EXAMPLE = "'0 4 * * * Europe/Berlin'"
# A name such as @daily, or two fields that only have numbers and operators, as seconds, minutes and hours do.
_START = r"\s*(@|[\d*,/-]+\s+[\d*,/-]+\s)"
_ZONE = r"(?i)UTC|[a-z]+/[a-z]\S*"


def schedule_or_interval(field: str, value: Duration) -> str | float:
    """Returns a schedule unchanged, and an interval in seconds."""
    if not isinstance(value, str) or is_duration(value):
        return seconds(field, value, 0.001, _INTERVAL_MAX)
    if requirement := _unmet_requirement(value):
        raise ValueError(f"{field} must {requirement}, not {value!r}")
    return value


def _unmet_requirement(schedule: str) -> str | None:
    if prefixed := re.fullmatch(r"(?:CRON_)?TZ=(\S+)\s+(.+)", schedule.strip()):
        zone, expression = prefixed.groups()
        corrected = f"{expression.removesuffix(zone).rstrip()} {zone}"
        return f"have its time zone at the end, as in {corrected!r}"
    if not re.match(_START, schedule):
        return f"be a cron schedule such as {_EXAMPLE}, or an interval such as '1h30m' (units: ms, s, m, h, d, w)"
    *fields, zone = schedule.split()
    if not re.fullmatch(_ZONE, zone):
        return f"end with your scheduler's time zone (UTC or a name with a slash), as in {_EXAMPLE}"
    if len(fields) not in ((1,) if fields[0].startswith("@") else (5, 6)):
        return "have five cron fields, six with seconds first, or a name such as @daily before its time zone"
    # The number after `#` counts weeks, as in FRI#3.
    if re.search(r"(?<!#)\d", fields[-1]):
        return (
            "give the days of the week as names, such as MON-FRI, because 1 is Monday in Celery and Tuesday in "
            "APScheduler"
        )
    return None
