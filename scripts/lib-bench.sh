# shellcheck shell=bash
# What measurements have in common: the programs, a folder for the run, and words about the machine.
# Sourced, with the repository as the working folder.

# Of the peers, as facts for `describe`.
VERSIONS=()
readonly BUILT=${CARGO_TARGET_DIR:-target}/release

say() { printf '%s: %s\n' "$(basename "$0")" "$*" >&2; }

fail() {
  say "FAILED: $*"
  exit 1
}

# Sets WORK, which goes with the script, and HOLDFAST_BIN.
prepare() {
  say 'building'
  cargo build --quiet --release --locked -p bench-peers -p holdfast
  HOLDFAST_BIN=$(realpath "${HOLDFAST_BIN:-$BUILT/holdfast}")
  WORK=$(mktemp -d "$(realpath "$BUILT")/bench.XXXXXX")
  trap 'rm -rf --one-file-system "$WORK"' EXIT
  PEER_FILES=$WORK/packages
  # Each client has a connection of its own, and some peers want three.
  ulimit -n "$(ulimit -Hn)"
}

# Runs apt-get on the packages of Debian 13, with lists of this run's own. The machine's packages are not touched.
debian_13() {
  apt-get --quiet=2 --option APT::Sandbox::User=root --option "Dir::Etc::SourceList=$WORK/apt/sources.list" \
    --option Dir::Etc::SourceParts=- --option "Dir::State::Lists=$WORK/apt/lists" --option Dir::State::status=/dev/null \
    --option "Dir::Cache=$WORK/apt" "$@" >&2
}

# Unpacks a PACKAGE of Debian 13 with its dependencies to PEER_FILES, and records its version as NAME.
fetch_from_debian() {
  local name=$1 package=$2 archive
  say "fetching $package"
  mkdir -p "$PEER_FILES" "$WORK"/apt/{lists,archives}/partial
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] ${DEBIAN_MIRROR:-http://deb.debian.org/debian} trixie main" \
    >"$WORK/apt/sources.list"
  debian_13 update
  debian_13 --yes --no-install-recommends --download-only install "$package" || fail "apt-get cannot fetch $package"
  VERSIONS+=("$name=$(dpkg-deb --field "$WORK/apt/archives/${package}_"*.deb Version)")
  for archive in "$WORK"/apt/archives/*.deb; do dpkg-deb --extract "$archive" "$PEER_FILES"; done
}

# Installs the newest Redis of conda-forge in WORK, and records its version.
fetch_redis() {
  say 'fetching redis-server'
  command -v micromamba >/dev/null || fail 'Redis comes from conda-forge: install micromamba'
  micromamba create --yes --quiet --prefix "$WORK/redis" --channel conda-forge redis-server >&2
  VERSIONS+=("Redis=$("$WORK/redis/bin/redis-server" --version | sed 's/.* v=\([^ ]*\).*/\1/')")
}

generator() { "$BUILT/bench-peers" "$@"; }

# Prints what the numbers depend on, and sets ABOUT to options that say the same.
describe() {
  local changed='' fact facts
  [[ -z $(git status --porcelain --untracked-files=no) ]] || changed=', with changes'
  facts=(
    "date=$(date --utc +%F)"
    "commit=$(git rev-parse --short=12 HEAD)$changed"
    "machine=$(nproc) cores ($(sed -n 's/^model name\s*: //p' /proc/cpuinfo | head -n 1)), $(
      awk '/^MemTotal/ { print int($2 / 1048576 + 0.5) }' /proc/meminfo
    ) GiB, Linux $(uname -r), $(findmnt --noheadings --output FSTYPE --target "$WORK")"
    "load before=$(cut -d ' ' -f 1-3 /proc/loadavg)"
    "${VERSIONS[@]}"
  )
  ABOUT=()
  for fact in "${facts[@]}"; do
    printf '%s: %s\n' "${fact%%=*}" "${fact#*=}"
    ABOUT+=(--about "$fact")
  done
}
