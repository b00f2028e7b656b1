# shellcheck shell=bash
# Runs the stages of scripts/test. A stage NAME is a function stage_NAME.
# Sourced. Expects LOGS, a directory for output and results, TEST_SKIPS_FILE, and NEEDS, which maps a stage to the stages that must
# pass before it. The stages in SHOWS_OUTPUT print their progress and their failures while they run.

declare -A SELECTED=()

select_stages() {
  local name needed
  for name in "$@"; do
    SELECTED[$name]=yes
    for needed in ${NEEDS[$name]:-}; do select_stages "$needed"; done
  done
}

reset_logs() {
  rm -rf "$LOGS"
  mkdir -p "$LOGS"
}

# Each argument is a list of stages. Runs the lists at the same time and waits for all of them.
side_by_side() {
  local list pids=()
  for list in "$@"; do
    # shellcheck disable=SC2086 # A list is split into its stages.
    in_order $list &
    pids+=($!)
  done
  wait "${pids[@]}"
}

# Runs the given stages in order, skipping unselected ones. A failure does not stop the later stages.
in_order() {
  local name
  for name in "$@"; do
    if [[ -v SELECTED[$name] ]]; then run_stage "$name"; fi
  done
}

run_stage() {
  local STAGE=$1 start=$SECONDS TIMEFORMAT='%0R %0U %0S' status result=passed wall user system
  printf '== %-10s starts at %d s\n' "$STAGE" "$start"
  # Bash ignores `set -e` inside a condition, so the stage must not be part of one.
  set +e
  { time call_and_log </dev/null; } 2>"$LOGS/$STAGE.time"
  status=$?
  set -e
  if ((status != 0)); then
    result=FAILED
    [[ -v SHOWS_OUTPUT[$STAGE] ]] || cat "$LOGS/$STAGE.log"
  elif [[ -e $LOGS/$STAGE.skipped ]]; then
    result="SKIPPED: $(<"$LOGS/$STAGE.skipped")"
  else
    touch "$LOGS/$STAGE.passed"
    [[ ! -e $LOGS/$STAGE.partial ]] || result='passed, with parts SKIPPED'
  fi
  read -r wall user system < <(tail -n 1 "$LOGS/$STAGE.time")
  printf '== %-10s from %4d s, wall %4d s, CPU %4d s, %s\n' "$STAGE" "$start" "$wall" $((user + system)) "$result" |
    tee -a "$LOGS/results"
}

call_and_log() {
  if [[ -v SHOWS_OUTPUT[$STAGE] ]]; then
    call_stage 2>&1 | tee "$LOGS/$STAGE.log" | show_progress
  else
    call_stage >"$LOGS/$STAGE.log" 2>&1
  fi
}

# Shortens the output of cargo and nextest. Cargo's own runner does not capture what the nodes of a passing test log.
show_progress() {
  local line passed=0 hidden=no test_output=''
  while IFS= read -r line; do
    [[ $line != 'test '* ]] || test_output=
    case $line in
      *' PASS ['* | 'test '*' ... ok' | ok) ((++passed % 100)) || echo "$passed tests have passed." ;;
      '  Executable '*) ;;
      'running '[0-9]*' test'*) hidden=yes test_output= ;;
      'test result: ok'*) ;;
      failures:) hidden=no && printf '%s\n' "$line" ;;
      # If a test aborts the process, only its own output has its name and the cause.
      'error: '*) printf '%s\n' "$test_output$line" && hidden=no test_output= ;;
      *) if [[ $hidden == yes ]]; then test_output+=$line$'\n'; else printf '%s\n' "$line"; fi ;;
    esac
  done
}

call_stage() (
  set -e
  local needed
  for needed in ${NEEDS[$STAGE]:-}; do
    [[ ! -e $LOGS/$needed.skipped ]] || skip "$(<"$LOGS/$needed.skipped")"
    [[ -e $LOGS/$needed.passed ]] || { echo "$STAGE needs $needed, which has not passed" && exit 1; }
  done
  "stage_$STAGE"
)

# Ends the current stage without a failure.
skip() {
  echo "$1" >"$LOGS/$STAGE.skipped"
  exit 0
}

# Skips the current stage unless the command succeeds. WHAT names what is missing. With CI=true the stage fails instead.
need_that() {
  local what=$1
  shift
  "$@" >/dev/null 2>&1 && return
  [[ ${CI:-} != true ]] || { echo "$STAGE needs $what. Stages cannot be skipped when CI=true." && exit 1; }
  skip "needs $what"
}

# The current stage needs these programs.
need() {
  local tool missing=
  for tool in "$@"; do command -v "$tool" >/dev/null || missing+=${missing:+, }$tool; done
  need_that "$missing" test -z "$missing"
}

