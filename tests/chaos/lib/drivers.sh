# shellcheck shell=bash
# For the scenario `clients`: builds the conformance drivers, and talks to their judge in clients/conformance/chaos.
# Sourced. Expects WORK and CALLED_FROM, and DRIVER and WITHOUT, which may be empty.

# shellcheck source=scripts/lib/npm.sh
source scripts/lib/npm.sh

JUDGED_CLIENTS=()

prepare_drivers() {
  if [[ -n $DRIVER ]]; then
    JUDGED_CLIENTS=(--client driver "cd ${CALLED_FROM@Q} && $DRIVER" "$WITHOUT")
    return
  fi
  local tool language
  for tool in python3 go node npm mvn javac cargo; do
    command -v "$tool" >/dev/null || fail "$tool was not found. Run scripts/install-deps, or select one client with --driver"
  done
  say "  building the drivers"
  for language in python go typescript java rust; do "prepare_${language}_driver"; done
}

# add_driver NAME WITHOUT COMMAND...
add_driver() {
  local command=("${@:3}")
  JUDGED_CLIENTS+=(--client "$1" "exec ${command[*]@Q}" "$2")
}

prepare_python_driver() {
  local venv=${CARGO_TARGET_DIR:-target}/python/driver
  if ! "$venv/bin/python" -c 'import h11' 2>/dev/null; then
    python3 -m venv --clear "$venv"
    "$venv/bin/pip" install --quiet --disable-pip-version-check --constraint clients/python/requirements-dev.txt h11
  fi
  add_driver python '' env PYTHONPATH=clients/python/src "$venv/bin/python" -X "pycache_prefix=$venv/cache" \
    clients/python/tests/driver.py sync
}

# With the flags of clients/go/check, so that the standard library is not compiled again.
prepare_go_driver() {
  CGO_ENABLED=1 CC=${CC:-gcc} GOTOOLCHAIN=local GOWORK=off \
    go -C clients/go build -race -buildvcs=false -o "$WORK/go-driver" ./internal/driver
  add_driver go '' "$WORK/go-driver"
}

prepare_typescript_driver() {
  if is_outdated clients/typescript/dist/cjs/package.json clients/typescript/src; then
    use_npm_tools
    (cd clients/typescript && node build.js)
  fi
  add_driver typescript '' node clients/typescript/tests/driver.js
}

prepare_java_driver() {
  local version jar
  version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
  jar=clients/java/client/target/holdfast-client-$version.jar
  if is_outdated "$jar" clients/java/client/src; then
    mvn --batch-mode --quiet --file clients/java --projects client package
  fi
  javac -cp "$jar" -d "$WORK/java-driver" clients/java/tests/src/test/java/holdfast/conformance/Driver.java
  add_driver java '' java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$jar:$WORK/java-driver" holdfast.conformance.Driver
}

# The driver is part of the client's tests. CARGO_ARTIFACTS may name the JSON messages of a build that has made them.
prepare_rust_driver() {
  local artifacts=${CARGO_ARTIFACTS:-$WORK/artifacts.json} tests
  [[ -n ${CARGO_ARTIFACTS:-} ]] ||
    cargo test --quiet --locked --no-run -p holdfast-client --test client --message-format json-render-diagnostics >"$artifacts"
  tests=$(jq -r 'select(.target.src_path // "" | endswith("holdfast-client/tests/client/main.rs")).executable' "$artifacts")
  add_driver rust close "$tests" --exact conformance::driver --ignored --nocapture --quiet
}

# is_outdated PRODUCT SOURCES
is_outdated() { [[ ! -e $1 || -n $(find "$2" -newer "$1" -print -quit) ]]; }

# The judge and its drivers have an /etc/hosts of their own, and end with the scenario.
start_client_judge() {
  { cat clients/conformance/chaos/hosts && echo "127.0.0.1 $HOSTNAME"; } >"$WORK/hosts"
  # shellcheck disable=SC2016 # The inner shell expands them.
  coproc CLIENT_JUDGE {
    exec_in hub unshare --mount sh -c 'mount --bind "$0" /etc/hosts && exec "$@"' "$WORK/hosts" \
      env RESOLV_MULTI=on setpriv --pdeathsig TERM python3 -B clients/conformance/chaos/judge.py \
      --endpoints "$(endpoints)" --spans "$WORK/spans.jsonl" "${JUDGED_CLIENTS[@]}" 2>"$WORK/drivers.log"
  }
  CLIENT_JUDGE_PROCESS=$!
}

# Runs one step in all drivers.
drivers() {
  [[ -v 'CLIENT_JUDGE[1]' ]] && echo "$*" >&"${CLIENT_JUDGE[1]}" && read -r -u "${CLIENT_JUDGE[0]}" && return
  report_client_failure
}

await_client_verdict() {
  echo verdict >&"${CLIENT_JUDGE[1]}"
  wait "$CLIENT_JUDGE_PROCESS" || report_client_failure
  grep ' holds; ' "$WORK/drivers.log" | sed 's/^/chaos:   /'
}

report_client_failure() {
  tail -n 40 "$WORK/drivers.log" | sed 's/^/chaos:   /' >&2
  fail "the client checks failed; see drivers.log and spans.jsonl"
}
