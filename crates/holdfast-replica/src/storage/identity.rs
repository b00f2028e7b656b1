//! The identity file, which names a data directory's node and cluster.
//!
//! Six lines of text, so that a human can read it. The last is the CRC32C of the five before:
//!
//! ```text
//! holdfast identity 1
//! node 3
//! storage 9a4f…
//! cluster 07c2…
//! version 1
//! crc32c 1f00ab42
//! ```
//!
//! `cluster` is `-` until it is set, once. `version` is the highest known cluster version, which a program must
//! support.

use std::io;

use holdfast_core::ClusterVersion;

use crate::runtime::env::{Disk, NodeId};
use crate::storage::advice::WHAT_TO_DO;
use crate::storage::disk::replace_file;

/// The permanent, random id of a data directory.
pub type StorageId = u128;

const FILE: &str = "identity.hf";
const TITLE: &str = "holdfast identity ";
/// The only supported format.
const FORMAT: &str = "1";
const LEN_MAX: usize = 4 << 10;
const CLUSTER_ID_LEN_MAX: usize = 64;

/// The content of the identity file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The node.
    pub node_id: NodeId,
    /// The data directory.
    pub storage_id: StorageId,
    /// The cluster, once it is known: 1 to 64 characters of `[0-9a-z-]`.
    pub cluster_id: Option<String>,
    /// The last recorded cluster version.
    pub version: ClusterVersion,
}

/// Why the identity cannot be read or updated.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The file is corrupt.
    #[error("{FILE} is damaged: {0}. This node cannot start. {WHAT_TO_DO}")]
    Damaged(String),
    /// The file has an unsupported format version.
    #[error(
        "{FILE} has format {0}, but this binary only reads format {FORMAT}. Start the version of Holdfast \
         that wrote it, or a newer one"
    )]
    OtherFormat(String),
    /// The data directory has data but no identity file.
    #[error("{FILE} is missing, but the data directory contains {0}. This node cannot start. {WHAT_TO_DO}")]
    Lost(String),
    /// The data directory already belongs to this other cluster.
    #[error("the data directory belongs to cluster {0}")]
    OtherCluster(String),
    /// Not a cluster id.
    #[error("{0:?} is not a cluster id")]
    NoClusterId(String),
    /// The disk failed.
    #[error("{FILE}: {0}")]
    Io(io::Error),
}

impl Identity {
    /// Reads the identity of a data directory; `None` if the directory is new.
    ///
    /// # Errors
    /// [`IdentityError::Damaged`], and [`IdentityError::Lost`] if there is a log or snapshot but no identity.
    pub fn load(disk: &dyn Disk) -> Result<Option<Self>, IdentityError> {
        let files = disk.list().map_err(IdentityError::Io)?;
        if files.iter().any(|file| file == FILE) {
            let bytes = disk.read_at(FILE, 0, LEN_MAX).map_err(IdentityError::Io)?;
            if let Some(format) = other_format(&bytes) {
                return Err(IdentityError::OtherFormat(format));
            }
            return Self::parse(&bytes).map(Some).map_err(|what| IdentityError::Damaged(what.to_owned()));
        }
        match files.into_iter().find(|file| file.starts_with("log-") || file.starts_with("snap-")) {
            Some(file) => Err(IdentityError::Lost(file)),
            None => Ok(None),
        }
    }

