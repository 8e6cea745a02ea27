//! The ACL APIs that brokers forward, and the wait until a controller's own ACLs are current.

use std::time::Duration;

use protocol::{
    ErrorCode,
    api::{
        create_acls::{CreateAclsRequest, CreateAclsResponse},
        delete_acls::{DeleteAclsRequest, DeleteAclsResponse},
    },
};
use tokio::time::sleep;

use super::Controller;
use crate::{metadata_poll::MetadataPollRequest, quorum_bootstrap::REQUEST_TIMEOUT, raft::connect};

/// The backoff while no active controller is known or responds.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

impl Controller {
    /// Handles CreateAcls.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn create_acls(
        &self,
        request: CreateAclsRequest,
    ) -> Result<CreateAclsResponse, ErrorCode> {
        self.decide(move |image, _| image.create_acls(request)).await
    }

    /// Handles DeleteAcls.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn delete_acls(
        &self,
        request: DeleteAclsRequest,
    ) -> Result<DeleteAclsResponse, ErrorCode> {
        self.decide(move |image, _| image.delete_acls(request)).await
    }

    /// Waits until [`Controller::image`] has every change that was committed before this controller
    /// started. The image that it loaded from its store may be of any age.
    ///
    /// A standby asks the active controller for its index (Raft's ReadIndex). The commit index in a
    /// RaftAppend would not do: the request may be old, or come from a deposed leader.
    pub async fn wait_until_current(&self) {
        // An active controller was elected after its start, and has applied an entry of that term.
        while !self.is_active() {
            if let Some(index) = self.read_index().await {
                return self.published.wait_for_entry_after(index - 1).await;
            }
            sleep(RETRY_BACKOFF).await;
        }
    }

    /// Waits until [`Controller::applied_index`] exceeds `index`.
    pub async fn wait_for_entry_after(&self, index: i64) {
        self.published.wait_for_entry_after(index).await;
    }

    /// Lets the other voters elect another active controller, if there are enough of them. This one
    /// goes on if they do not.
    pub async fn resign(&self) {
        if self.quorum.may_be_replaced() {
            self.quorum.resign().await;
        }
    }

    async fn read_index(&self) -> Option<i64> {
        let (_, _, leader) = self.quorum.leader()?;
        let request = MetadataPollRequest {
            cluster_id: self.cluster_id.to_string(),
            max_bytes: 0,
            ..MetadataPollRequest::default()
        };
        let connection = connect(&*self.voter_changes.net, &leader, REQUEST_TIMEOUT).await.ok()?;
        let response = connection.call(&request).await.ok()?;
        let is_own_quorum = Some(response.generation) == self.quorum.generation();
        (response.error_code.is_none() && response.is_active && is_own_quorum)
            .then_some(response.controller_index)
    }
}
