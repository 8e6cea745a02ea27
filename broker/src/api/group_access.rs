//! What every request about a group begins with: whether its principal may do that, and who
//! coordinates the group.

use std::sync::Arc;

use coordinator::{Effects, Groups, Joiner, Now, Response, Ticket};
use protocol::{ErrorCode, GroupId};

use crate::{
    api::{Broker, RequestContext},
    coordinators::{
        group::{Appended, GroupShard},
        runtime::Shard,
    },
    security::{Operation, Resource},
};

/// The group's coordinator, if it's here.
///
/// Errors: GROUP_AUTHORIZATION_FAILED, NOT_COORDINATOR.
pub(super) fn coordinator_of(
    broker: &Broker,
    context: &RequestContext,
    group: &GroupId,
    operation: Operation,
) -> Result<Arc<Shard<GroupShard>>, ErrorCode> {
    if !broker.authorize(context, operation, Resource::Group(group.as_str())) {
        return Err(ErrorCode::GroupAuthorizationFailed);
    }
    broker.groups.shard_for(&broker.image(), group)
}

/// Who asks to be a member.
pub(super) fn joiner(broker: &Broker, context: &RequestContext) -> Joiner {
    Joiner {
        api_version: context.api_version,
        client_id: context.client_id.clone().unwrap_or_default(),
        // As Java writes an address without a name, which Kafka's tools show.
        client_host: format!("/{}", context.connection.peer.ip()),
        random: broker.doors.entropy.uuid(),
    }
}

/// Has a request answered by the group's coordinator.
///
/// Errors: as [`coordinator_of`], and COORDINATOR_LOAD_IN_PROGRESS.
pub(super) async fn ask(
    broker: &Broker,
    context: &RequestContext,
    group: &GroupId,
    operation: Operation,
    request: impl FnOnce(&mut Groups, Ticket, &Appended<'_>, Now) -> Effects,
) -> Result<Response, ErrorCode> {
    let coordinator = coordinator_of(broker, context, group, operation)?;
    coordinator
        .submit(|shard, ticket, now| {
            shard.decide(|groups, offsets| request(groups, ticket, offsets, now))
        })
        .await
}