    /// Gives a new data directory its identity, durably.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn create(
        disk: &dyn Disk,
        node_id: NodeId,
        storage_id: StorageId,
    ) -> Result<Self, IdentityError> {
        let identity = Self { node_id, storage_id, cluster_id: None, version: ClusterVersion::FIRST };
        identity.save(disk).await?;
        Ok(identity)
    }

    /// Like [`Identity::create`], with a known cluster id and version.
    ///
    /// # Errors
    /// [`IdentityError::NoClusterId`], or if the disk fails.
    pub async fn create_in(
        disk: &dyn Disk,
        node_id: NodeId,
        storage_id: StorageId,
        cluster_id: &str,
        version: ClusterVersion,
    ) -> Result<Self, IdentityError> {
        if !is_cluster_id(cluster_id) {
            return Err(IdentityError::NoClusterId(cluster_id.to_owned()));
        }
        let identity = Self { node_id, storage_id, cluster_id: Some(cluster_id.to_owned()), version };
        identity.save(disk).await?;
        Ok(identity)
    }

    /// Stores the cluster id durably. Idempotent.
    ///
    /// # Errors
    /// [`IdentityError::OtherCluster`] if it belongs to another one; [`IdentityError::NoClusterId`].
    pub async fn set_cluster_id(&mut self, disk: &dyn Disk, cluster_id: &str) -> Result<(), IdentityError> {
        match &self.cluster_id {
            Some(known) if known == cluster_id => return Ok(()),
            Some(known) => return Err(IdentityError::OtherCluster(known.clone())),
            None if !is_cluster_id(cluster_id) => {
                return Err(IdentityError::NoClusterId(cluster_id.to_owned()));
            }
            None => {}
        }
        let known = Self { cluster_id: Some(cluster_id.to_owned()), ..self.clone() };
        known.save(disk).await?;
        *self = known;
        Ok(())
    }

    /// Stores the cluster version durably, if it is higher.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn raise_version(
        &mut self,
        disk: &dyn Disk,
        version: ClusterVersion,
    ) -> Result<(), IdentityError> {
        if version <= self.version {
            return Ok(());
        }
        let known = Self { version, ..self.clone() };
        known.save(disk).await?;
        *self = known;
        Ok(())
    }

    async fn save(&self, disk: &dyn Disk) -> Result<(), IdentityError> {
        replace_file(disk, FILE, self.to_text()).await.map_err(IdentityError::Io)
    }

    fn to_text(&self) -> String {
        let cluster = self.cluster_id.as_deref().unwrap_or("-");
        let Self { node_id, storage_id, version, .. } = self;
        let text = format!(
            "{TITLE}{FORMAT}\nnode {node_id}\nstorage {storage_id:032x}\ncluster {cluster}\nversion {version}\n"
        );
        format!("{text}crc32c {:08x}\n", crc32c::crc32c(text.as_bytes()))
    }

    fn parse(bytes: &[u8]) -> Result<Self, &'static str> {
        let text = str::from_utf8(bytes).map_err(|_| "it is not text")?;
        let mut lines = text.lines();
        if lines.next().and_then(|line| line.strip_prefix(TITLE)) != Some(FORMAT) {
            return Err("its first line is not an identity header");
        }
        let mut field = |name: &str| lines.next()?.strip_prefix(name)?.strip_prefix(' ');
        let node_id =
            field("node").and_then(|node| node.parse().ok()).ok_or("its node id is not a number")?;
        let storage_id = field("storage").and_then(|id| StorageId::from_str_radix(id, 16).ok());
        let storage_id = storage_id.ok_or("its storage id is not a number")?;
        let cluster_id = field("cluster").ok_or("its cluster line is missing")?;
        let cluster_id = (cluster_id != "-").then(|| cluster_id.to_owned());
        let version = field("version").and_then(|version| version.parse().ok());
        let version = ClusterVersion(version.ok_or("its version is not a number")?);
        let identity = Self { node_id, storage_id, cluster_id, version };
        if identity.to_text() != text {
            return Err("its checksum is wrong");
        }
        Ok(identity)
    }
}

/// The format of an intact file, if it is unsupported. Every format ends with the checksum.
fn other_format(bytes: &[u8]) -> Option<String> {
    let text = str::from_utf8(bytes).ok()?;
    let format = text.lines().next()?.strip_prefix(TITLE)?;
    let (body, crc) = text.split_at_checked(text.rfind("crc32c ")?)?;
    let is_sound = crc.trim_end() == format!("crc32c {:08x}", crc32c::crc32c(body.as_bytes()));
    (is_sound && format != FORMAT).then(|| format.to_owned())
}

