# shellcheck shell=bash
# Prepares cargo for a target other than this machine's. Sourced. `scripts/install-deps --cross` installs the tools.

# Exports what cargo needs to build for TARGET.
use_target() {
  local target=$1 toolchain=/opt/holdfast-cross
  [[ $target != "$(rustc --print host-tuple)" ]] || return 0
  if [[ $target == *-linux-gnu ]]; then
    local variable=CARGO_TARGET_${target//-/_}_LINKER
    export "${variable^^}=${target/-unknown/}-gcc"
  fi
  [[ ! -d $(rustc --print target-libdir --target "$target") ]] || return 0
  if [[ ! -d $toolchain ]]; then
    echo "Rust has no standard library for $target: run \`rustup target add $target\` or scripts/install-deps --cross" >&2
    return 1
  fi
  # This toolchain has the source of the standard library, and cargo compiles it for the target.
  export PATH=$toolchain/bin:$PATH RUSTC_BOOTSTRAP=1 CARGO_UNSTABLE_BUILD_STD=std,panic_unwind
}
