//! AddRaftVoter, RemoveRaftVoter and UnregisterController: change the quorum's members. Forwarded to
//! the active controller.

use std::sync::Arc;

use base::{
    network::ListenerKind,
    security::{Operation, Resource},
};
use controller::Controller;
use protocol::{
    ErrorCode, Request,
    api::{
        add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse},
        remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse},
        unregister_controller::{UnregisterControllerRequest, UnregisterControllerResponse},
    },
};

use super::shared::active_controller::decide_or_forward;
use crate::api::{Broker, RequestContext};

pub(super) async fn add(
    broker: Arc<Broker>,
    context: RequestContext,
    request: AddRaftVoterRequest,
) -> AddRaftVoterResponse {
    let decide = async |controller: &Controller, request: AddRaftVoterRequest| {
        authorize(&broker, &context)?;
        controller.add_raft_voter(request).await
    };
    let changed = Box::pin(change(&broker, &context, request, decide)).await;
    changed.unwrap_or_else(|error_code| AddRaftVoterResponse { error_code, ..Default::default() })
}

pub(super) async fn remove(
    broker: Arc<Broker>,
    context: RequestContext,
    request: RemoveRaftVoterRequest,
) -> RemoveRaftVoterResponse {
    let decide = async |controller: &Controller, request: RemoveRaftVoterRequest| {
        authorize(&broker, &context)?;
        controller.remove_raft_voter(request).await
    };
    let changed = Box::pin(change(&broker, &context, request, decide)).await;
    changed
        .unwrap_or_else(|error_code| RemoveRaftVoterResponse { error_code, ..Default::default() })
}

pub(super) async fn unregister(
    broker: Arc<Broker>,
    context: RequestContext,
    request: UnregisterControllerRequest,
) -> UnregisterControllerResponse {
    let decide = async |controller: &Controller, request: UnregisterControllerRequest| {
        authorize(&broker, &context)?;
        controller.unregister_controller(request).await
    };
    let changed = Box::pin(change(&broker, &context, request, decide)).await;
    changed.unwrap_or_else(|error_code| UnregisterControllerResponse {
        error_code,
        ..Default::default()
    })
}

fn authorize(broker: &Broker, context: &RequestContext) -> Result<(), ErrorCode> {
    let is_allowed = context.allows(broker, Operation::Alter, Resource::Cluster);
    if is_allowed { Ok(()) } else { Err(ErrorCode::ClusterAuthorizationFailed) }
}

/// A change may wait for seconds, so a broker forwards it on a connection of its own.
async fn change<R: Request + Sync>(
    broker: &Broker,
    context: &RequestContext,
    request: R,
    decide: impl AsyncFnOnce(&Controller, R) -> Result<R::Response, ErrorCode>,
) -> Result<R::Response, ErrorCode> {
    match context.connection.kind {
        ListenerKind::Controller => {
            decide_or_forward(broker, context, request, decide, |_, _| true).await
        }
        ListenerKind::Broker => {
            // Also checked here, so that an unauthorized client cannot have connections opened.
            authorize(broker, context)?;
            broker.forwarder.forward_alone(context.requester(), &request, context.api_version).await
        }
    }
}
