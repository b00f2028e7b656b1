//! The host in an owner's label.

use std::net::Ipv6Addr;

/// The `HOST` of a label `HOST:PID`, or else the whole label. The colons of an IPv6 address separate nothing.
pub fn host_of(label: &str) -> &str {
    let Some((first, _)) = label.split_once(':') else { return label };
    if let Some(end) = label.find(']').filter(|_| first.contains('[')) {
        return &label[..=end];
    }
    let address_start = first.rfind('@').map_or(0, |at| at + 1);
    let ends = label.match_indices(':').map(|(at, _)| at).chain([label.len()]);
    let address_end = ends.rev().find(|end| label[address_start..*end].parse::<Ipv6Addr>().is_ok());
    match address_end {
        Some(end) => &label[..end],
        None if first.is_empty() => label,
        None => first,
    }
}

/// Whether a search for the owner `wanted` finds this label: it is the label, or a part before a colon, such as its host.
pub fn covers_owner(wanted: &str, label: &str) -> bool {
    let Some(rest) = label.strip_prefix(wanted) else { return false };
    rest.is_empty() || rest.starts_with(':') && wanted.len() >= host_of(label).len()
}
