//! The APIs that change the quorum's members.

use futures_util::future::BoxFuture;
use metadata::Refusal;
use protocol::{
    ErrorCode,
    api::{
        add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse},
        remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse},
        unregister_controller::{UnregisterControllerRequest, UnregisterControllerResponse},
    },
};

use super::Controller;
use crate::{Member, RaftRegisterRequest, RaftRegisterResponse, VoterKey};

impl Controller {
    /// Handles AddRaftVoter. The response always waits for the commit.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub fn add_raft_voter(
        &self,
        request: AddRaftVoterRequest,
    ) -> BoxFuture<'_, Result<AddRaftVoterResponse, ErrorCode>> {
        Box::pin(async move {
            let (error_code, error_message) =
                outcome(Box::pin(self.voter_changes.add_voter(&request)).await)?;
            Ok(AddRaftVoterResponse { error_code, error_message, ..Default::default() })
        })
    }

    /// Handles RemoveRaftVoter.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub fn remove_raft_voter(
        &self,
        request: RemoveRaftVoterRequest,
    ) -> BoxFuture<'_, Result<RemoveRaftVoterResponse, ErrorCode>> {
        Box::pin(async move {
            let key =
                VoterKey { node_id: request.voter_id, directory_id: request.voter_directory_id };
            let removal = self.voter_changes.remove_voter(request.cluster_id.as_deref(), key);
            let (error_code, error_message) = outcome(Box::pin(removal).await)?;
            Ok(RemoveRaftVoterResponse { error_code, error_message, ..Default::default() })
        })
    }

    /// Handles UnregisterController.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub fn unregister_controller(
        &self,
        request: UnregisterControllerRequest,
    ) -> BoxFuture<'_, Result<UnregisterControllerResponse, ErrorCode>> {
        Box::pin(async move {
            let (error_code, error_message) =
                outcome(Box::pin(self.voter_changes.unregister(request.controller_id)).await)?;
            Ok(UnregisterControllerResponse { error_code, error_message, ..Default::default() })
        })
    }

    /// Handles RaftRegister, another controller's request to receive the log.
    pub fn raft_register(
        &self,
        request: RaftRegisterRequest,
    ) -> BoxFuture<'_, RaftRegisterResponse> {
        Box::pin(async move {
            let Member { key, endpoint } = &request.member;
            let registration = self.voter_changes.register(
                &request.cluster_id,
                *key,
                endpoint,
                request.changes_listener,
            );
            let (error_code, error_message) =
                outcome(Box::pin(registration).await).unwrap_or_else(|error| (error, None));
            RaftRegisterResponse { error_code, error_message, voters: self.quorum.voter_members() }
        })
    }
}

/// The error fields of a response. NOT_CONTROLLER stays an error, so that a broker retries.
pub(super) fn outcome(
    result: Result<(), Refusal>,
) -> Result<(ErrorCode, Option<String>), ErrorCode> {
    match result {
        Ok(()) => Ok((ErrorCode::None, None)),
        Err(Refusal { error: ErrorCode::NotController, .. }) => Err(ErrorCode::NotController),
        Err(Refusal { error, message }) => Ok((error, Some(message))),
    }
}
