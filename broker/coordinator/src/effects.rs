//! The effects that the caller must perform after a request or a timeout.

use protocol::{
    ErrorCode, GroupId, ProducerId,
    api::{
        consumer_group_heartbeat::ConsumerGroupHeartbeatResponse,
        delete_groups::DeleteGroupsResponse, join_group::JoinGroupResponse,
        leave_group::LeaveGroupResponse, offset_commit::OffsetCommitResponse,
        offset_delete::OffsetDeleteResponse, share_group_heartbeat::ShareGroupHeartbeatResponse,
        streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateResponse,
        sync_group::SyncGroupResponse, txn_offset_commit::TxnOffsetCommitResponse,
    },
    group_record::CoordinatorRecord,
};

use crate::{
    GroupConfig, GroupEvent, Now, ShareStateChanges, StreamsHeartbeat,
    classic_group::PendingChange,
    consumer_group::consumer_group_of,
    share_group::share_group_of,
    streams_group::{Report, streams_group_of},
};

/// Identifies a request. The caller allocates one per request and uses it to route the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// A response, with the id of the request that it is for.
#[derive(Clone, Debug, PartialEq)]
pub struct AddressedResponse {
    /// The request to respond to.
    pub request_id: RequestId,
    /// The response to send.
    pub response: Response,
}

/// The response to a request that may be deferred.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs)]
pub enum Response {
    JoinGroup(JoinGroupResponse),
    SyncGroup(SyncGroupResponse),
    LeaveGroup(LeaveGroupResponse),
    ConsumerGroupHeartbeat(ConsumerGroupHeartbeatResponse),
    ShareGroupHeartbeat(ShareGroupHeartbeatResponse),
    ShareState(Result<ShareStateChanges, ErrorCode>),
    StreamsGroupHeartbeat(StreamsHeartbeat),
    TopologyDescription(StreamsGroupTopologyDescriptionUpdateResponse),
    OffsetCommit(OffsetCommitResponse),
    OffsetCopy(Result<Option<crate::CopyConflict>, ErrorCode>),
    OffsetDelete(OffsetDeleteResponse),
    OffsetsMoved(ErrorCode),
    DeleteGroups(DeleteGroupsResponse),
    TxnOffsetCommit(TxnOffsetCommitResponse),
    WriteTxnMarker(ErrorCode),
}

impl Response {
    /// Turns this into the error response for a failed write.
    fn with_error(mut self, error: ErrorCode) -> Self {
        match &mut self {
            Self::JoinGroup(response) => response.error_code = error,
            Self::SyncGroup(response) => response.error_code = error,
            Self::LeaveGroup(response) => {
                response.error_code = error;
                response.members.clear();
            }
            Self::ConsumerGroupHeartbeat(response) => {
                *response =
                    ConsumerGroupHeartbeatResponse { error_code: error, ..Default::default() };
            }
            Self::ShareGroupHeartbeat(response) => {
                *response = ShareGroupHeartbeatResponse { error_code: error, ..Default::default() };
            }
            Self::ShareState(result) => *result = Err(error),
            Self::StreamsGroupHeartbeat(result) => *result = StreamsHeartbeat::error(error, None),
            Self::TopologyDescription(response) => response.error_code = error,
            Self::OffsetCommit(response) => {
                let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
                partitions.for_each(|partition| partition.error_code = error);
            }
            Self::TxnOffsetCommit(response) => {
                let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
                partitions.for_each(|partition| partition.error_code = error);
            }
            Self::WriteTxnMarker(error_code) | Self::OffsetsMoved(error_code) => {
                *error_code = error
            }
            Self::OffsetCopy(result) => *result = Err(error),
            Self::OffsetDelete(response) => {
                response.error_code = error;
                response.topics.clear();
            }
            Self::DeleteGroups(response) => {
                response.results.iter_mut().for_each(|result| result.error_code = error);
            }
        }
        self
    }
}

/// The responses to send and the records to append after a request or a timeout.
#[derive(Debug, Default)]
#[must_use]
pub struct Effects {
    /// Responses to send immediately.
    pub responses: Vec<AddressedResponse>,
    /// Records to append before the next call to the state machine.
    pub write: Option<Write>,
    /// Events to log.
    pub events: Vec<GroupEvent>,
    /// A share group whose state changes are to be sent to the share coordinator, starting with
    /// [`ShareStateStep::List`](crate::ShareStateStep::List). It is named again until they are complete.
    pub share_state_due: Option<GroupId>,
}

