//! Partition assignment by the leader of a classic group. No I/O.

use std::{collections::BTreeSet, sync::Arc};

use protocol::{
    ErrorCode, TopicName, TopicPartition,
    api::{join_group::JoinGroupResponseMember, sync_group::SyncGroupRequestAssignment},
};

use super::consumer_protocol;
use crate::{
    assignor::{Assignment, Assignor, Member, Members, Topics},
    error::Error,
};

/// The union of the members' subscriptions.
pub(super) fn topics(members: &[JoinGroupResponseMember]) -> BTreeSet<TopicName> {
    decode_members(members).into_values().flat_map(|member| member.topics).collect()
}

/// Runs the group's selected assignor and encodes each member's assignment.
///
/// # Errors
/// If this member does not have the assignor, or a cooperative assignor reassigned a partition that
/// another member still owns.
pub(super) fn assign(
    assignors: &[Arc<dyn Assignor>],
    name: &str,
    members: &[JoinGroupResponseMember],
    topics: &Topics,
) -> Result<Vec<SyncGroupRequestAssignment>, Error> {
    let assignor_error = |message: &str| {
        let subject = format!("assignor {name}");
        Error::from_code(ErrorCode::InconsistentGroupProtocol, subject, Some(message))
    };
    let assignor = assignors.iter().find(|assignor| assignor.name() == name);
    let assignor = assignor.ok_or_else(|| assignor_error("not configured on this member"))?;
    let members = decode_members(members);
    let assignment = assignor.assign(topics, &members);
    if assignor.is_cooperative()
        && let Some(partition) = find_unrevoked_move(&members, &assignment)
    {
        return Err(assignor_error(&format!(
            "reassigned {partition}, which another member still owns"
        )));
    }
    let part = |(member_id, partitions)| SyncGroupRequestAssignment {
        member_id,
        assignment: consumer_protocol::encode_assignment(&partitions),
    };
    Ok(assignment.into_iter().map(part).collect())
}

/// Finds a partition that moves between members without being revoked first.
fn find_unrevoked_move<'a>(
    members: &Members,
    assignment: &'a Assignment,
) -> Option<&'a TopicPartition> {
    let lost: BTreeSet<_> = members
        .iter()
        .flat_map(|(id, member)| {
            let keeps = assignment.get(id);
            member.owned.iter().filter(move |at| keeps.is_none_or(|keeps| !keeps.contains(*at)))
        })
        .collect();
    let mut new = assignment.iter().flat_map(|(id, partitions)| {
        let had = members.get(id).map(|member| &member.owned);
        partitions.iter().filter(move |at| had.is_none_or(|had| !had.contains(*at)))
    });
    new.find(|partition| lost.contains(partition))
}

/// Decodes the subscriptions. An invalid one counts as empty, so that it does not affect the other
/// members.
fn decode_members(members: &[JoinGroupResponseMember]) -> Members {
    let member = |member: &JoinGroupResponseMember| {
        let decoded =
            consumer_protocol::decode_subscription(member.metadata.clone()).unwrap_or_default();
        let instance_id = member.group_instance_id.clone();
        (member.member_id.clone(), Member { instance_id, ..decoded })
    };
    members.iter().map(member).collect()
}
