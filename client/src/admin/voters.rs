//! Changes the voters of the controller quorum (KIP-853).

use protocol::{
    BrokerId, DirectoryId, ErrorCode, Request,
    api::{
        add_raft_voter::{AddRaftVoterListener, AddRaftVoterRequest},
        remove_raft_voter::RemoveRaftVoterRequest,
        unregister_controller::UnregisterControllerRequest,
    },
};

use super::{Admin, OPERATION_TIMEOUT};
use crate::error::Error;

impl Admin {
    /// Makes a running controller a voter, once it has caught up with the metadata log.
    /// [`Admin::describe_quorum`] lists it as an observer, with its directory id.
    ///
    /// # Errors
    /// DUPLICATE_VOTER if a voter has this node id, which can also be the result of this call if the
    /// active controller changed during it. REQUEST_TIMED_OUT if the controller is unreachable or
    /// lags, or another change is in progress. The error's message has the reason.
    pub async fn add_raft_voter(
        &self,
        id: BrokerId,
        directory_id: DirectoryId,
        listeners: Vec<AddRaftVoterListener>,
    ) -> Result<(), Error> {
        let options = self.cluster.options();
        let timeout = OPERATION_TIMEOUT.min(options.connection.request_timeout);
        // A refusal must arrive while the caller still waits.
        let timeout = timeout.min(options.retry_for.max(timeout / 10));
        let request = AddRaftVoterRequest {
            cluster_id: None,
            timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
            voter_id: id,
            voter_directory_id: directory_id,
            listeners,
            ack_when_committed: true,
        };
        self.change_quorum(id, &request, |it| (it.error_code, it.error_message)).await
    }

    /// Removes a voter, which may be the active controller. It stays registered as an observer.
    ///
    /// # Errors
    /// VOTER_NOT_FOUND if there is no such voter, which can also be the result of this call if the
    /// active controller changed during it. INVALID_REQUEST if no live majority would remain.
    pub async fn remove_raft_voter(
        &self,
        id: BrokerId,
        directory_id: DirectoryId,
    ) -> Result<(), Error> {
        let request = RemoveRaftVoterRequest {
            cluster_id: None,
            voter_id: id,
            voter_directory_id: directory_id,
        };
        self.change_quorum(id, &request, |it| (it.error_code, it.error_message)).await
    }

    /// Removes the registration of a controller that is gone. One that is running registers again.
    ///
    /// # Errors
    /// CONTROLLER_ID_NOT_REGISTERED, or INVALID_REQUEST if the controller is still a voter.
    pub async fn unregister_controller(&self, id: BrokerId) -> Result<(), Error> {
        let request = UnregisterControllerRequest { controller_id: id };
        self.change_quorum(id, &request, |it| (it.error_code, it.error_message)).await
    }

    async fn change_quorum<R: Request>(
        &self,
        id: BrokerId,
        request: &R,
        error_of: impl Fn(R::Response) -> (ErrorCode, Option<String>),
    ) -> Result<(), Error> {
        let mut retries = self.cluster.retries(self.cluster.options().retry_for);
        loop {
            let result = self.call(request).await.and_then(|response| {
                let (code, message) = error_of(response);
                Error::check(code, format!("controller {id}"), message.as_deref())
            });
            match result {
                // Here this code is a refusal, whose reason the caller needs.
                Err(error) if error.code() != Some(ErrorCode::RequestTimedOut) => {
                    retries.back_off_if_retriable(error).await?;
                }
                result => return result,
            }
        }
    }
}
