//! What each member reports about its machine.

use std::time::{Duration, SystemTime};

use holdfast_api::latest::NodeList;
use holdfast_replica::requests::Vitals;

use crate::context::RequestContext;
use crate::error::ServiceResult;
use crate::operation::{Operation, Scope};
use crate::service::Service;

impl Service {
    /// Shows the disk, the certificates, the backups and the warnings of each member, as of the last second.
    pub async fn list_nodes(&self, context: &RequestContext) -> ServiceResult<NodeList> {
        self.run(context, Operation::GetCluster, Scope::Any, || async move {
            Ok(NodeList { nodes: self.overview.nodes.borrow().clone() })
        })
        .await
    }

    /// Updates what this node reports to the members. Each warning has a subject and a text. Call it once a second.
    pub fn publish_vitals(&self, mut warnings: Vec<(String, String)>) {
        let (status, now, backups) = (self.status(), SystemTime::now(), self.backups.summary());
        let ms = |span: Duration| span.as_millis() as u64;
        let expiries = self.certificates.iter().flat_map(|certificates| certificates.expiries());
        let first_expiry = expiries.map(|expiry| expiry.at).min();
        if backups.is_failing {
            let detail =
                "its last scheduled backup has failed: see its log, and the disk of its backup folder";
            warnings.push(("backups".into(), detail.into()));
        }
        self.replica.publish_vitals(Vitals {
            free_bytes: status.free_bytes,
            total_bytes: status.total_bytes,
            certificates_expire_in_ms: first_expiry.map(|at| ms(at.duration_since(now).unwrap_or_default())),
            last_backup_ms_ago: backups.newest.map(|at| ms(now.duration_since(at).unwrap_or_default())),
            backup_every_ms: backups.every.map(ms),
            warnings,
        });
    }
}
