# shellcheck shell=bash
# Nodes that are sick and go on: what makes them so, and whether they say it. Sourced by scripts/chaos.

# What ails a node must be said so many seconds after it began.
readonly SAID_WITHIN=20
declare -A LOG_LINES=()
STRANGERS_PID=

# --- For scenarios: what a sick node has to say, and the others to do -----------------------------------------------

# From now on `says` looks at what a node's log gets.
listen_to() { LOG_LINES[$1]=$(node_log "$1" | wc -l); }

node_log() { cat "$WORK/node-$1.log"; }
new_in_log() { node_log "$1" | tail -n "+$((${LOG_LINES[$1]} + 1))"; }
# No pipes: what writes into one that grep has left early has failed.
log_has() { grep -qE "$2" <(new_in_log "$1"); }
metric_is() { grep -qxE "$2" <(ask "$1" /metrics); }
readiness_has() { ask "$1" '/readyz?verbose' >"$WORK/readiness" && grep -qE "$2" "$WORK/readiness"; }
readiness_lacks() { ask "$1" '/readyz?verbose' >"$WORK/readiness" && ! grep -qE "$2" "$WORK/readiness"; }

# NODE says what ails it: LOG is in what its log got since `listen_to`, a line of its metrics is METRIC, a line of
# /readyz?verbose begins with READINESS. All are extended regular expressions.
says() {
  local node=$1 begun=$EPOCHREALTIME line
  wait_until "$SAID_WITHIN" "node $node's /readyz?verbose says $4" readiness_has "$node" "^$4"
  line=$(grep -m 1 -E "^$4" "$WORK/readiness")
  say "  node $node says: ${line:0:160}"
  wait_until "$SAID_WITHIN" "node $node has the metric $3" metric_is "$node" "$3"
  wait_until "$SAID_WITHIN" "node $node's log says $2" log_has "$node" "$2"
  say "  node $node said it in /readyz?verbose, metric and log after $(seconds_since "$begun") s"
}

# NODE does not say it any more, without anybody's doing.
says_no_more() {
  wait_until 40 "node $1's /readyz?verbose stops to say $2" readiness_lacks "$1" "^$2"
  say "  node $1 does not say it any more"
}

# A new lock is granted through every node but NODE: says how long that took.
others_serve() {
  local node=$1 list="" other begun=$EPOCHREALTIME
  for other in $(others "$node"); do list+=",$(url "$other")"; done
  wait_until "$HEALED_WITHIN" "a new lock is granted by the others than node $node" grant_a_new_lock "${list#,}"
  say "  beside node $node a new lock was granted after $(seconds_since "$begun") s"
}

leads_no_more() {
  LEADER=
  look_for_leader_beside "$1"
  [[ -n $LEADER && $LEADER != "$1" ]]
}

# As the others know it.
look_for_leader_beside() {
  local node
  for node in $(others "$1"); do
    LEADER=$(ask "$node" /v1/cluster | jq -r '.leader_id // empty') || LEADER=
    [[ -z $LEADER ]] || return 0
  done
}

# Another node than NODE leads, within SECONDS.
another_leads() {
  local begun=$EPOCHREALTIME
  wait_until "$2" "another node than $1 leads" leads_no_more "$1"
  say "  node $LEADER leads instead of node $1 after $(seconds_since "$begun") s"
}

# --- For scenarios: descriptors, memory, strangers ------------------------------------------------------------------

open_descriptors() { find "/proc/$(pid_of "$1")/fd" -mindepth 1 | wc -l; }
memory_of() { awk '/^RssAnon:/ { print 1024 * $2 }' "/proc/$(pid_of "$1")/status"; }
clients_of() { ask "$1" /metrics | awk '$1 == "holdfast_http_connections" { print $2 }'; }

# A node may have so many descriptors from now on, until heal.
limit_descriptors() { prlimit --pid "$(pid_of "$1")" --nofile="$2:"; }

# A node may have so many BYTES of memory from now on, until heal; the kernel ends it if that is not enough.
limit_memory() {
  local group
  group=$(memory_group "$1")
  mkdir -p "$group"
  pid_of "$1" >"$group/cgroup.procs"
  # The pages of files go first. If what is left does not fit, version 1 refuses and version 2 ends the process.
  echo "$2" >"$group/$(memory_limit_file)"
}

has_memory_groups() { [[ -e /sys/fs/cgroup/memory/memory.limit_in_bytes ]] || grep -qw memory /sys/fs/cgroup/cgroup.controllers; }
memory_limit_file() { if [[ -d /sys/fs/cgroup/memory ]]; then echo memory.limit_in_bytes; else echo memory.max; fi; }
memory_group() {
  local root=/sys/fs/cgroup
  [[ ! -d $root/memory ]] || root=$root/memory
  echo "$root/hfchaos-$ID-$1"
}

# Strangers come to NODE: see tests/chaos/shims/bad_clients.py for WHAT. They stay until heal or send_strangers_away.
let_strangers_in() {
  local node=$1
  shift
  : >"$WORK/strangers.out"
  become_in hub prlimit --nofile=16384 tests/chaos/shims/bad_clients.py ${STRANGERS_AT:+--from "$STRANGERS_AT"} \
    "$(address "$node")" 7101 7201 "$@" >>"$WORK/strangers.out" 2>&1 &
  STRANGERS_PID=$!
  wait_until 90 "the strangers are there: $(tail -n 3 "$WORK/strangers.out")" are_strangers_there "$node"
}

# Or the node has ended, so that they never will be.
are_strangers_there() { grep -q ready "$WORK/strangers.out" || ! is_running "$1"; }

send_strangers_away() { remove_strangers; }

# An address of their own for strangers, so that the way to it alone can be cut.
give_strangers_an_address() {
  STRANGERS_AT=$(address 253)
  ip -n "$(namespace hub)" addr add "$STRANGERS_AT/24" dev br0
}

has_few_clients() { (($(clients_of "$1") <= $2)); }

# --- The end of it --------------------------------------------------------------------------------------------------

heal_sickness() {
  local node
  remove_strangers
  for node in $(nodes); do
    ! is_running "$node" || limit_descriptors "$node" "${DESCRIPTORS:-4096}"
    [[ ! -d $(memory_group "$node") ]] || echo -1 >"$(memory_group "$node")/$(memory_limit_file)" 2>/dev/null ||
      echo max >"$(memory_group "$node")/$(memory_limit_file)"
  done
}

remove_strangers() {
  [[ -n ${STRANGERS_PID:-} ]] || return 0
  kill -KILL "$STRANGERS_PID" 2>/dev/null || true
  wait "$STRANGERS_PID" 2>/dev/null || true
  STRANGERS_PID=
}

remove_memory_limits() {
  local node
  for node in $(nodes); do
    [[ ! -d $(memory_group "$node") ]] || rmdir "$(memory_group "$node")" 2>/dev/null || true
  done
}
