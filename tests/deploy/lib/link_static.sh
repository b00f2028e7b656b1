# shellcheck shell=bash
# Links the debug build statically, without compiling anything but its last crate.
# Sourced. Expects the repository as the current directory.
#
# scripts/build-static is too slow for this. It selects a single package, which changes the features of the dependencies
# and recompiles them. It also replaces target/debug/holdfast, which other tests are running.

# Writes the binary to FILE. SCRATCH is an empty directory on the same file system as cargo's target directory.
link_static() {
  local file=$1 scratch=$2 built=${CARGO_TARGET_DIR:-target}/debug
  local libraries='.*/out/lib[^/]*\.(rlib|rmeta|so)' left_out='build/holdfast/.*|.*/out/[^/]*-[0-9a-f]{16}'
  mkdir "$scratch/debug"
  # The test programs are not needed, and without the last crate, cargo links it again.
  # Another build may be removing files. Cargo rebuilds whatever is missing.
  (cd "$built" && find build -regextype egrep ! -type d -regex "$libraries" -exec cp --archive --parents --link -t "$scratch/debug" {} + \
    -o ! -type d ! -regex "$left_out" -exec cp --archive --parents -t "$scratch/debug" {} +) || true
  cat >"$scratch/rustc-wrapper" <<'TEXT'
#!/bin/sh
[ "${CARGO_BIN_NAME:-}" != holdfast ] || set -- "$@" -C target-feature=+crt-static
exec "$@"
TEXT
  chmod +x "$scratch/rustc-wrapper"
  CARGO_TARGET_DIR=$scratch RUSTC_WRAPPER=$scratch/rustc-wrapper cargo build --locked --bin holdfast
  mv "$scratch/debug/holdfast" "$file"
}
