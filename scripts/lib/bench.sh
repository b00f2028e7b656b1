# shellcheck shell=bash
# For scripts/bench: builds and fetches the programs, makes the run's directory, and describes the machine.
# Sourced, with the repository as the working directory.

# shellcheck source=scripts/lib/debian.sh
source scripts/lib/debian.sh

# The peers' versions, as NAME=VERSION.
VERSIONS=()
TARGET=$(realpath -m "${CARGO_TARGET_DIR:-target}")
CACHE=$(realpath -m "${BENCH_CACHE:-$TARGET/bench-cache}")
readonly TARGET CACHE JARS=$CACHE/libcurator-recipes-java/usr/share/java

say() { printf '%s: %s\n' "$(basename "$0")" "$*" >&2; }

fail() {
  say "FAILED: $*"
  exit 1
}

# Sets HOLDFAST_BIN, by default to the binary that the release packages contain.
build_program() {
  if [[ -z ${HOLDFAST_BIN:-} ]]; then
    say 'building holdfast'
    HOLDFAST_BIN=$TARGET/holdfast-static
    scripts/build-static dist "$HOLDFAST_BIN"
  fi
  HOLDFAST_BIN=$(realpath -e "$HOLDFAST_BIN")
}

build_generator() {
  [[ -z ${BENCH_GENERATOR:-} ]] || return 0
  say 'building the load generator'
  cargo build --quiet --release --locked -p bench-peers
}

generator() { "${BENCH_GENERATOR:-$TARGET/release/bench-peers}" "$@"; }

# Builds WORK/bench-fleet, with the Go client of the commit BENCH_CLIENT if that is set.
build_fleet_generator() {
  local client=$PWD/clients/go commit
  command -v go >/dev/null || fail 'the fleet benchmark needs Go: run scripts/install-deps'
  if [[ -n ${BENCH_CLIENT:-} ]]; then
    commit=$(git rev-parse --quiet --verify "$BENCH_CLIENT^{commit}") || fail "BENCH_CLIENT is not a commit: $BENCH_CLIENT"
    client=$CACHE/go-client-$commit
    mkdir -p "$client"
    git archive "$commit:clients/go" | tar --extract --touch --directory "$client"
  fi
  VERSIONS+=("Go client=${BENCH_CLIENT:-working tree}")
  go -C benches/fleet mod edit -replace "holdfast.example/holdfast=$client" -print >"$WORK/fleet.mod"
  CGO_ENABLED=0 GOWORK=off go -C benches/fleet build -buildvcs=false -modfile "$WORK/fleet.mod" -o "$WORK/bench-fleet"
}

# Sets WORK to a directory that is removed on exit.
create_work_directory() {
  mkdir -p "$TARGET" "$CACHE"
  WORK=$(mktemp -d "$TARGET/bench.XXXXXX")
  trap 'rm -rf --one-file-system "$WORK"' EXIT
}

# Builds Holdfast and the load generator, and creates WORK.
prepare() {
  build_program
  build_generator
  create_work_directory
  # Each client has its own connection, a Redlock client three.
  ulimit -n "$(ulimit -Hn)"
}

# Runs apt-get on the packages of Debian 13, with temporary package lists. The machine's packages are not touched.
debian_13() {
  apt-get --quiet=2 --option APT::Sandbox::User=root --option "Dir::Etc::SourceList=$WORK/apt/sources.list" \
    --option Dir::Etc::SourceParts=- --option "Dir::State::Lists=$WORK/apt/lists" --option Dir::State::status=/dev/null \
    --option "Dir::Cache=$WORK/apt" "$@" >&2
}

