# shellcheck shell=bash
# The metrics that alerts use and that a node reads from the system, so that a sandbox can hide them. Sourced.

# Prints those that are not in the file SCRAPE.
missing_system_metrics() {
  local scrape=$1 name names
  names=$(grep -oE '\b(holdfast_disk|process)_[a-z_]+[a-z]' monitoring/alerts.yml | sort -u)
  for name in ${names:?the alerts name no metric of the system}; do
    grep -qE "^${name}[{ ]" "$scrape" || echo "$name"
  done
}
