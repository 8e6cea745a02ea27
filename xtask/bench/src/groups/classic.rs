//! A member's side of the classic protocol. The leader assigns no partitions: the coordinator only
//! relays an assignment, and computing one would measure the client.

use super::member::{JOIN_EPOCH, Member, RETRY_BACKOFF};
use crate::connection::Connection;
use anyhow::{Result, bail};
use protocol::api::heartbeat::HeartbeatRequest;
use protocol::api::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::api::leave_group::LeaveGroupRequest;
use protocol::api::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use protocol::consumer_protocol::{ConsumerProtocolAssignment, ConsumerProtocolSubscription};
use protocol::{ErrorCode, GenerationId, MemberId, TopicName, Versioned};
use std::time::Duration;

const JOIN_GROUP_VERSION: i16 = 5;
const SYNC_GROUP_VERSION: i16 = 3;
const HEARTBEAT_VERSION: i16 = 3;
const LEAVE_GROUP_VERSION: i16 = 2;
const CONSUMER_PROTOCOL_VERSION: i16 = 0;

/// The Java consumer's defaults.
const SESSION_TIMEOUT_MS: i32 = 45_000;
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);

/// A JoinGroup must return before its socket times out.
const REBALANCE_TIMEOUT_MS: i32 = 45_000;

/// Joins the group or sends a heartbeat, and returns the pause before the next step.
pub(super) fn poll(
    member: &mut Member,
    topics: &[TopicName],
    connection: &mut Connection,
) -> Result<Duration> {
    let code = if member.is_reconciled {
        heartbeat(member, connection)?
    } else {
        join_and_sync(member, topics, connection)?
    };
    member.is_reconciled = code.is_none();

    match code {
        ErrorCode::None => Ok(HEARTBEAT_INTERVAL),
        ErrorCode::MemberIdRequired
        | ErrorCode::RebalanceInProgress
        | ErrorCode::IllegalGeneration => Ok(Duration::ZERO),
        ErrorCode::UnknownMemberId => {
            (member.id, member.epoch) = (MemberId::default(), JOIN_EPOCH);
            Ok(RETRY_BACKOFF)
        }
        _ if code.is_retriable() => Ok(RETRY_BACKOFF),
        _ => bail!("a request to the classic group {} failed: {code}", member.group),
    }
}

pub(super) fn leave(member: &Member, connection: &mut Connection) -> Result<ErrorCode> {
    let request = LeaveGroupRequest {
        group_id: member.group.clone(),
        member_id: member.id.clone(),
        ..LeaveGroupRequest::default()
    };
    Ok(connection.call(&request, LEAVE_GROUP_VERSION)?.error_code)
}

fn heartbeat(member: &Member, connection: &mut Connection) -> Result<ErrorCode> {
    let request = HeartbeatRequest {
        group_id: member.group.clone(),
        generation_id: GenerationId(member.epoch),
        member_id: member.id.clone(),
        ..HeartbeatRequest::default()
    };
    Ok(connection.call(&request, HEARTBEAT_VERSION)?.error_code)
}

fn join_and_sync(
    member: &mut Member,
    topics: &[TopicName],
    connection: &mut Connection,
) -> Result<ErrorCode> {
    let subscription = ConsumerProtocolSubscription {
        topics: topics.to_vec(),
        ..ConsumerProtocolSubscription::default()
    };
    let metadata = subscription.to_bytes(CONSUMER_PROTOCOL_VERSION);
    let request = JoinGroupRequest {
        group_id: member.group.clone(),
        session_timeout_ms: SESSION_TIMEOUT_MS,
        rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
        member_id: member.id.clone(),
        protocol_type: "consumer".to_owned(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".to_owned(), metadata }],
        ..JoinGroupRequest::default()
    };
    let joined = connection.call(&request, JOIN_GROUP_VERSION)?;
    if matches!(joined.error_code, ErrorCode::None | ErrorCode::MemberIdRequired) {
        member.id = joined.member_id;
    }
    if !joined.error_code.is_none() {
        return Ok(joined.error_code);
    }
    member.epoch = joined.generation_id.0;

    // Only the leader's response lists the members.
    let empty = ConsumerProtocolAssignment::default().to_bytes(CONSUMER_PROTOCOL_VERSION);
    let assignments = joined.members.into_iter().map(|listed| SyncGroupRequestAssignment {
        member_id: listed.member_id,
        assignment: empty.clone(),
    });
    let request = SyncGroupRequest {
        group_id: member.group.clone(),
        generation_id: joined.generation_id,
        member_id: member.id.clone(),
        assignments: assignments.collect(),
        ..SyncGroupRequest::default()
    };
    Ok(connection.call(&request, SYNC_GROUP_VERSION)?.error_code)
}
