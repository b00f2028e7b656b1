"""What schemathesis is told of the API that no schema says."""

import os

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
def gets_only_its_rights(context, response, case):
    """The weak caller is recognised, and reaches no lock of others and no call for admins."""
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
        assert status in (400, 403, 404, 405), "the caller got past the check of its rights"


def hurries(values):
    """Nobody has the time to wait for locks as long as one may."""
    wait_ms = values.get("wait_ms") if isinstance(values, dict) else None
    if is_number(wait_ms) and WAIT_MS < wait_ms <= 600_000:
        values["wait_ms"] = WAIT_MS
    return values


@schemathesis.hook
def map_body(context, body):
    return hurries(body)


@schemathesis.hook
def map_query(context, query):
    return hurries(query)


def is_number(value):
    return isinstance(value, (int, float)) and not isinstance(value, bool)


def fits(body):
    """Whether it has none of the contradictions that a schema cannot exclude: numbers that limit each other, and two locks of one
    name in one call."""
    if not isinstance(body, dict):
        return True
    locks = body.get("locks")
    items = [item for item in locks if isinstance(item, dict)] if isinstance(locks, list) else []
    names = [item.get("name") for item in items]
    if any(names.count(name) > 1 for name in names):
        return False
    for smaller, larger in [("permits", "limit"), ("min_hold_ms", "max_hold_ms")]:
        for part in [body, *items]:
            low, high = part.get(smaller), part.get(larger)
            if is_number(low) and is_number(high) and low > high:
                return False
    return True


@schemathesis.hook
def filter_body(context, body):
    return fits(body)


@schemathesis.hook
def filter_query(context, query):
    """`name` overrides `prefix`, which is then not checked."""
    return not (isinstance(query, dict) and "name" in query and "prefix" in query)
