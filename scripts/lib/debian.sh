# shellcheck shell=bash
# Finds Debian's archive, for packages of another release than this machine's. Sourced.

# Prints DEBIAN_MIRROR, or else the mirror from which apt installs on this machine.
debian_mirror() {
  local mirror=${DEBIAN_MIRROR:-} release
  if [[ -z $mirror ]] && grep -qsx ID=debian /etc/os-release; then
    release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
    # shellcheck disable=SC2016 # apt-get fills in the field.
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' "Codename: $release" | sed -n 1p)
  fi
  if [[ -z $mirror ]]; then
    echo 'Cannot find a Debian mirror. On Debian, run apt-get update. Elsewhere, set DEBIAN_MIRROR to a mirror URL.' >&2
    return 1
  fi
  echo "$mirror"
}

# Prints the mirror for RELEASE. Mirrors drop a release after its support has ended, and it is then only in Debian's archive
# of old releases, or in the copy that DEBIAN_ARCHIVE names.
debian_mirror_with() {
  local release=$1 mirror directory output
  mirror=$(debian_mirror) && directory=$(mktemp -d) || return
  # apt's own downloader uses the same proxies and credentials as the installation will.
  if ! output=$(LC_ALL=C /usr/lib/apt/apt-helper -o APT::Sandbox::User=root download-file \
    "${mirror%/}/dists/$release/Release" "$directory/Release" 2>&1); then
    # After any other failure, the installation reports what is wrong with the mirror.
    if [[ $output == *' 404 '* || $output == *'File not found'* ]]; then
      echo "The mirror does not have Debian $release, so its packages come from the archive of old releases." >&2
      mirror=${DEBIAN_ARCHIVE:-http://archive.debian.org/debian}
    fi
  fi
  rm -r "$directory"
  echo "$mirror"
}
