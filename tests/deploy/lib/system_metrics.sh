# shellcheck shell=bash
# Checks the metrics that alerts need and that come from the operating system, which a sandbox could hide. Sourced.

# Prints the system metrics that are missing from the file SCRAPE.
missing_system_metrics() {
  local scrape=$1 name names
  names=$(grep -oE '\b(holdfast_disk|process)_[a-z_]+[a-z]' monitoring/alerts.yml | sort -u)
  for name in ${names:?the alerts name no metric of the system}; do
    grep -qE "^${name}[{ ]" "$scrape" || echo "$name"
  done
}
