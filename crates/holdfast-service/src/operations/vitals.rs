//! What each member reports about its machine.

use holdfast_api::NodeList;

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
}