fn is_cluster_id(id: &str) -> bool {
    let is_part = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'z' | b'-');
    (1..=CLUSTER_ID_LEN_MAX).contains(&id.len()) && id != "-" && id.bytes().all(is_part)
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;
    use crate::storage::disk::MemoryDisk;

    const STORAGE: StorageId = 0xfeed;

    fn create(disk: &MemoryDisk) -> Identity {
        Identity::create(disk, 3, STORAGE).now_or_never().unwrap().unwrap()
    }

    fn set(identity: &mut Identity, disk: &MemoryDisk, cluster: &str) -> Result<(), IdentityError> {
        identity.set_cluster_id(disk, cluster).now_or_never().unwrap()
    }

    #[test]
    fn a_new_data_directory_gets_a_permanent_identity() {
        let disk = MemoryDisk::new();
        assert_eq!(Identity::load(&disk).unwrap(), None);
        let made = create(&disk);
        disk.crash(|_| 0);
        assert_eq!(Identity::load(&disk).unwrap(), Some(made));
    }

    #[test]
    fn the_cluster_is_learnt_once() {
        let disk = MemoryDisk::new();
        let mut identity = create(&disk);
        assert!(matches!(set(&mut identity, &disk, "Not One"), Err(IdentityError::NoClusterId(_))));
        set(&mut identity, &disk, "07c2").unwrap();
        set(&mut identity, &disk, "07c2").unwrap();
        assert!(matches!(set(&mut identity, &disk, "07c3"), Err(IdentityError::OtherCluster(_))));
        disk.crash(|_| 0);
        assert_eq!(Identity::load(&disk).unwrap().unwrap().cluster_id.as_deref(), Some("07c2"));
    }

    #[test]
    fn a_power_cut_leaves_the_old_or_the_new_identity() {
        for steps in 0..7 {
            let disk = MemoryDisk::new();
            let mut identity = create(&disk);
            disk.stop_after(steps);
            let result = set(&mut identity, &disk, "07c2");
            disk.crash(|unsynced| unsynced / 2);
            let mut loaded = Identity::load(&disk).unwrap().unwrap();
            assert!(loaded.cluster_id.is_some() || result.is_err());
            set(&mut loaded, &disk, "07c2").unwrap();
        }
    }

    #[test]
    fn a_damaged_identity_file_is_refused_by_name() {
        let disk = MemoryDisk::new();
        create(&disk);
        let len = usize::try_from(disk.len(FILE).unwrap()).unwrap();
        for at in 0..len {
            let bad = disk.copy();
            bad.flip(FILE, at, (at % 8) as u8);
            assert!(Identity::load(&bad).unwrap_err().to_string().contains(FILE), "byte {at}");
            bad.cut(FILE, at);
            assert!(Identity::load(&bad).is_err(), "cut to {at}");
        }
    }

    #[test]
    fn the_version_of_the_cluster_is_kept_and_never_goes_back() {
        let disk = MemoryDisk::new();
        let mut identity = create(&disk);
        assert_eq!(identity.version, ClusterVersion::FIRST);
        for (to, version) in [(3, 3), (2, 3)] {
            identity.raise_version(&disk, ClusterVersion(to)).now_or_never().unwrap().unwrap();
            disk.crash(|_| 0);
            assert_eq!(Identity::load(&disk).unwrap().unwrap().version, ClusterVersion(version));
        }
    }

    #[test]
    fn a_file_of_another_format_is_told_apart_from_a_damaged_one() {
        let text = "holdfast identity 2\nwhatever comes then\n";
        let text = format!("{text}crc32c {:08x}\n", crc32c::crc32c(text.as_bytes()));
        let write = |text: &str| {
            let disk = MemoryDisk::new();
            replace_file(&disk, FILE, text.into()).now_or_never().unwrap().unwrap();
            disk
        };
        let error = Identity::load(&write(&text)).unwrap_err();
        assert!(
            error.to_string().starts_with("identity.hf has format 2, but this binary only reads format 1"),
            "{error}"
        );
        let damaged = text.replace("whatever", "whateven");
        assert!(matches!(Identity::load(&write(&damaged)), Err(IdentityError::Damaged(_))));
    }

    #[test]
    fn data_without_an_identity_file_is_refused() {
        let disk = MemoryDisk::new();
        replace_file(&disk, "log-00000000000000000001.hf", String::new()).now_or_never().unwrap().unwrap();
        assert!(matches!(Identity::load(&disk), Err(IdentityError::Lost(_))));
    }
}