/// Records to append, and the responses and state changes that wait for them.
///
/// The caller returns it to [`Groups`](crate::Groups) when the append fails or the records are
/// committed. A write without records is committed as soon as all earlier writes are.
#[derive(Debug, Default)]
#[must_use]
pub struct Write {
    /// Appended atomically as one batch, unless [`Write::is_divisible`] is set.
    pub records: Vec<CoordinatorRecord>,
    /// Whether the records may be split, in order, into several batches if they don't fit into one.
    /// They all belong to a deletion, a move or a copy of offsets, and a partial one is retried.
    pub is_divisible: bool,
    /// Whether the records move or remove the offsets of a deleted or undeleted topic.
    pub is_move: bool,
    /// Set if they are pending offsets: the caller appends them to this producer's open transaction.
    pub moved_transaction: Option<ProducerId>,
    /// Responses to send once the records are committed.
    pub(crate) responses: Vec<AddressedResponse>,
    /// When the records were created; new sessions start at this time.
    pub(crate) created_at: Now,
    /// The classic group change that waits for this write.
    pub(crate) pending_change: Option<(GroupId, PendingChange)>,
    /// The report of the Streams group member that the records create.
    pub(crate) report: Option<Box<Report>>,
    /// Whether the write comes from offset expiration.
    pub(crate) is_expiry: bool,
}

impl Write {
    /// The group of the first record that names one.
    #[must_use]
    pub fn group_id(&self) -> Option<&GroupId> {
        self.records.iter().find_map(|record| match record {
            CoordinatorRecord::GroupMetadata(key, _) => Some(&key.group),
            CoordinatorRecord::OffsetCommit(key, _) => Some(&key.group),
            CoordinatorRecord::ParkedOffset(key, _) => Some(&key.group),
            _ => consumer_group_of(record)
                .or_else(|| share_group_of(record))
                .or_else(|| Some(streams_group_of(record)?.0)),
        })
    }
}

/// Collects the effects of one call to the state machine, and carries its time and configuration.
#[derive(Debug)]
pub(crate) struct EffectsBuilder {
    pub(crate) now: Now,
    pub(crate) config: GroupConfig,
    pub(crate) events: Vec<GroupEvent>,
    pub(crate) share_state_due: Option<GroupId>,
    responses: Vec<AddressedResponse>,
    write: Write,
}

impl EffectsBuilder {
    /// Marks the write as coming from offset expiration.
    pub(crate) fn mark_expiry(&mut self) {
        self.write.is_expiry = true;
        self.mark_divisible();
    }

    /// Marks the write as a step in a move of offsets.
    pub(crate) fn mark_move(&mut self) {
        self.write.is_move = true;
        self.mark_divisible();
    }

    /// Makes the records of a move part of a producer's transaction.
    pub(crate) fn mark_transactional(&mut self, producer_id: ProducerId) {
        self.write.moved_transaction = Some(producer_id);
    }

    pub(crate) fn has_records(&self) -> bool {
        !self.write.records.is_empty()
    }

    /// Allows the write to be split into several batches.
    pub(crate) fn mark_divisible(&mut self) {
        self.write.is_divisible = true;
    }

    pub(crate) fn new(now: Now, config: GroupConfig) -> Self {
        let write = Write { created_at: now, ..Write::default() };
        Self {
            now,
            config,
            events: Vec::new(),
            share_state_due: None,
            responses: Vec::new(),
            write,
        }
    }

    /// Responds immediately.
    pub(crate) fn respond(&mut self, request_id: RequestId, response: Response) {
        self.responses.push(AddressedResponse { request_id, response });
    }

    /// Responds once all appended records are committed, including those of this call.
    pub(crate) fn respond_when_committed(&mut self, request_id: RequestId, response: Response) {
        self.write.responses.push(AddressedResponse { request_id, response });
    }

    /// Fails the responses of a write with `error`, immediately.
    pub(crate) fn fail_responses(&mut self, responses: Vec<AddressedResponse>, error: ErrorCode) {
        for AddressedResponse { request_id, response } in responses {
            self.respond(request_id, response.with_error(error));
        }
    }

    pub(crate) fn append(&mut self, record: CoordinatorRecord) {
        self.write.records.push(record);
    }

    pub(crate) fn report_when_appended(&mut self, report: Report) {
        self.write.report = Some(Box::new(report));
    }

    /// Appends a classic group's record, with the change to complete or undo once its outcome is
    /// known.
    pub(crate) fn append_with_change(
        &mut self,
        pending_change: PendingChange,
        group_id: GroupId,
        record: CoordinatorRecord,
    ) {
        assert!(self.write.pending_change.is_none(), "a write has at most one pending change");
        self.append(record);
        self.write.pending_change = Some((group_id, pending_change));
    }

    pub(crate) fn build(self) -> Effects {
        let has_write = !self.write.records.is_empty() || !self.write.responses.is_empty();
        Effects {
            responses: self.responses,
            write: has_write.then_some(self.write),
            events: self.events,
            share_state_due: self.share_state_due,
        }
    }
}
