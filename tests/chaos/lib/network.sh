# shellcheck shell=bash
# The network of scripts/chaos: a namespace for each node and one for the clients, joined by a bridge, and its faults.
# Nothing of it touches the machine's own network. Sourced by scripts/chaos.

readonly CLIENTS_AT=254

namespace() { echo "hfchaos-$ID-$1"; }

# Avoid `ip netns exec`: it copies all mounts, which would keep a disk mounted after a simulated power failure.
in_node() {
  local node=$1
  shift
  nsenter --net="/run/netns/$(namespace "$node")" "$@"
}

in_hub() { in_node hub "$@"; }

# For background commands: replaces the shell, so that $! is the command's pid.
exec_in() {
  local node=$1
  shift
  exec nsenter --net="/run/netns/$(namespace "$node")" "$@"
}

set_up_network() {
  local node
  ip netns add "$(namespace hub)"
  for node in $(nodes); do ip netns add "$(namespace "$node")"; done
  if [[ ${WIRE:-bridge} == slow ]]; then create_slow_wire; else create_bridge; fi
  for node in $(nodes) hub; do
    ip -n "$(namespace "$node")" link set lo up
    in_node "$node" nft 'add table inet chaos; add chain inet chaos in { type filter hook input priority 0; }'
  done
}

create_bridge() {
  local node hub
  hub=$(namespace hub)
  ip -n "$hub" link add br0 type bridge
  ip -n "$hub" addr add "$(address $CLIENTS_AT)/24" dev br0
  ip -n "$hub" link set br0 up
  for node in $(nodes); do
    ip -n "$hub" link add "node$node" type veth peer name eth0 netns "$(namespace "$node")"
    ip -n "$hub" link set "node$node" master br0 up
    ip -n "$(namespace "$node")" addr add "$(address "$node")/24" dev eth0
    ip -n "$(namespace "$node")" link set eth0 up
  done
}

# Slow links without netem: tests/chaos/shims/slow_wire.py relays every packet.
create_slow_wire() {
  local node hosts
  mapfile -t hosts < <(nodes)
  exec_in hub tests/chaos/shims/slow_wire.py --control "$WORK/wire" "$CLIENTS_AT" "${hosts[@]}" >"$WORK/wire.out" 2>&1 &
  WIRE_PID=$!
  wait_until 10 "the slow link is ready: $(cat "$WORK/wire.out" 2>/dev/null)" grep -q ready "$WORK/wire.out"
  for node in $(nodes); do
    ip -n "$(namespace hub)" link set "wire$node" netns "$(namespace "$node")"
    ip -n "$(namespace "$node")" addr add "$(address "$node")/24" dev "wire$node"
    ip -n "$(namespace "$node")" link set "wire$node" mtu 1400 up
  done
  ip -n "$(namespace hub)" addr add "$(address $CLIENTS_AT)/24" dev "wire$CLIENTS_AT"
  ip -n "$(namespace hub)" link set "wire$CLIENTS_AT" mtu 1400 up
}

remove_network() {
  local node
  [[ -z ${WIRE_PID:-} ]] || kill "$WIRE_PID" 2>/dev/null || true
  [[ -z ${WIRE_PID:-} ]] || wait "$WIRE_PID" 2>/dev/null || true
  WIRE_PID=
  for node in $(nodes) hub; do ip netns del "$(namespace "$node")" 2>/dev/null || true; done
}

# --- For scenarios. A cut silently drops packets at the receiver --------------------------------------------

drop_at() { # NODE, and what to drop, in the language of nft
  local node=$1
  shift
  in_node "$node" nft "add rule inet chaos in $* drop"
}

# Packets of node A no longer reach node B; those of B still reach A.
cut_one_way() { drop_at "$2" ip saddr "$(address "$1")"; }
cut() { cut_one_way "$1" "$2" && cut_one_way "$2" "$1"; }

# Node A can no longer connect to the peer port of node B. Connections that B opens still work.
block_peer_port() { drop_at "$2" ip saddr "$(address "$1")" tcp dport 7201; }

# Partitions two groups of nodes from each other: split '1 2' '3 4 5'
split() {
  local a b
  for a in $1; do for b in $2; do cut "$a" "$b"; done; done
}

# Partitions a node from its peers. Clients can still reach it.
isolate() { split "$1" "$(others "$1")"; }

# Partitions a node from the clients. Its peers can still reach it.
cut_clients_off() { drop_at "$1" ip saddr "$(address $CLIENTS_AT)"; }

# Drops this percentage of a node's incoming packets.
lose() { drop_at "$1" numgen random mod 100 '<' "$2"; }

# Sets the default DELAY and JITTER of all links, in milliseconds per direction. Requires WIRE=slow.
slow_down() {
  { printf '%s %s\n' "$1" "$2" && cat "$WORK/distances" 2>/dev/null; } >"$WORK/wire.new" || true
  mv "$WORK/wire.new" "$WORK/wire"
}

# From now on two nodes are DELAY milliseconds apart, each way, over a line of MBIT Mbit/s: set_distance A B DELAY MBIT.
# Healing leaves this as it is. For scenarios with WIRE=slow.
set_distance() {
  printf '%s\n' "$*" >>"$WORK/distances"
  slow_down 0 0
}

heal_network() {
  local node
  for node in $(nodes) hub; do in_node "$node" nft flush chain inet chaos in; done
  [[ ${WIRE:-bridge} != slow ]] || slow_down 0 0
}
