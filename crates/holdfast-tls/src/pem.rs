//! Finds the blocks of a PEM file, however it was joined, indented or saved.
//!
//! The parsers of TLS libraries look for markers at the start of a line, and silently skip a block whose marker is elsewhere:
//! after a byte order mark, after a missing newline, or in appended UTF-16. That could hide a revocation list, so this module
//! cannot be replaced by one of them.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

const DASHES: &str = "-----";
const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";

/// Why a file is not PEM.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PemError {
    /// The file, or a part of it, is UTF-16.
    Utf16,
    /// The file, or a part of it, is in the binary format DER.
    Der,
    /// A BEGIN or END marker is unmatched, or a block is not valid Base64.
    Damaged,
}

/// The label and the content of each block with one of these labels.
pub(crate) fn blocks(
    bytes: &[u8],
    labels: &[&'static str],
) -> Result<Vec<(&'static str, Vec<u8>)>, PemError> {
    if matches!(bytes, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) || bytes.windows(4).any(|four| four == b"-\0-\0")
    {
        return Err(PemError::Utf16);
    }
    if bytes.windows(2).any(starts_der) {
        return Err(PemError::Der);
    }
    let text = String::from_utf8_lossy(bytes);
    let mut parts = text.split(BEGIN);
    let (mut outside, mut blocks) = (vec![parts.next().unwrap_or_default()], Vec::new());
    for part in parts {
        let (label, rest) = part.split_once(DASHES).ok_or(PemError::Damaged)?;
        let (body, rest) = rest.split_once(&format!("{END}{label}{DASHES}")).ok_or(PemError::Damaged)?;
        outside.push(rest);
        if let Some(label) = labels.iter().find(|wanted| **wanted == label) {
            let base64: String = body.split_whitespace().collect();
            blocks.push((*label, STANDARD.decode(base64).map_err(|_| PemError::Damaged)?));
        }
    }
    match outside.iter().any(|text| text.contains(END) || text.contains(BEGIN.trim_end())) {
        true => Err(PemError::Damaged),
        false => Ok(blocks),
    }
}

/// Whether the bytes start a DER sequence of more than 127 bytes. No UTF-8 text has these two bytes in a row.
pub(crate) fn starts_der(bytes: &[u8]) -> bool {
    matches!(bytes, [0x30, 0x81..=0x83, ..])
}

/// One block, in the form that every parser reads.
pub(crate) fn encode(label: &str, der: &[u8]) -> String {
    let lines: String = der.chunks(48).map(|line| STANDARD.encode(line) + "\n").collect();
    format!("{BEGIN}{label}{DASHES}\n{lines}{END}{label}{DASHES}\n")
}
