//! Cached results that all viewers of the web page share.

mod cache;
mod cluster_log;
mod selection;

use holdfast_core::{ActivityView, Rankings};
use tokio::sync::watch;

use self::cache::ScanCache;
pub(crate) use self::cluster_log::{ClusterLog, Sample};
pub(crate) use self::selection::Selection;

/// The shared results.
#[derive(Debug, Default)]
pub(crate) struct Overview {
    pub(crate) rankings: ScanCache<Selection, Rankings>,
    pub(crate) activity: ScanCache<Selection, ActivityView>,
    pub(crate) cluster: watch::Sender<ClusterLog>,
}
