# shellcheck shell=bash
# Makes the images of the Docker tests from Debian's packages, without a registry.
# Sourced. Expects the function `say`, a scratch directory in WORK, and the repository as the current directory.

# shellcheck source=scripts/lib/debian.sh
source scripts/lib/debian.sh

DEBIAN_RELEASE=$(sed -n 's/^ARG RUNTIME_IMAGE=debian:\(.*\)-slim$/\1/p' Dockerfile)
# The base images, and the packages that each adds to a minimal Debian.
declare -A ROOTFS_PACKAGES=([runtime]='' [builder]='ca-certificates,g++,libc6-dev' [service]='adduser,systemd,systemd-sysv')
# The stand-ins for the Dockerfile's slim images have few files. Some storage drivers compare all of them at each build step.
SLIM=(--variant=essential --dpkgopt='path-exclude=/usr/share/'{doc,info,lintian,locale,man}'/*')

# Runs a command whose output matters only when it fails.
quietly() {
  if ! "$@" >"$WORK/output" 2>&1; then
    cat "$WORK/output" >&2
    return 1
  fi
}

as_root() {
  if ((EUID == 0)); then "$@"; else sudo "$@"; fi
}

# Sets ROOTFS to the tarball of the base image NAME. It is kept in the user's cache directory; delete it there to rebuild it.
debian_rootfs() {
  local name=$1 packages=${ROOTFS_PACKAGES[$1]} cache=${XDG_CACHE_HOME:-$HOME/.cache}/holdfast options=("${SLIM[@]}")
  [[ $name != service ]] || options=(--variant=minbase)
  ROOTFS=$cache/$DEBIAN_RELEASE-$(dpkg --print-architecture)-$name${packages:+-$packages}.tar
  if [[ -s $ROOTFS ]]; then
    say "base image: using $ROOTFS"
    return
  fi
  say "base image: mmdebstrap is creating $ROOTFS"
  mkdir -p "$cache"
  # On another system than Debian, mmdebstrap chooses the mirror.
  local mirror
  mirror=$(debian_mirror 2>/dev/null) || true
  quietly as_root mmdebstrap "${options[@]}" ${packages:+"--include=$packages"} "$DEBIAN_RELEASE" "$WORK/rootfs.tar" \
    ${mirror:+"$mirror"} </dev/null
  # The rename keeps an interrupted run from leaving a partial tarball in the cache.
  as_root cat "$WORK/rootfs.tar" >"$ROOTFS.$$"
  mv "$ROOTFS.$$" "$ROOTFS"
  rm -f "$WORK/rootfs.tar"
}

# Imports the image TAG that stands in for the Dockerfile's RUNTIME_IMAGE.
import_runtime_base() {
  local tag=$1
  debian_rootfs runtime
  quietly docker import "$ROOTFS" "$tag"
}

# Lists the build artifacts of the binary's third-party dependencies. ARTIFACTS has the JSON messages of a `dev` build.
compiled_dependencies() {
  local artifacts=$1 packages
  # Macros that were built on another system may not load in the image.
  grep -qsxE "VERSION_CODENAME=(bookworm|$DEBIAN_RELEASE)" /etc/os-release || return 0
  packages=$(cargo tree --quiet --locked --package holdfast --edges normal,build --prefix none | cut -d ' ' -f 1)
  jq --raw-output --arg packages "$packages" '
    ($packages | split("\n")) as $packages
    | (.package_id // empty | capture("^registry.*#(?<name>.*)@").name | select(IN($packages[]))) as $name
    | (.out_dir // .filenames[]) | capture("^(?<unit>.*/build/\($name)/[0-9a-f]{16})/").unit
  ' "$artifacts" | sort --unique
}

# Imports the image TAG that stands in for the Dockerfile's BUILDER_IMAGE: Debian with a linker, this machine's Rust
# toolchain, and the crates that cargo has downloaded here, so that it needs no registry there.
# With ARTIFACTS, it also gets the compiled dependencies. Cargo uses those whose features and settings are the same.
import_builder_base() {
  local tag=$1 artifacts=${2:-} root=$WORK/builder sysroot cargo_home=${CARGO_HOME:-$HOME/.cargo} target
  sysroot=$(rustc --print sysroot)
  target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
  debian_rootfs builder
  say "builder image: adding $(rustc --version) and the crates of Cargo.lock"
  cargo fetch --quiet --locked --target "$(rustc --print host-tuple)"
  # Cargo's directories keep their paths, which its fingerprints contain.
  as_root mkdir -p "$root$cargo_home/registry"
  as_root tar -C "$root" -xf "$ROOTFS"
  as_root cp -a "$sysroot/bin/cargo" "$sysroot/bin/rustc" "$root/usr/local/bin/"
  as_root cp -a "$sysroot/lib" "$root/usr/local/"
  as_root cp -a "$cargo_home/registry/index" "$cargo_home/registry/cache" "$root$cargo_home/registry/"
  if [[ -n $artifacts ]]; then
    compiled_dependencies "$artifacts"
  fi | cut -c 2- >"$WORK/compiled"
  # The Docker tests have few locks, so optimising the state machine would only cost build time.
  echo 'profile.dev.package.holdfast-core.opt-level = 0' | as_root tee "$root$cargo_home/config.toml" >/dev/null
  # Cargo writes to volumes: they bypass the storage driver, and Docker does not copy them into a layer.
  as_root tar -c -C "$root" . -C / --files-from "$WORK/compiled" |
    quietly docker import --change "ENV CARGO_HOME=\"$cargo_home\" CARGO_TARGET_DIR=\"$target\" CARGO_NET_OFFLINE=true" \
      --change "ENV CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false MALLOC_CONF=${MALLOC_CONF:-}" \
      ${CARGO_PROFILE_DEV_CODEGEN_UNITS:+"--change=ENV CARGO_PROFILE_DEV_CODEGEN_UNITS=$CARGO_PROFILE_DEV_CODEGEN_UNITS"} \
      --change "VOLUME [\"$target\", \"$cargo_home/registry/src\"]" - "$tag"
  as_root rm -rf --one-file-system "$root"
}

# Builds IMAGE from the Dockerfile's stage `runtime-base` and PROGRAM.
# The Dockerfile's own last stage adds only the public CAs and the licences to that. tests/deploy/compose builds all stages.
build_image_around() {
  local image=$1 runtime_base=$2 program=$3
  say "image: the Dockerfile's runtime stage around $program"
  quietly docker build --build-arg "RUNTIME_IMAGE=$runtime_base" --target runtime-base --tag "$image-base" .
  mkdir "$WORK/context"
  cp "$program" "$WORK/context/holdfast"
  printf 'FROM %s\nCOPY holdfast /usr/local/bin/holdfast\n' "$image-base" >"$WORK/context/Dockerfile"
  quietly docker build --tag "$image" "$WORK/context"
  rm -r "$WORK/context"
}
