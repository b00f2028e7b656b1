//! The options of the audit log.

use std::path::PathBuf;

use super::ConfigError;

/// What is audited, and where to. A node without certificates and without an access policy audits only if one of the two
/// options is set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditConfig {
    /// None counts as [`AuditLevel::Security`].
    pub level: Option<AuditLevel>,
    /// None means standard error.
    pub file: Option<PathBuf>,
}

/// Which lines the audit log has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditLevel {
    /// Refusals, calls that need `operate` or `admin`, and new access policies.
    Security,
    /// Also grants and endings.
    All,
}

impl AuditConfig {
    pub(super) fn resolve(level: Option<String>, file: Option<PathBuf>) -> Result<Self, ConfigError> {
        let level = match level.as_deref() {
            None => None,
            Some("security") => Some(AuditLevel::Security),
            Some("all") => Some(AuditLevel::All),
            Some(other) => {
                return Err(ConfigError::new(
                    "audit",
                    format_args!("must be security or all, got `{other}`"),
                ));
            }
        };
        Ok(Self { level, file })
    }
}
