//! The steps that all group requests share: authorize the operation, and find the group's
//! coordinator shard.

use std::{fmt, sync::Arc};

use base::security::{Operation, Resource};
use coordinator::{ClientContext, Effects, Groups, Now, RequestId, Response, TopicAccess};
use protocol::{ErrorCode, GroupId, TopicName};

use super::auto_creation;
use crate::{
    api::{Broker, RequestContext},
    coordinators::{
        group::{AppendedOffsets, GroupShard, OFFSETS_TOPIC},
        runtime::{Shard, Work},
    },
};

/// The message of POLICY_VIOLATION for the deletion of a group's offsets.
pub(in crate::api) const MIRRORED: &str = "A mirror would copy these offsets again. Delete them after \
    the promotion, or first add the group to the mirror's mirror.groups.exclude.";

/// Errors: GROUP_AUTHORIZATION_FAILED.
pub(in crate::api) fn authorize(
    broker: &Broker,
    context: &RequestContext,
    operation: Operation,
    group: &str,
) -> Result<(), ErrorCode> {
    match context.allows(broker, operation, Resource::Group(group)) {
        true => Ok(()),
        false => Err(ErrorCode::GroupAuthorizationFailed),
    }
}

/// The shard that coordinates a group, if this broker leads it.
///
/// Errors: GROUP_AUTHORIZATION_FAILED, NOT_COORDINATOR.
pub(in crate::api) fn coordinator_of(
    broker: &Broker,
    context: &RequestContext,
    group: &GroupId,
    operation: Operation,
) -> Result<Arc<Shard<GroupShard>>, ErrorCode> {
    authorize(broker, context, operation, group.as_str())?;
    broker.groups.shard_for(&broker.image(), group)
}

/// The first step of each request that may be a client's first after FindCoordinator.
pub(in crate::api) async fn await_offsets_topic(broker: &Broker) {
    auto_creation::await_internal(broker, OFFSETS_TOPIC).await;
}

/// The client details that the coordinator records for a joining member.
pub(in crate::api) fn client_context(
    broker: &Arc<Broker>,
    context: &RequestContext,
) -> ClientContext {
    let topic_access = || -> Arc<dyn TopicAccess> {
        Arc::new(MemberRights { broker: Arc::clone(broker), context: context.clone() })
    };
    ClientContext {
        api_version: context.api_version,
        client_id: context.client_id.as_deref().unwrap_or_default().to_owned(),
        // The format of Java's `InetAddress::toString`, which Kafka's tools display.
        client_host: format!("/{}", context.connection.peer.ip()),
        random: broker.env.entropy.uuid(),
        topic_access: broker.authorizer.is_enabled().then(topic_access),
    }
}

/// The rights of a member, which limit the topics that its regular expression matches.
struct MemberRights {
    broker: Arc<Broker>,
    context: RequestContext,
}

impl TopicAccess for MemberRights {
    fn may_describe(&self, topic: &TopicName) -> bool {
        self.context.may_see(&self.broker, Operation::Describe, Resource::Topic(topic))
    }
}

impl fmt::Debug for MemberRights {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("MemberRights").field(&self.context.principal).finish()
    }
}

/// Submits a member's request to the group's coordinator, and waits for its response. Any such request
/// may start a rebalance or compute an assignment, so it leaves the async worker.
///
/// Errors: as [`coordinator_of`], and COORDINATOR_LOAD_IN_PROGRESS.
pub(in crate::api) async fn submit(
    broker: &Broker,
    context: &RequestContext,
    group: &GroupId,
    operation: Operation,
    request: impl FnOnce(&mut Groups, RequestId, &AppendedOffsets<'_>, Now) -> Effects,
) -> Result<Response, ErrorCode> {
    let coordinator = coordinator_of(broker, context, group, operation)?;
    coordinator
        .submit(Work::Long, |shard, request_id, now| {
            shard.decide(|groups, offsets| request(groups, request_id, offsets, now))
        })
        .await
}

/// Like [`submit`], for a request that writes the group's offsets.
///
/// Errors: also those of a commit.
pub(in crate::api) async fn submit_for_offsets(
    broker: &Broker,
    context: &RequestContext,
    group: &GroupId,
    operation: Operation,
    request: impl FnOnce(&mut Groups, RequestId, &AppendedOffsets<'_>, Now) -> Effects,
) -> Result<Response, ErrorCode> {
    let coordinator = coordinator_of(broker, context, group, operation)?;
    coordinator
        .submit_when_settled(group, Work::Long, |shard, request_id, now| {
            shard.decide(|groups, offsets| request(groups, request_id, offsets, now))
        })
        .await
}
