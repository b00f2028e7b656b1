//! The options of the audit log.

use std::path::PathBuf;

use holdfast_service::{AuditConfig, AuditLevel};

use super::ConfigError;

pub(super) fn resolve(level: Option<String>, file: Option<PathBuf>) -> Result<AuditConfig, ConfigError> {
    let level = match level.as_deref() {
        None => None,
        Some("security") => Some(AuditLevel::Security),
        Some("all") => Some(AuditLevel::All),
        Some(other) => {
            return Err(ConfigError::new("audit", format_args!("must be security or all, got `{other}`")));
        }
    };
    Ok(AuditConfig { level, file })
}