# Each part of the current stage needs one of these programs. Without any of them, the whole stage is skipped.
need_any() { need_that "one of: $*" command -v "$@"; }

need_cargo() { need_that "cargo $1 ($2)" cargo "$1" --version; }

# Checks for a tool that part of the current stage needs. If it is missing, records that part as skipped.
has() {
  [[ ${CI:-} == true ]] || command -v "$1" >/dev/null && return
  echo "part of the $STAGE stage needs $1" >>"$TEST_SKIPS_FILE"
  touch "$LOGS/$STAGE.partial"
  return 1
}

# Linux divides the processors between sessions first (autogroups), and applies a process's priority only inside its session.
# So the command gets its own session with a low weight. The idle policy covers systems without autogroups.
low_priority() {
  setsid --wait bash -c '{ echo 15 >/proc/self/autogroup; } 2>/dev/null; exec chrt --idle 0 "$@"' low_priority "$@"
}

# Background jobs of a script ignore SIGINT and SIGQUIT, and their children inherit that. Some tests send these signals.
with_signals() { env --default-signal=INT,QUIT "$@"; }

process_tree() {
  local child
  echo "$1"
  for child in $(pgrep --parent "$1" 2>/dev/null); do process_tree "$child"; done
}

# Prints the end of the output of each stage that has not ended, and all processes of the check.
report_running() {
  local log name
  for log in "$LOGS"/*.log; do
    name=$(basename "$log" .log)
    ! grep -qs "^== $name " "$LOGS/results" || continue
    printf '\n== %-10s is still running after %d s. Its last output:\n' "$name" "$SECONDS"
    tail -n 40 "$log" || true
  done
  echo
  ps --forest --cols 200 --format pid,stat,etime,args --pid "$(process_tree $$ | paste -sd,)" || true
}

# Terminates the running stages, and gives them a minute to remove their containers and directories.
stop_stages() {
  local pid pids=() deadline=$((SECONDS + 60))
  for pid in $(jobs -pr); do mapfile -t -O "${#pids[@]}" pids < <(process_tree "$pid"); done
  kill "${pids[@]}" 2>/dev/null || true
  for pid in "${pids[@]}"; do
    while [[ -e /proc/$pid ]] && ((SECONDS < deadline)); do sleep 0.2; done
    [[ ! -e /proc/$pid ]] || kill -KILL "$pid" 2>/dev/null || true
  done
}

# Prints all results, the counts of tests, and what was skipped. The arguments are the stages of the whole check.
# Fails unless every selected stage passed or was skipped.
report() {
  local name failed=() left=()
  printf '\nAll stages (the CPU time excludes Docker and its containers):\n'
  cat "$LOGS/results"
  for name in quick docs tests threads; do
    [[ ! -e $LOGS/$name.log ]] || count_tests "$LOGS/$name.log"
  done
  report_skips
  for name in "$@"; do [[ -v SELECTED[$name] ]] || left+=("$name"); done
  ((${#left[@]} == 0)) || printf '== not run (use scripts/test --all to include them): %s\n' "${left[*]}"
  for name in "${!SELECTED[@]}"; do
    [[ -e $LOGS/$name.passed || -e $LOGS/$name.skipped ]] || failed+=("$name")
  done
  if ((${#failed[@]} > 0)); then
    printf '== FAILED after %d s: %s\n' "$SECONDS" "${failed[*]}"
    return 1
  fi
  if grep -q ', passed' "$LOGS/results"; then
    printf '== passed in %d s\n' "$SECONDS"
  else
    echo '== nothing was checked: every stage was skipped'
  fi
}

# Prints nextest's summary, or the totals of the `cargo test` summaries.
count_tests() {
  grep -aE '^ +(SLOW|Summary) \[ *[0-9]' "$1" ||
    awk '/^test result: / { passed += $4; failed += $6 } END { printf "%d passed, %d failed\n", passed, failed }' "$1"
}

report_skips() {
  local file
  for file in "$LOGS"/*.skipped; do
    [[ ! -e $file ]] || echo "the stage $(basename "$file" .skipped): $(<"$file")" >>"$TEST_SKIPS_FILE"
  done
  [[ -s $TEST_SKIPS_FILE ]] || return 0
  printf '== SKIPPED, wholly or in part: %d\n' "$(sort -u "$TEST_SKIPS_FILE" | wc -l)"
  sort -u "$TEST_SKIPS_FILE" | sed 's/^/   /'
  echo '   On Debian 12, run scripts/install-deps as root to install the missing tools. On other systems, install them manually.'
}
