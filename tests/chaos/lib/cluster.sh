# shellcheck shell=bash
# The building blocks of chaos scenarios: starting a cluster, injecting faults and healing them. Sourced. Expects
# BINARY, N (the number of nodes), WORK (a scratch directory) and ID (a short unique run id). network.sh and disk.sh
# must be sourced too.

# Within this many seconds of healing, all nodes must be ready and a new lock must be granted.
readonly HEALED_WITHIN=${HEALED_WITHIN:-15}
# The cluster must adapt to a lasting partition within this many seconds.
readonly ADAPTED_WITHIN=10
# The clients' longest TTL (3 s) plus a one-second margin.
# shellcheck disable=SC2034 # For scenarios.
readonly LONGER_THAN_A_LEASE=4

# The nodes have no certificates, and listen on addresses of their own namespaces.
export HOLDFAST_INSECURE=true

declare -A NODE_PID=()
FAULTS=0
ORDER=()
LEADER=

say() { printf 'chaos: %s\n' "$*"; }

fail() {
  printf 'chaos: FAILED: %s\n' "$*" >&2
  exit 1
}

# Waits up to SECONDS for the command to succeed. WHAT describes the condition.
wait_until() {
  local deadline=$((SECONDS + $1)) what=$2
  shift 2
  until "$@"; do
    ((SECONDS < deadline)) || fail "not in time: $what"
    sleep 0.05
  done
}

# --- For scenarios -------------------------------------------------------------------------------------------------

# These print all node ids, all ids except one, and the size of a majority.
nodes() { seq 1 "$N"; }
others() { nodes | grep -vxF "$1"; }
majority_size() { echo $((N / 2 + 1)); }

# Sets ORDER to the nodes in random order.
shuffle() {
  local at other kept
  mapfile -t ORDER < <(nodes)
  for ((at = N - 1; at > 0; at--)); do
    other=$((RANDOM % (at + 1)))
    kept=${ORDER[at]} ORDER[at]=${ORDER[other]} ORDER[other]=$kept
  done
}

time_is_left() { ((SECONDS < SCENARIO_END)); }

# Sleeps for LEAST to MOST seconds, but not past the end of the scenario.
pass() {
  local seconds=$(($1 + RANDOM % ($2 - $1 + 1)))
  while ((seconds-- > 0)) && time_is_left; do sleep 1; done
}

# Announces the next fault, in the output and in the history.
fault() {
  FAULTS=$((FAULTS + 1))
  say "  fault $FAULTS: $*"
  mark fault "$FAULTS: $*"
}

# Removes all faults, waits until all nodes are ready and a new lock is granted, and reports the recovery.
heal() {
  heal_network
  heal_disks
  heal_degraded
  local node start=$EPOCHREALTIME
  for node in $(nodes); do
    resume "$node"
    is_running "$node" || start_node "$node"
  done
  healed "$start"
  expect_quiet
}

stop() { kill -STOP "${NODE_PID[$1]}"; }
resume() { ! is_running "$1" || kill -CONT "${NODE_PID[$1]}"; }

# Kills the given nodes with SIGKILL.
kill_nodes() {
  local node pids=()
  for node in "$@"; do pids+=("${NODE_PID[$node]}"); done
  kill -KILL "${pids[@]}" 2>/dev/null || true # A node without a disk may have ended by itself.
  for node in "$@"; do
    wait "${NODE_PID[$node]}" 2>/dev/null || true
    unset "NODE_PID[$node]"
  done
}

# Sets LEADER from the first node that reports a leader.
find_leader() {
  LEADER=
  wait_until "$HEALED_WITHIN" "a node knows a leader" poll_leader
}

poll_leader() {
  local node
  for node in $(nodes); do
    LEADER=$(ask "$node" /v1/cluster | jq -r '.leader_id // empty') || LEADER=
    [[ -z $LEADER ]] || return 0
  done
  return 1
}

# While a fault lasts: each of these nodes must grant a new lock soon.
expect_grants_at() {
  local node start=$EPOCHREALTIME
  for node in "$@"; do wait_until "$ADAPTED_WITHIN" "node $node grants a new lock" grant_a_new_lock "$(url "$node")"; done
  say "  nodes $* grant locks after $(seconds_since "$start") s"
}

# While a fault lasts: this node must stop reporting ready soon.
expect_unready() { wait_until "$ADAPTED_WITHIN" "node $1 is not ready" is_unready "$1"; }
is_unready() { ! is_ready "$1"; }

# Offsets a node's wall clock by SECONDS. An offset of 0 restores it. Requires CLOCKS=shimmed.
set_wall_clock() { printf '%s\n' "$2" >"$WORK/clock-$1"; }

# --- The cluster ---------------------------------------------------------------------------------------------------

address() { echo "10.77.0.$1"; }
url() { echo "http://$(address "$1"):7101"; }

endpoints() {
  local node list=
  for node in $(nodes); do list+=",$(url "$node")"; done
  echo "${list#,}"
}

redis_endpoints() {
  local node list=
  for node in $(nodes); do list+=",redis://$(address "$node"):6379"; done
  echo "${list#,}"
}

