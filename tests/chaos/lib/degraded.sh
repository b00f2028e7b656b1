# shellcheck shell=bash
# Degrades running nodes, and checks that they report it. Sourced by scripts/chaos.

# A node must report a problem within this many seconds.
readonly REPORTED_WITHIN=20
declare -A LOG_LINES=()
BAD_CLIENTS_PID=

# --- For scenarios: what a degraded node reports, and what the others do---------------------------------------------

# Makes `reports` ignore everything that the node has logged so far.
mark_log() { LOG_LINES[$1]=$(node_log "$1" | wc -l); }

node_log() { cat "$WORK/node-$1.log"; }
new_in_log() { node_log "$1" | tail -n "+$((${LOG_LINES[$1]} + 1))"; }
# Avoid a pipe, because the writer fails if grep exits early.
log_has() { grep -qE "$2" <(new_in_log "$1"); }
metric_is() { grep -qxE "$2" <(ask "$1" /metrics); }
readiness_has() { ask "$1" '/readyz?verbose' >"$WORK/readiness" && grep -qE "$2" "$WORK/readiness"; }
readiness_lacks() { ask "$1" '/readyz?verbose' >"$WORK/readiness" && ! grep -qE "$2" "$WORK/readiness"; }

# Checks that NODE reports its problem: its log since `mark_log` matches LOG, a metrics line matches METRIC, and a line
# of /readyz?verbose starts with READINESS. All three are extended regular expressions.
reports() {
  local node=$1 begun=$EPOCHREALTIME line
  wait_until "$REPORTED_WITHIN" "node $node's /readyz?verbose says $4" readiness_has "$node" "^$4"
  line=$(grep -m 1 -E "^$4" "$WORK/readiness")
  say "  node $node says: ${line:0:160}"
  wait_until "$REPORTED_WITHIN" "node $node has the metric $3" metric_is "$node" "$3"
  wait_until "$REPORTED_WITHIN" "node $node's log says $2" log_has "$node" "$2"
  say "  node $node reported the problem in /readyz?verbose, its metrics and its log after $(seconds_since "$begun") s"
}

# Waits until NODE's /readyz?verbose no longer reports the problem.
stops_reporting() {
  wait_until 40 "node $1's /readyz?verbose stops reporting $2" readiness_lacks "$1" "^$2"
  say "  node $1 no longer reports the problem"
}

# Checks that the nodes other than NODE grant a new lock, and prints how long that took.
others_serve() {
  local node=$1 list="" other begun=$EPOCHREALTIME
  for other in $(others "$node"); do list+=",$(url "$other")"; done
  wait_until "$HEALED_WITHIN" "a new lock is granted without node $node" grant_a_new_lock "${list#,}"
  say "  without node $node, a new lock was granted after $(seconds_since "$begun") s"
}

has_other_leader() {
  LEADER=
  poll_leader_without "$1"
  [[ -n $LEADER && $LEADER != "$1" ]]
}

# Asks the other nodes for the leader.
poll_leader_without() {
  local node
  for node in $(others "$1"); do
    LEADER=$(ask "$node" /v1/cluster | jq -r '.leader_id // empty') || LEADER=
    [[ -z $LEADER ]] || return 0
  done
}

# Waits up to SECONDS for a leader other than NODE.
another_leads() {
  local begun=$EPOCHREALTIME
  wait_until "$2" "another node than $1 leads" has_other_leader "$1"
  say "  node $LEADER leads instead of node $1 after $(seconds_since "$begun") s"
}

# --- For scenarios: descriptors, memory, bad clients ----------------------------------------------------------------

open_descriptors() { find "/proc/$(pid_of "$1")/fd" -mindepth 1 | wc -l; }
memory_of() { awk '/^RssAnon:/ { print 1024 * $2 }' "/proc/$(pid_of "$1")/status"; }
clients_of() { ask "$1" /metrics | awk '$1 == "holdfast_http_connections" { print $2 }'; }

# Limits a node's file descriptors until heal.
limit_descriptors() { prlimit --pid "$(pid_of "$1")" --nofile="$2:"; }

# Limits a node's memory to BYTES until heal. The kernel kills the node if it needs more.
limit_memory() {
  local group
  group=$(memory_group "$1")
  mkdir -p "$group"
  pid_of "$1" >"$group/cgroup.procs"
  # File pages are reclaimed first. If that is not enough, cgroup v1 rejects the limit and v2 kills the process.
  echo "$2" >"$group/$(memory_limit_file)"
}

has_memory_groups() { [[ -e /sys/fs/cgroup/memory/memory.limit_in_bytes ]] || grep -qw memory /sys/fs/cgroup/cgroup.controllers; }
memory_limit_file() { if [[ -d /sys/fs/cgroup/memory ]]; then echo memory.limit_in_bytes; else echo memory.max; fi; }
memory_group() {
  local root=/sys/fs/cgroup
  [[ ! -d $root/memory ]] || root=$root/memory
  echo "$root/hfchaos-$ID-$1"
}

# Bad clients connect to NODE: see tests/chaos/shims/bad_clients.py for WHAT. They stay until heal or stop_bad_clients.
start_bad_clients() {
  local node=$1
  shift
  : >"$WORK/bad-clients.out"
  exec_in hub prlimit --nofile=16384 tests/chaos/shims/bad_clients.py ${BAD_CLIENTS_AT:+--from "$BAD_CLIENTS_AT"} \
    "$(address "$node")" 7101 7201 "$@" >>"$WORK/bad-clients.out" 2>&1 &
  BAD_CLIENTS_PID=$!
  wait_until 90 "the bad clients are connected: $(tail -n 3 "$WORK/bad-clients.out")" are_bad_clients_ready "$node"
}

# Also succeeds if the node has exited, because the clients will then never be ready.
are_bad_clients_ready() { grep -q ready "$WORK/bad-clients.out" || ! is_running "$1"; }

# Bad clients get their own address, so that only their traffic can be dropped.
add_bad_clients_address() {
  BAD_CLIENTS_AT=$(address 253)
  ip -n "$(namespace hub)" addr add "$BAD_CLIENTS_AT/24" dev br0
}

has_few_clients() { (($(clients_of "$1") <= $2)); }

# --- Healing ----- --------------------------------------------------------------------------------------------------

heal_degraded() {
  local node
  stop_bad_clients
  for node in $(nodes); do
    ! is_running "$node" || limit_descriptors "$node" "${DESCRIPTORS:-4096}"
    [[ ! -d $(memory_group "$node") ]] || echo -1 >"$(memory_group "$node")/$(memory_limit_file)" 2>/dev/null ||
      echo max >"$(memory_group "$node")/$(memory_limit_file)"
  done
}

stop_bad_clients() {
  [[ -n ${BAD_CLIENTS_PID:-} ]] || return 0
  kill -KILL "$BAD_CLIENTS_PID" 2>/dev/null || true
  wait "$BAD_CLIENTS_PID" 2>/dev/null || true
  BAD_CLIENTS_PID=
}

remove_memory_limits() {
  local node
  for node in $(nodes); do
    [[ ! -d $(memory_group "$node") ]] || rmdir "$(memory_group "$node")" 2>/dev/null || true
  done
}
