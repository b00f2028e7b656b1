//! The table of a node's checks. The cluster's health, the metrics and the safety of a restart follow from it, and tests
//! compare the alerts and the manual with it.

/// Declares [`CheckKind`], so that no check exists without a whole row.
macro_rules! checks {
    ($($kind:ident $name:literal $severity:ident $restart:ident $alert:expr;)*) => {
        /// Something that a node checks about itself. `docs/operate/health.md` says when each one fails.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum CheckKind {
            $(#[doc = concat!("The check `", $name, "`.")] $kind,)*
        }

        impl CheckKind {
            /// All checks, in the order of reporting.
            pub const ALL: &[Self] = &[$(Self::$kind),*];

            /// Its unique name, under which the members report it to each other.
            pub fn name(self) -> &'static str {
                match self { $(Self::$kind => $name,)* }
            }

            /// What its failure means.
            pub fn severity(self) -> Severity {
                match self { $(Self::$kind => Severity::$severity,)* }
            }

            /// Whether the members may be restarted in turn while it fails at one of them.
            pub fn restart(self) -> Restart {
                match self { $(Self::$kind => Restart::$restart,)* }
            }

            /// The rule of `monitoring/alerts.yml` that names it. Only a hint may have none.
            pub fn alert(self) -> Option<&'static str> {
                match self { $(Self::$kind => $alert,)* }
            }
        }
    };
}

checks! {
    Running            "running"             Unready  Unsafe Some("HoldfastNotReady");
    Diverged           "diverged"            Unready  Unsafe Some("HoldfastDiverged");
    Membership         "membership"          Unready  Unsafe Some("HoldfastNotReady");
    Log                "log"                 Unready  Unsafe Some("HoldfastLogUnwritable");
    DiskFull           "disk_full"           Unready  Unsafe Some("HoldfastDiskFull");
    Leader             "leader"              Unready  Unsafe Some("HoldfastNotReady");
    Recovery           "recovery"            Unready  Unsafe Some("HoldfastNotReady");
    OtherClusters      "other_clusters"      Degraded Unsafe Some("HoldfastSplitBrain");
    DiskHangs          "disk_hangs"          Degraded Unsafe Some("HoldfastDiskHangs");
    CertificateFiles   "certificate_files"   Degraded Unsafe Some("HoldfastCertificateReloadFails");
    CertificateExpired "certificate_expired" Degraded Unsafe Some("HoldfastCertificateNearlyExpired");
    Followers          "followers"           Degraded Unsafe Some("HoldfastFollowerStalled");
    Lag                "lag"                 Degraded Unsafe Some("HoldfastAppliesLate");
    RedisFull          "redis_full"          Degraded Safe   Some("HoldfastRedisFull");
    RedisStrayWrites   "redis_stray_writes"  Degraded Safe   Some("HoldfastRedisStrayWrites");
    RedisUpstream      "redis_upstream"      Degraded Safe   Some("HoldfastRedisUpstreamUnusable");
    RedisMemory        "redis_memory"        Degraded Safe   Some("HoldfastRedisNearlyFull");
    RedisClients       "redis_clients"       Degraded Safe   Some("HoldfastRedisClientsRefused");
    CertificateEnding  "certificate_ending"  Degraded Safe   Some("HoldfastCertificateNearlyExpired");
    Issuers            "issuers"             Degraded Safe   Some("HoldfastIssuerKeysMissing");
    Address            "address"             Degraded Safe   Some("HoldfastAddressNotStored");
    Syncs              "syncs"               Degraded Safe   Some("HoldfastSyncsSlow");
    Memory             "memory"              Degraded Safe   Some("HoldfastMemoryNearlyOut");
    Descriptors        "descriptors"         Degraded Safe   Some("HoldfastDescriptorsNearlyOut");
    Clients            "clients"             Degraded Safe   Some("HoldfastClientsCrowded");
    WallClock          "wall_clock"          Degraded Safe   Some("HoldfastWallClockOff");
    Backups            "backups"             Degraded Safe   Some("HoldfastBackupsFail");
    ClientCertificates "client_certificates" Hint     Safe   Some("HoldfastClientCertificateExpiring");
    Certificates       "certificates"        Hint     Safe   Some("HoldfastCertificateExpiring");
    Disk               "disk"                Hint     Safe   Some("HoldfastDiskNearlyFull");
    OwnStore           "own_store"           Hint     Safe   Some("HoldfastOwnStoreDamaged");
    Stalls             "stalls"              Hint     Safe   Some("HoldfastStalls");
    LogLines           "log_lines"           Hint     Safe   Some("HoldfastLogLinesLost");
    Strangers          "strangers"           Hint     Safe   Some("HoldfastStrangers");
    Settings           "settings"            Hint     Safe   None;
    Plain              "plain"               Hint     Safe   None;
}

impl CheckKind {
    /// `None` for a check that only a newer program has.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.name() == name)
    }

    /// Its label in `/readyz`, metrics and logs. The stages of one trouble share it.
    pub fn subject(self) -> &'static str {
        match self {
            Self::DiskFull => Self::Disk.name(),
            Self::CertificateFiles | Self::CertificateExpired | Self::CertificateEnding => {
                Self::Certificates.name()
            }
            other => other.name(),
        }
    }
}

/// What a failed check means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// It is shown, and the cluster's health stays `ok`.
    Hint,
    /// The node serves, and the cluster is degraded.
    Degraded,
    /// The node is not ready, and the cluster is degraded.
    Unready,
}

/// Whether a rolling restart may go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restart {
    /// It may, and is often the remedy.
    Safe,
    /// The node might not come back, or the cluster cannot spare another one.
    Unsafe,
}
