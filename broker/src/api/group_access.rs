//! The steps that all group requests share: authorize the operation, and find the group's
//! coordinator shard.

use std::sync::Arc;

use coordinator::{ClientContext, Effects, Groups, Now, RequestId, Response};
use protocol::{ErrorCode, GroupId};

use crate::{
    api::{Broker, RequestContext},
    coordinators::{
        group::{AppendedOffsets, GroupShard},
        runtime::Shard,
    },
    security::{Operation, Resource},
};

/// The shard that coordinates a group, if this broker leads it.
///
/// Errors: GROUP_AUTHORIZATION_FAILED, NOT_COORDINATOR.
pub(super) fn coordinator_of(
    broker: &Broker,
    context: &RequestContext,
    group: &GroupId,
    operation: Operation,
) -> Result<Arc<Shard<GroupShard>>, ErrorCode> {
    if !context.allows(broker, operation, Resource::Group(group.as_str())) {
        return Err(ErrorCode::GroupAuthorizationFailed);
    }
    broker.groups.shard_for(&broker.image(), group)
}

/// The client details that the coordinator records for a joining member.
pub(super) fn client_context(broker: &Broker, context: &RequestContext) -> ClientContext {
    ClientContext {
        api_version: context.api_version,
        client_id: context.client_id.clone().unwrap_or_default(),
        // The format of Java's `InetAddress::toString`, which Kafka's tools display.
        client_host: format!("/{}", context.connection.peer.ip()),
        random: broker.env.entropy.uuid(),
    }
}

/// Submits a request to the group's coordinator, and waits for its response.
///
/// Errors: as [`coordinator_of`], and COORDINATOR_LOAD_IN_PROGRESS.
pub(super) async fn submit(
    broker: &Broker,
    context: &RequestContext,
    group: &GroupId,
    operation: Operation,
    request: impl FnOnce(&mut Groups, RequestId, &AppendedOffsets<'_>, Now) -> Effects,
) -> Result<Response, ErrorCode> {
    let coordinator = coordinator_of(broker, context, group, operation)?;
    coordinator
        .submit(|shard, request_id, now| {
            shard.decide(|groups, offsets| request(groups, request_id, offsets, now))
        })
        .await
}
