# shellcheck shell=bash
# The disks of scripts/chaos, and their faults. DISKS says what a scenario needs: plain (default), small, shimmed
# (small, with faults on demand) or ext4.
# Sourced by scripts/chaos.

readonly DISK_MIB=96

directory() { echo "$WORK/disk-$1"; }

prepare_data_dir() {
  local at
  at=$(directory "$1")
  mkdir "$at"
  case ${DISKS:-plain} in
    plain) ;;
    small | shimmed) mount -t tmpfs -o "size=${DISK_MIB}m" tmpfs "$at" ;;
    ext4)
      truncate --size "${DISK_MIB}M" "$at.img"
      mkfs.ext4 -q -F "$at.img"
      mount -o loop "$at.img" "$at"
      ;;
  esac
}

remove_data_dirs() {
  local node
  for node in $(nodes); do
    mountpoint -q "$(directory "$node")" || continue
    umount "$(directory "$node")" || umount --lazy "$(directory "$node")"
  done
}

# --- For scenarios -------------------------------------------------------------------------------------------------

# With DISKS=small: fills a node's disk until heal.
fill_disk() { dd if=/dev/zero of="$(directory "$1")/filler" bs=64K status=none 2>/dev/null || true; }

# With DISKS=ext4: nodes lose power. What they had not synced is gone; heal starts them again.
cut_power() {
  local node
  for node in "$@"; do
    # EXT4_IOC_SHUTDOWN with flag 2, which does not even flush the journal.
    python3 -c '
import fcntl, os, struct, sys
directory = os.open(sys.argv[1], os.O_RDONLY | os.O_DIRECTORY)
fcntl.ioctl(directory, 0x8004587D, struct.pack("I", 2))' "$(directory "$node")"
  done
  kill_nodes "$@"
  for node in "$@"; do
    umount "$(directory "$node")"
    mount -o loop "$(directory "$node").img" "$(directory "$node")"
  done
}

# With DISKS=shimmed: every sync of a node takes MS milliseconds.
slow_syncs() { set_disk_faults "$1" "$2" 0; }

# With DISKS=shimmed: no sync of a node returns, until heal.
hang_syncs() { set_disk_faults "$1" 0 2; }

# With DISKS=shimmed: makes a node's file system reject writes.
make_read_only() { set_disk_faults "$1" 0 1; }

# Overwrites the file in place, because the node has memory-mapped it.
set_disk_faults() { printf '%04d %d\n' "$2" "$3" 1<>"$WORK/faults-$1"; }

heal_disks() {
  local node
  for node in $(nodes); do
    rm -f "$(directory "$node")/filler"
    [[ -z ${DISK_SHIM:-} ]] || set_disk_faults "$node" 0 0
  done
}
