# shellcheck shell=bash
# Requests to the three nodes of a compose project, and checks of the responses.
# Sourced. Expects WORK, a scratch directory, PROJECT, the name of the compose project, and HOLDFAST_CERTS.

readonly NODES=(n1 n2 n3)
CHECKS=0
LAST_FENCE=0
STATUS=
BODY=
CURL=(curl)

say() { printf 'compose-test: %s\n' "$*"; }

passed() {
  CHECKS=$((CHECKS + 1))
  printf 'compose-test:   ok: %s\n' "$*"
}

fail() {
  printf 'compose-test: FAILED: %s\n' "$*" >&2
  [[ -z $STATUS ]] || printf 'compose-test: the last response was %s %s\n' "$STATUS" "$BODY" >&2
  exit 1
}

# Waits up to SECONDS for the command to succeed. WHAT describes the condition.
wait_until() {
  local deadline=$((SECONDS + $1)) what=$2
  shift 2
  until "$@"; do
    ((SECONDS < deadline)) || fail "not in time: $what"
    sleep 0.2
  done
}

# Sets PORTS to three ports that are free now, and has docker-compose publish n1, n2 and n3 there.
# They lie below Linux's ephemeral range, so that no other test is given one while a container is down.
pick_free_ports() {
  read -r -a PORTS < <(python3 -c '
import itertools, random, socket
def is_free(port):
    try:
        socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return False
    return True
print(*itertools.islice(filter(is_free, random.sample(range(20000, 32768), 100)), 3))')
  export HOLDFAST_PORT_1=${PORTS[0]} HOLDFAST_PORT_2=${PORTS[1]} HOLDFAST_PORT_3=${PORTS[2]}
}

url() { printf 'https://127.0.0.1:%s' "${PORTS[${1#n} - 1]}"; }

container() {
  docker ps --all --quiet --filter "label=com.docker.compose.project=$PROJECT" \
    --filter "label=com.docker.compose.service=$1"
}

health_is() { [[ $(docker inspect --format '{{.State.Health.Status}}' "$(container "$1")") == "$2" ]]; }

wait_for_health() {
  local node
  for node in "$@"; do
    wait_until 40 "$node is healthy" health_is "$node" healthy
  done
  passed "healthy: $*"
}

# Sends one request to a published port. Sets STATUS (000 when there was no response) and BODY.
# The service responds within 5 s whatever happens, so 7 s means no response.
request() {
  local method=$1 where=$2 body=${3:-}
  local args=(--silent --max-time 7 --output "$WORK/response" --write-out '%{http_code}' --request "$method")
  [[ -z $body ]] || args+=(--header 'content-type: application/json' --data "$body")
  args+=(--cacert "$HOLDFAST_CERTS/ca.crt" --cert "$HOLDFAST_CERTS/tls.crt" --key "$HOLDFAST_CERTS/tls.key")
  : >"$WORK/response"
  STATUS=$("${CURL[@]}" "${args[@]}" "$where") || true
  BODY=$(<"$WORK/response")
}

# As `request`, but from within the network of a NODE that the host no longer reaches. The image has no curl.
request_inside() {
  local pid
  pid=$(docker inspect --format '{{.State.Pid}}' "$(container "$1")")
  local CURL=(as_root nsenter --net="/proc/$pid/ns/net" curl)
  request "$2" "https://127.0.0.1:7101$3" "${4:-}"
}

# A node without a majority must return 503 (no effect) or 504 (unknown outcome).
refuses() {
  local node=$1
  shift
  request_inside "$node" "$@"
  [[ $STATUS == 503 || $STATUS == 504 ]] || fail "$node is cut off and responded to $1 $2"
}

has_responded() {
  request "$@"
  [[ $STATUS != 000 && $STATUS != 503 && $STATUS != 504 ]]
}

# Retries a request until the cluster responds. The token makes retries idempotent.
request_served() { wait_until 20 "a response from $2" has_responded "$@"; }

new_token() { od -An -N16 -tx1 /dev/urandom | tr -d ' \n'; }

body_for() { printf '{"owner":"compose-test","token":"%s","ttl_ms":%s}' "$1" "$2"; }

# Acquires a lock of its own through NODE: it must be granted, with a higher fence than any before.
take_through() {
  local node=$1 fence
  request_served POST "$(url "$node")/v1/locks/compose%2F$RANDOM$RANDOM/acquire" "$(body_for "$(new_token)" 30000)"
  [[ $STATUS == 200 ]] || fail "no grant through $node"
  fence=$(jq -r .fence <<<"$BODY")
  ((fence > LAST_FENCE)) || fail "through $node came fence $fence, after $LAST_FENCE"
  passed "$node grants, fence $fence"
  LAST_FENCE=$fence
}

# The lock that is held, for 60 s at a time, through every fault of the test.
hold_the_long_lock() {
  HELD_TOKEN=$(new_token)
  request_served POST "$(url n1)/v1/locks/held/acquire" "$(body_for "$HELD_TOKEN" 60000)"
  [[ $STATUS == 200 ]] || fail "the lock \"held\" was not granted"
  HELD_FENCE=$(jq -r .fence <<<"$BODY")
  LAST_FENCE=$HELD_FENCE
  passed "the lock \"held\" is ours for 60 s, fence $HELD_FENCE"
}

# Checks through NODE that we still hold the long-lived lock, that others cannot acquire it, and that we can renew it.
long_lock_is_held_through() {
  local node=$1 where
  where=$(url "$node")/v1/locks/held
  request_served GET "$where"
  [[ $STATUS == 200 && $(jq -c '[.state, .holders[].fence]' <<<"$BODY") == "[\"held\",$HELD_FENCE]" ]] ||
    fail "$node does not show \"held\" with fence $HELD_FENCE"
  request_served POST "$where/acquire" "$(body_for "$(new_token)" 1000)"
  [[ $STATUS == 409 && $(jq -r .code <<<"$BODY") == held ]] || fail "$node did not refuse \"held\" to somebody else"
  request_served POST "$where/renew" "{\"token\":\"$HELD_TOKEN\"}"
  [[ $STATUS == 200 && $(jq -r .fence <<<"$BODY") == "$HELD_FENCE" ]] || fail "$node did not renew \"held\""
  passed "$node: \"held\" still has fence $HELD_FENCE, is refused to others, and is renewed"
}

# Sets LEADER to the service name of the leader that NODE knows; fails when it knows none.
find_leader() {
  local id
  request GET "$(url "$1")/v1/cluster"
  id=$(jq -r '.leader_id // empty' <<<"$BODY" 2>/dev/null) || return 1
  [[ -n $id ]] && LEADER=n$id
}

# Whether NODE knows a leader, and it is not FORMER.
other_leader_than() { find_leader "$2" && [[ $LEADER != "$1" ]]; }

all_nodes_name_one_leader() {
  local node first=
  for node in "${NODES[@]}"; do
    find_leader "$node" || return 1
    [[ -z $first || $LEADER == "$first" ]] || return 1
    first=$LEADER
  done
}

# Sets SURVIVORS to the nodes other than NODE.
all_but() {
  local node
  SURVIVORS=()
  for node in "${NODES[@]}"; do [[ $node == "$1" ]] || SURVIVORS+=("$node"); done
}
