# shellcheck shell=bash
# Runs the scenarios on the containers of docker-compose.yml instead of local processes and namespaces. scripts/chaos
# --compose sources this file after scripts/lib/image.sh and the other libraries, whose functions it overrides.

# Overrides the helper that image.sh uses while it builds images.
quietly() {
  if ! "$@" >"$WORK/output" 2>&1; then
    cat "$WORK/output" >&2
    return 1
  fi
}

docker_compose() {
  if command -v docker-compose >/dev/null; then
    docker-compose --project-name "hfchaos$ID" "$@"
  else
    docker compose --project-name "hfchaos$ID" "$@"
  fi
}

# Scenarios that need special links, clocks or disks run only in namespaces. So do those with a memory limit, because a
# container's limit also counts the pages of the binary.
is_for_containers() { ! grep -qE '^export (WIRE|CLOCKS|DISKS|DIRECTORIES|REDIS|DRIVERS|NODES)=|limit_memory' "tests/chaos/scenarios/$1"; }

make_image() {
  WORK=$1
  export HOLDFAST_IMAGE=hfchaos$ID:latest
  import_runtime_base "hfchaos$ID-runtime:latest"
  build_image_around "$HOLDFAST_IMAGE" "hfchaos$ID-runtime:latest" "$BINARY"
}

remove_images() {
  docker image rm --force "$HOLDFAST_IMAGE" "$HOLDFAST_IMAGE-base" "hfchaos$ID-runtime:latest" >/dev/null 2>&1 || true
}

# --- Instead of namespaces -----------------------------------------------------------------------------------------

declare -A CONTAINERS=()
container() { echo "${CONTAINERS[$1]}"; }
pid_of() { docker inspect --format '{{.State.Pid}}' "$(container "$1")"; }

# Runs a host command in a container's network namespace.
in_node() {
  local node=$1
  shift
  nsenter --net="/proc/$(pid_of "$node")/ns/net" "$@"
}

in_hub() { "$@"; }

exec_in() { # Clients only, which are on this machine.
  shift
  exec "$@"
}

address() {
  if [[ $1 == "$CLIENTS_AT" ]]; then
    docker network inspect --format '{{(index .IPAM.Config 0).Gateway}}' "hfchaos${ID}_default"
  else
    docker inspect --format '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' "$(container "$1")"
  fi
}

url() { echo "https://127.0.0.1:${PORTS[$1 - 1]}"; }

curl() {
  command curl --cacert "$HOLDFAST_CERTS/ca.crt" --cert "$HOLDFAST_CERTS/tls.crt" --key "$HOLDFAST_CERTS/tls.key" "$@"
}

set_up_network() {
  read -r -a PORTS < <(python3 -c '
import socket
sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(3)]
print(*(s.getsockname()[1] for s in sockets))')
  export HOLDFAST_PORT_1=${PORTS[0]} HOLDFAST_PORT_2=${PORTS[1]} HOLDFAST_PORT_3=${PORTS[2]}
  export HOLDFAST_CERTS_OUT=$WORK/certs HOLDFAST_CERTS=$WORK/certs/operator
  # Nodes and clients use TLS. The bad clients of some scenarios speak plain HTTP.
  export HOLDFAST_TLS=both
}

add_chain() {
  in_node "$1" nft 'add table inet chaos; add chain inet chaos in { type filter hook input priority 0; }'
}

# A container that Docker has started again has a new network, without the chain.
heal_network() {
  local node
  for node in $(nodes); do
    ! is_running "$node" || in_node "$node" nft flush chain inet chaos in 2>/dev/null || add_chain "$node"
  done
}

remove_network() { docker_compose down --volumes --remove-orphans --timeout 5 >/dev/null 2>&1 || true; }

# --- Instead of processes ------------------------------------------------------------------------------------------

is_running() { [[ $(docker inspect --format '{{.State.Running}}' "$(container "$1")" 2>/dev/null) == true ]]; }

start_cluster() {
  local node
  quietly docker_compose up -d --no-build || fail "docker-compose up failed"
  for node in $(nodes); do CONTAINERS[$node]=$(docker_compose ps --quiet "n$node"); done
  for node in $(nodes); do
    add_chain "$node"
    limit_descriptors "$node" "${DESCRIPTORS:-4096}"
    wait_until 40 "node $node is ready" is_ready "$node"
  done
}

start_node() {
  docker start "$(container "$1")" >/dev/null
  wait_until 10 "the container of node $1 runs" is_running "$1"
  add_chain "$1"
  limit_descriptors "$1" "${DESCRIPTORS:-4096}"
}

stop() { docker pause "$(container "$1")" >/dev/null; }

resume() {
  [[ $(docker inspect --format '{{.State.Paused}}' "$(container "$1")") != true ]] ||
    docker unpause "$(container "$1")" >/dev/null
}

kill_nodes() {
  local node containers=()
  for node in "$@"; do containers+=("$(container "$node")"); done
  docker kill "${containers[@]}" >/dev/null
}

keep_logs() {
  local node
  for node in $(nodes); do docker logs "$(container "$node")" >"$WORK/node-$node.log" 2>&1 || true; done
}

prepare_data_dir() { :; }
remove_data_dirs() { :; }
heal_disks() { :; }
node_log() { docker logs "$(container "$1")" 2>&1; }

# --- Instead of limits and addresses of the machine's own -----------------------------------------------------------

# Runs as the node's user, who can inspect and limit the process even if the host's root cannot.
as_node() { setpriv --reuid 65532 --regid 65532 --clear-groups "$@"; }
open_descriptors() { as_node find "/proc/$(pid_of "$1")/fd" -mindepth 1 | wc -l; }
limit_descriptors() { as_node prlimit --pid "$(pid_of "$1")" --nofile="$2:"; }

# The address is on the containers' bridge, and is removed with it.
add_bad_clients_address() {
  local network
  network=$(docker network inspect --format '{{.Id}}' "hfchaos${ID}_default")
  BAD_CLIENTS_AT=$(address "$CLIENTS_AT")
  BAD_CLIENTS_AT=${BAD_CLIENTS_AT%.*}.253
  ip addr add "$BAD_CLIENTS_AT/32" dev "br-${network:0:12}"
}
