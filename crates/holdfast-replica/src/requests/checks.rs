//! The table of health checks. It determines cluster health, metrics, and whether a restart is safe. Tests verify the
//! alerts and the manual against it.

/// Declares [`CheckKind`], so that every check must specify all of its attributes.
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

            /// Whether a rolling restart is safe while this check fails on any member.
            pub fn restart(self) -> Restart {
                match self { $(Self::$kind => Restart::$restart,)* }
            }

            /// The corresponding alert in `monitoring/alerts.yml`. Only hints may have none.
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
    Replicas           "replicas"            Degraded Unsafe Some("HoldfastReplicasDiffer");
    DiskHangs          "disk_hangs"          Degraded Unsafe Some("HoldfastDiskHangs");
    CertificateFiles   "certificate_files"   Degraded Unsafe Some("HoldfastCertificateReloadFails");
    CertificateExpired "certificate_expired" Degraded Unsafe Some("HoldfastCertificateNearlyExpired");
    Followers          "followers"           Degraded Unsafe Some("HoldfastFollowerStalled");
    Lag                "lag"                 Degraded Unsafe Some("HoldfastAppliesLate");
    TableFull          "table_full"          Degraded Safe   Some("HoldfastTableFull");
    TableMemory        "table_memory"        Degraded Safe   Some("HoldfastTableNearlyFull");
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
    /// Looks up a check by name. Returns `None` for a check that was added in a newer version.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.name() == name)
    }

    /// Its label in `/readyz`, metrics and logs. Checks for different stages of one problem share a label.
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
    /// The failure is reported, but cluster health stays `ok`.
    Hint,
    /// The node is ready, but the cluster is degraded.
    Degraded,
    /// The node is not ready, and the cluster is degraded.
    Unready,
}

/// Whether a rolling restart may continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restart {
    /// A restart is safe, and often fixes the problem.
    Safe,
    /// The node might not come back, or the cluster cannot tolerate losing another node.
    Unsafe,
}
