# shellcheck shell=bash
# Checks the cluster's reported health and the alerts of a real Prometheus. Sourced by scripts/chaos.

# Alerts must fire after a fault, and clear after it heals, within this many seconds.
readonly NOTICED_WITHIN=60
readonly PROMETHEUS_AT=127.0.0.1:9090
# A busy machine or a small test disk causes these. They count only in a scenario that expects them.
readonly ALERTS_OF_THE_MACHINE='SyncsSlow|CommandsSlow|DiskNearlyFull'
PROMETHEUS_PID=
# The alerts that were expected since the last heal.
EXPECTED_ALERTS=

# --- For scenarios -------------------------------------------------------------------------------------------------

# Waits until the cluster is unhealthy and an alert fires whose name after "Holdfast" matches this regular expression.
expect_unhealthy() {
  judge "the health is not ok" is_unhealthy
  expect_alert "$1"
}

# Waits only for the alert. Use it for faults that do not affect the health status, or that no node can report.
expect_alert() {
  EXPECTED_ALERTS+="|$1"
  [[ -z $PROMETHEUS_PID ]] || judge "the alert $1 fires" is_firing "$1"
}

# --- The judge -----------------------------------------------------------------------------------------------------

expect_quiet() {
  [[ -n $EXPECTED_ALERTS ]] || return 0
  judge "the health is ok at every node" is_healthy
  [[ -z $PROMETHEUS_PID ]] || judge "no alert fires" is_quiet
  EXPECTED_ALERTS=
}

# Waits for a check that prints what it observes. Extends the scenario by the time spent, so that it injects no fewer
# faults.
judge() {
  local what=$1 begun=$SECONDS seen
  shift
  until seen=$("$@"); do
    ((SECONDS < begun + NOTICED_WITHIN)) || fail "not in time: $what. Seen: $seen"
    sleep 0.3
  done
  seen=${seen//$'\n'/, }
  say "  $what${seen:+: ${seen:0:200}}"
  SCENARIO_END=$((SCENARIO_END + SECONDS - begun))
}

health_at() { ask "$1" /v1/cluster | jq --exit-status --raw-output '.health | [.status] + .reasons | join("; ")'; }

# Succeeds if some node reports a health other than ok. A node that does not respond does not count.
is_unhealthy() {
  local node health
  for node in $(nodes); do
    if health=$(health_at "$node") && [[ -n $health && $health != ok ]]; then echo "$health" && return; fi
  done
  return 1
}

is_healthy() {
  local node health
  for node in $(nodes); do
    health=$(health_at "$node")
    [[ $health == ok ]] || { echo "node $node: $health" && return 1; }
  done
}

# The clients misbehave on purpose, so the alerts about their locks are left out.
firing_alerts() {
  in_hub curl --silent --fail --max-time 5 "http://$PROMETHEUS_AT/api/v1/rules" | jq --raw-output \
    '.data.groups[] | select(.name != "holdfast-locks") | .rules[] | select(.state == "firing") | .name | ltrimstr("Holdfast")'
}

is_firing() {
  local firing
  firing=$(firing_alerts) && echo "$firing" && grep -qxE "$1" <<<"$firing"
}

is_quiet() {
  local firing ignored=$ALERTS_OF_THE_MACHINE
  # A failed write stops the node store until the next start, so its alert is still true.
  [[ ! $EXPECTED_ALERTS =~ DiskFull|LogUnwritable|ClientsCrowded ]] || ignored+='|OwnStoreDamaged'
  firing=$(firing_alerts) || return
  [[ -z $firing ]] || { ! grep -vxE "$ignored" <<<"$firing" && ! grep -xE "${EXPECTED_ALERTS#|}" <<<"$firing"; }
}

# Fails if a node has found a replica mismatch. The logs also cover the processes that were killed.
expect_equal_replicas() {
  local node found
  for node in $(nodes); do
    if found=$(grep -a -m 1 -E 'the replicas differ|^holdfast_replica_mismatches_total [1-9]' <(node_log "$node"; ask "$node" /metrics)); then
      fail "node $node reports a replica mismatch: $found"
    fi
  done
  # A short scenario can end before the nodes have compared their tables.
  found=$(for node in $(nodes); do ask "$node" /debug/digest || true; done |
    jq --slurp --compact-output 'group_by(.applied_index)[] | select(unique_by(.digest) | length > 1)')
  [[ -z $found ]] || fail "the nodes have different digests at the same log index: $found"
}

is_judged() { [[ $COMPOSE == no ]] && grep -qE 'expect_(unhealthy|alert)' "tests/chaos/scenarios/$1"; }

# Starts Prometheus with the shipped alert rules, with their durations shortened from minutes to seconds.
start_prometheus() {
  local targets
  sed -E '/^ +for: /d; s/\[[0-9]+m\]/[5s]/g; s/(last_contact_seconds\)? >) 30/\1 2/' monitoring/alerts.yml >"$WORK/alerts.yml"
  targets=$(endpoints | jq --raw-input --compact-output 'split(",") | map(ltrimstr("http://"))')
  cat >"$WORK/prometheus.yml" <<YAML
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [alerts.yml]
scrape_configs: [{job_name: holdfast, static_configs: [{targets: $targets}]}]
YAML
  exec_in hub prometheus --config.file="$WORK/prometheus.yml" --storage.tsdb.path="$WORK/prometheus" \
    --web.listen-address="$PROMETHEUS_AT" >"$WORK/prometheus.log" 2>&1 &
  PROMETHEUS_PID=$!
}
