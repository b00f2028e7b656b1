//! The file with the other members' last known client URLs, which the console needs for members that are down.
//!
//! The file is optional, because a node learns a member's URL again from its next status report.
//!
//! ```text
//! 2 https://10.0.0.2:7101
//! 3 https://10.0.0.3:7101
//! crc32c 1f00ab42
//! ```

use std::collections::BTreeMap;
use std::io;

use crate::runtime::env::{Disk, NodeId};
use crate::storage::disk::replace_file;

const FILE: &str = "client-urls.hf";
const LEN_MAX: usize = 256 << 10;

/// Base URLs by node id.
pub(crate) type ClientUrls = BTreeMap<NodeId, String>;

/// Reads the file. A missing or damaged one has no URLs.
pub(crate) fn load(disk: &dyn Disk) -> ClientUrls {
    disk.read_at(FILE, 0, LEN_MAX).ok().and_then(|bytes| parse(&bytes)).unwrap_or_default()
}

pub(crate) async fn save(disk: &dyn Disk, urls: &ClientUrls) -> io::Result<()> {
    let lines: String = urls.iter().map(|(node, url)| format!("{node} {url}\n")).collect();
    replace_file(disk, FILE, format!("{lines}{}", checksum_line(&lines))).await
}

fn parse(bytes: &[u8]) -> Option<ClientUrls> {
    let text = str::from_utf8(bytes).ok()?;
    let (lines, checksum) = text.split_at(text.rfind("crc32c ")?);
    if checksum != checksum_line(lines) {
        return None;
    }
    let entry = |line: &str| {
        let (node, url) = line.split_once(' ')?;
        Some((node.parse().ok()?, url.to_owned()))
    };
    lines.lines().map(entry).collect()
}

fn checksum_line(lines: &str) -> String {
    format!("crc32c {:08x}\n", crc32c::crc32c(lines.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::disk::MemoryDisk;

    #[tokio::test]
    async fn only_an_intact_file_has_urls() {
        let disk = MemoryDisk::new();
        assert_eq!(load(&disk), ClientUrls::new());
        let urls = ClientUrls::from([(2, "http://n2:7101".into()), (3, "https://[::1]:7101".into())]);
        save(&disk, &urls).await.unwrap();
        assert_eq!(load(&disk), urls);
        for offset in 0..usize::try_from(disk.len(FILE).unwrap()).unwrap() {
            let damaged = disk.copy();
            damaged.flip(FILE, offset, 1);
            assert_eq!(load(&damaged), ClientUrls::new(), "byte {offset}");
        }
    }
}
