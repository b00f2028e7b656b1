# shellcheck shell=bash
# Prepares cargo for a target other than this machine's. Sourced. `scripts/install-deps --cross` installs the tools.

# Exports what cargo needs to build for TARGET.
use_target() {
  local target=$1
  [[ $target != "$(rustc --print host-tuple)" ]] || return 0
  if [[ $target == *-linux-gnu ]]; then
    local variable=CARGO_TARGET_${target//-/_}_LINKER
    export "${variable^^}=${target/-unknown/}-gcc"
  fi
  [[ ! -d $(rustc --print target-libdir --target "$target") ]] || return 0
  echo "Rust has no standard library for $target: run \`rustup target add $target\`" >&2
  return 1
}