members() {
  local node list=
  for node in $(nodes); do list+=",$node=$(address "$node"):7201"; done
  echo "${list#,}"
}

pid_of() { echo "${NODE_PID[$1]}"; }
is_running() { [[ -n ${NODE_PID[$1]:-} ]] && kill -0 "${NODE_PID[$1]}" 2>/dev/null; }

start_node() {
  local node=$1 environment=() options=()
  [[ ${REDIS:-} != yes ]] || options=(--redis-listen "$(address "$node"):6379")
  [[ -z ${CLOCK_SHIM:-} ]] || environment=(LD_PRELOAD="$CLOCK_SHIM" CHAOS_WALL_CLOCK="$WORK/clock-$node")
  [[ -z ${DISK_SHIM:-} ]] || environment=(LD_PRELOAD="$DISK_SHIM" CHAOS_DISK="$WORK/faults-$node"
    CHAOS_DISK_DIRECTORY="$(directory "$node")")
  exec_in "$node" prlimit --nofile="${DESCRIPTORS:-4096}" env "${environment[@]}" "$BINARY" serve --node-id "$node" --data-dir "$(directory "$node")/data" \
    --listen "$(address "$node"):7101" --peer-listen "$(address "$node"):7201" --initial-cluster "$(members)" \
    --log-level 'info,openraft=error' "${options[@]}" </dev/null >>"$WORK/node-$node.log" 2>&1 &
  NODE_PID[$node]=$!
}

# Queries a node from the clients' network. Prints nothing if the node does not respond.
ask() { in_hub curl --silent --max-time 2 "$(url "$1")$2"; }

is_ready() {
  is_running "$1" || fail "node $1 exited unexpectedly: $(tail -n 5 "$WORK/node-$1.log")"
  [[ $(in_hub curl --silent --max-time 2 --output /dev/null --write-out '%{http_code}' "$(url "$1")/readyz") == 200 ]]
}

# Acquires a new lock through the nodes at these URLs.
grant_a_new_lock() {
  local token
  token=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
  in_hub "$BINARY" acquire "new-$token" --endpoints "$1" --ttl 1s --timeout 2s >/dev/null 2>&1
}

# Waits for the cluster to recover from faults that were removed at START.
healed() {
  local start=$1 node
  wait_until "$HEALED_WITHIN" "a new lock is granted" grant_a_new_lock "$(endpoints)"
  say "  healed: a new lock was granted after $(seconds_since "$start") s"
  for node in $(nodes); do wait_until "$HEALED_WITHIN" "node $node is ready" is_ready "$node"; done
  say "  healed: all $N nodes are ready after $(seconds_since "$start") s"
  mark healthy "after fault $FAULTS"
}

seconds_since() { awk -v a="$1" -v b="$EPOCHREALTIME" 'BEGIN { printf "%.1f", b - a }'; }

# --- The clients ---------------------------------------------------------------------------------------------------

start_clients() {
  local options=()
  # A Redis lock can only be acquired while no client waits, so use more lock names.
  [[ ${REDIS:-} != yes ]] || options=(--redis-endpoints "$(redis_endpoints)" --locks 10)
  mkfifo "$WORK/marks"
  exec {MARKS}<>"$WORK/marks"
  exec_in hub "$BINARY" chaos --endpoints "$(endpoints)" --history "$WORK/history.jsonl" --seconds 86400 \
    --seed "$SEED" --clients "$CLIENTS" --marks "${options[@]}" <"$WORK/marks" >"$WORK/clients.out" 2>&1 &
  CLIENTS_PID=$!
}

# Adds a mark to the history, and waits until it has been written.
mark() {
  printf '%s %s\n' "$1" "$2" >&"$MARKS"
  wait_until 10 "the mark \"$2\" is in the history" grep -qF "\"text\":\"$2\"" "$WORK/history.jsonl"
}

stop_clients() {
  kill -TERM "$CLIENTS_PID"
  wait "$CLIENTS_PID" || fail "the clients failed: $(<"$WORK/clients.out")"
  CLIENTS_PID=
  say "  clients: $(head -n 1 "$WORK/clients.out" | sed 's/, in .*//')"
}

start_cluster() {
  local node
  for node in $(nodes); do
    prepare_data_dir "$node"
    [[ -z ${CLOCK_SHIM:-} ]] || set_wall_clock "$node" 0
    [[ -z ${DISK_SHIM:-} ]] || printf '0000 0\n' >"$WORK/faults-$node"
    start_node "$node"
  done
  for node in $(nodes); do wait_until 30 "node $node is ready" is_ready "$node"; done
}

# Stops everything that this run started, even after a partial setup.
tear_down() {
  local pid
  stop_bad_clients
  for pid in "${CLIENTS_PID:-}" "${PROMETHEUS_PID:-}" "${NODE_PID[@]}"; do
    [[ -z $pid ]] || kill -KILL "$pid" 2>/dev/null || true
    [[ -z $pid ]] || wait "$pid" 2>/dev/null || true
  done
  CLIENTS_PID=
  NODE_PID=()
  remove_memory_limits
  [[ -z ${MARKS:-} ]] || exec {MARKS}>&-
  MARKS=
  remove_data_dirs
  remove_network
}
