//! The default owner.

use crate::process::host::host_name;

/// `HOST:PID`, which lets an operator find the holding process.
pub(crate) fn default_owner() -> String {
    let pid = std::process::id();
    match host_name() {
        Some(host) => format!("{host}:{pid}"),
        None => format!("pid:{pid}"),
    }
}
