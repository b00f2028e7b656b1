//! Data directories, snapshots and backups.

pub(crate) mod backups;
mod damage;
pub(crate) mod disk_full;
mod durability;
mod image_data_dir;
mod memory_budget;
mod mount_point;
mod moved_data_dir;
mod permissions;
mod reverted_disks;
mod snapshots;
mod strace;
