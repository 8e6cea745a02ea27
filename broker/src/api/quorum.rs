//! The Raft messages of the controller quorum (Ottla extensions), passed to the controller
//! unchanged.

use std::sync::Arc;

use controller::{
    RaftRegisterRequest, RaftRegisterResponse,
    message::{
        append::{RaftAppendRequest, RaftAppendResponse},
        snapshot::{RaftSnapshotRequest, RaftSnapshotResponse},
        vote::{RaftVoteRequest, RaftVoteResponse},
    },
    quorum_bootstrap::{VoterIdentityRequest, VoterIdentityResponse},
};

use super::shared::active_controller::controller_for_cluster_action;
use crate::api::{Broker, RequestContext};

pub(super) async fn append(
    broker: Arc<Broker>,
    context: RequestContext,
    request: RaftAppendRequest,
) -> RaftAppendResponse {
    match controller_for_cluster_action(&broker, &context) {
        Ok(controller) => controller.raft_append(request).await,
        Err(error_code) => RaftAppendResponse { error_code, ..RaftAppendResponse::default() },
    }
}

pub(super) async fn vote(
    broker: Arc<Broker>,
    context: RequestContext,
    request: RaftVoteRequest,
) -> RaftVoteResponse {
    match controller_for_cluster_action(&broker, &context) {
        Ok(controller) => controller.raft_vote(request).await,
        Err(error_code) => RaftVoteResponse { error_code, ..RaftVoteResponse::default() },
    }
}

pub(super) async fn snapshot(
    broker: Arc<Broker>,
    context: RequestContext,
    request: RaftSnapshotRequest,
) -> RaftSnapshotResponse {
    match controller_for_cluster_action(&broker, &context) {
        Ok(controller) => controller.raft_snapshot(request).await,
        Err(error_code) => RaftSnapshotResponse { error_code, ..RaftSnapshotResponse::default() },
    }
}

pub(super) async fn register(
    broker: Arc<Broker>,
    context: RequestContext,
    request: RaftRegisterRequest,
) -> RaftRegisterResponse {
    match controller_for_cluster_action(&broker, &context) {
        Ok(controller) => controller.raft_register(request).await,
        Err(error_code) => RaftRegisterResponse { error_code, ..RaftRegisterResponse::default() },
    }
}

pub(super) async fn identity(
    broker: Arc<Broker>,
    context: RequestContext,
    request: VoterIdentityRequest,
) -> VoterIdentityResponse {
    let result =
        async { controller_for_cluster_action(&broker, &context)?.voter_identity(request).await };
    result.await.unwrap_or_else(|error_code| VoterIdentityResponse {
        error_code,
        ..VoterIdentityResponse::default()
    })
}