# Unpacks a PACKAGE of Debian 13 and its Java and Go libraries to CACHE/PACKAGE, unless it is there.
fetch_from_debian() {
  local package=$1 directory=$CACHE/$1 archive mirror
  [[ ! -d $directory ]] || return 0
  say "fetching $package"
  mirror=$(debian_mirror)
  mkdir -p "$directory.new" "$WORK"/apt/{lists,archives}/partial
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >"$WORK/apt/sources.list"
  debian_13 update
  debian_13 --yes --no-install-recommends --download-only install "$package" || fail "apt-get cannot fetch $package"
  for archive in "$WORK"/apt/archives/*.deb; do
    [[ $archive == */"$package"_* || $archive == *-java_* || $archive == */golang-*-dev_* ]] || continue
    dpkg-deb --extract "$archive" "$directory.new"
    dpkg-deb --show "$archive" >>"$directory.new/versions"
  done
  rm "$WORK"/apt/archives/*.deb
  mv "$directory.new" "$directory"
}

# Prints the upstream version of a PACKAGE that was downloaded with FETCHED: debian_version FETCHED PACKAGE
debian_version() { sed -n "s/^$2\t\([0-9.]*\).*/\1/p" "$CACHE/$1/versions" | tail -n 1; }

# Installs the newest PACKAGE of conda-forge in CACHE/PACKAGE, unless its PROGRAM is there.
fetch_from_conda() {
  [[ ! -x $CACHE/$1/bin/$2 ]] || return 0
  say "fetching $1"
  command -v micromamba >/dev/null || fail "$1 comes from conda-forge: install micromamba"
  micromamba create --yes --quiet --prefix "$CACHE/$1" --channel conda-forge "$1" >&2
}

# The etcd binary to measure, and the version that it reports.
ETCD='' ETCD_VERSION=''

use_etcd() {
  [[ -f $1 && -x $1 ]] || fail "$1 is not an executable file"
  ETCD=$(realpath "$1")
  ETCD_VERSION=$("$ETCD" --version | sed -n 's/^etcd Version: //p') || true
  [[ -n $ETCD_VERSION ]] || fail "$1 is not an etcd server: its --version does not print 'etcd Version'"
}

# Each of the following three adds the generator's options for one peer to PROGRAMS.
PROGRAMS=()

fetch_redis() {
  local program=$CACHE/redis-server/bin/redis-server
  fetch_from_conda redis-server redis-server
  VERSIONS+=("Redis=$("$program" --version | sed 's/.* v=\([^ ]*\).*/\1/')")
  PROGRAMS+=(--redis "$program")
}

fetch_etcd() {
  local library=golang-etcd-server-dev source=benches/official-clients/etcd_load.go client
  client=$CACHE/etcd-load-$(cksum <"$source" | cut -d ' ' -f 1)
  if [[ -z $ETCD ]]; then
    fetch_from_debian etcd-server
    use_etcd "$CACHE/etcd-server/usr/bin/etcd"
  fi
  if [[ ! -x $client ]]; then
    fetch_from_debian "$library"
    fetch_from_conda go-nocgo go
    say "building the load generator on etcd's Go client"
    CGO_ENABLED=0 GO111MODULE=off GOPATH=$CACHE/$library/usr/share/gocode "$CACHE/go-nocgo/bin/go" build -o "$client" "$source"
  fi
  VERSIONS+=("etcd=$ETCD_VERSION" "clientv3=$(debian_version "$library" "$library")")
  PROGRAMS+=(--etcd "$ETCD" --etcd-client "$client")
}

fetch_zookeeper() {
  local package=libcurator-recipes-java source=benches/official-clients/CuratorLoad.java classes jars
  classes=$CACHE/curator-load-$(cksum <"$source" | cut -d ' ' -f 1)
  command -v javac >/dev/null || fail 'ZooKeeper and Curator need a JDK: run scripts/install-deps'
  fetch_from_debian "$package"
  # SLF4J wants one back end in the class path. This leaves slf4j-simple.
  rm -f "$JARS"/slf4j-{nop,log4j12,jcl,jdk14}*.jar
  jars=$JARS/'*'
  [[ -f $classes/CuratorLoad.class ]] || javac -proc:none -cp "$jars" -d "$classes" "$source"
  VERSIONS+=(
    "ZooKeeper=$(debian_version "$package" libzookeeper-java)"
    "Curator=$(debian_version "$package" "$package")"
    "Java=$(java --version | awk 'NR == 1 { print $2 }')"
  )
  PROGRAMS+=(--zookeeper "$jars" --curator "$classes:$jars")
}

# Prints date, commit, machine and versions, and sets ABOUT to the options that record them.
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
