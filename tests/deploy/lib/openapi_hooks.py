"""Schemathesis hooks for the API rules that the schema cannot express."""

import json
import os
import re
from urllib.parse import unquote

import schemathesis

WAIT_MS = 20
WEAK_KEY = os.environ.get("HOLDFAST_WEAK_KEY")
# These paths name no lock, or need only a token.
PATHS_OF_THE_WEAK_CALLER = {
    "/livez",
    "/readyz",
    "/metrics",
    "/openapi.json",
    "/debug/digest",
    "/v1/cluster",
    "/v1/cluster/nodes",
    "/v1/whoami",
    "/v1/release",
    "/v1/locks/{name}/release",
    "/v1/elections/{name}/resign",
}
# These answer every caller, and list in this field only the locks that it may read.
FILTERED_LISTS = {
    "/v1/overview": "locks",
    "/v1/holds": "holds",
    "/v1/prefixes": "foreign_locks",
    "/v1/redis/overview": "prefixes",
}


@schemathesis.hook("before_call")
def show_key(context, case, kwargs):
    if WEAK_KEY:
        case.headers["Authorization"] = f"Bearer {WEAK_KEY}"


@schemathesis.check
def gets_only_its_permissions(context, response, case):
    """Checks that the restricted caller is authenticated, but cannot access other locks or admin routes."""
    if not WEAK_KEY:
        return
    path, status = case.operation.path, response.status_code
    assert status != 401, "the key was not recognised"
    is_for_everybody = path in PATHS_OF_THE_WEAK_CALLER or path.startswith(("/v1/sessions", "/ui"))
    if is_for_everybody and not path.endswith("/force-end"):
        assert status != 403, "the caller was refused what it may do"
    elif path in FILTERED_LISTS and case.method == "GET":
        assert status != 200 or response.json()[FILTERED_LISTS[path]] == [], "the caller saw a lock of others"
    elif path == "/v1/renew":
        assert status != 200, "the caller renewed a lock of others"
    else:
        assert status in (400, 403, 404, 405), "the caller got past the permission check"


def hurries(values):
    """Caps a valid `wait_ms` at WAIT_MS to keep the run short."""
    wait_ms = values.get("wait_ms") if isinstance(values, dict) else None
    if is_number(wait_ms) and WAIT_MS < wait_ms <= 600_000:
        values["wait_ms"] = WAIT_MS
    elif isinstance(wait_ms, str) and wait_ms.isascii() and wait_ms.isdecimal() and WAIT_MS < int(wait_ms) <= 600_000:
        values["wait_ms"] = str(WAIT_MS)


def use_real_schedule(body: object) -> None:
    """Replaces a schedule of a valid length, because a schema cannot describe cron expressions and time zones."""
    if isinstance(body, dict) and isinstance(body.get("schedule"), str) and 1 <= len(body["schedule"]) <= 512:
        body["schedule"] = "0 4 * * * Europe/Berlin"


@schemathesis.hook
def map_case(context: schemathesis.HookContext, case: schemathesis.Case) -> schemathesis.Case:
    """Unlike the hooks for bodies and queries, the hooks for cases also run in the coverage phase."""
    hurries(case.body)
    hurries(case.query)
    use_real_schedule(case.body)
    return case


def is_number(value):
    return isinstance(value, (int, float)) and not isinstance(value, bool)


def fits(body):
    """Whether the body meets the constraints that a schema cannot express: numeric fields must be consistent with each
    other, and lock names must be unique."""
    if not isinstance(body, dict):
        return True
    locks = body.get("locks")
    items = [item for item in locks if isinstance(item, dict)] if isinstance(locks, list) else []
    names = [item.get("name") for item in items]
    if any(names.count(name) > 1 for name in names):
        return False
    # The schema does exclude these two, but schemathesis overlooks `dependentSchemas` in the items of a list.
    for item in items:
        has_limit = item.get("limit") is not None
        if (has_limit and item.get("mode") == "shared") or (not has_limit and item.get("permits") is not None):
            return False
    for smaller, larger in [("permits", "limit"), ("min_hold_ms", "max_hold_ms")]:
        for part in [body, *items]:
            low, high = part.get(smaller), part.get(larger)
            if is_number(low) and is_number(high) and low > high:
                return False
    return True


@schemathesis.hook
def filter_query(context, query):
    """`name` overrides `prefix`, which is then not checked."""
    return not (isinstance(query, dict) and "name" in query and "prefix" in query)


def has_c1_control(case: schemathesis.Case) -> bool:
    """The server rejects the control characters U+0080 to U+009F, but no portable pattern can exclude them."""
    values = json.dumps([case.path_parameters, case.query, case.body], ensure_ascii=False, default=str)
    return re.search("[\x80-\x9f]", unquote(values)) is not None


def has_unsigned_cursor(case: schemathesis.Case) -> bool:
    """`since` and `before` are declared as int64. The server also tolerates the rest of the unsigned range."""
    cursors = (str((case.query or {}).get(name)) for name in ["since", "before"])
    return any(cursor.isdecimal() and 2**63 <= int(cursor) < 2**64 for cursor in cursors)


@schemathesis.hook
def filter_case(context: schemathesis.HookContext, case: schemathesis.Case) -> bool:
    return fits(case.body) and not has_c1_control(case) and not has_unsigned_cursor(case)
