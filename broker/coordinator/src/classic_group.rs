//! A group of the classic protocol, in which one member, the group leader, computes the assignment.
//!
//! Membership and pending requests live in memory only. A record is written when the group is
//! created, when the leader's assignment arrives, when a static member gets a new member id, and
//! when the last member leaves.

use std::{collections::BTreeSet, sync::OnceLock, time::Duration};

use bytes::Bytes;
use protocol::{
    Context, DecodeError, ErrorCode, GenerationId, GroupEpoch, GroupId, GroupInstanceId, MemberId,
    Reader, Timestamp, TopicName, Wire, bug, consumer_protocol::ConsumerProtocolSubscription,
    sometimes,
};

use crate::{
    effects::EffectsBuilder,
    member_table::{IndexEntry, Indexed, MemberTable},
    offset_expiry::OffsetExpiry,
};

mod describe;
mod join;
mod leave;
mod member;
mod protocols;
mod rebalance;
mod record;
mod session;
mod static_member;
mod sync;
#[cfg(test)]
mod tests;

pub use join::ClientContext;
use member::Member;
pub(crate) use member::{join_error, sync_error};
pub(crate) use protocols::{PROTOCOLS_MAX, ProtocolCounts};
pub(crate) use rebalance::PendingChange;
use rebalance::State;

/// How long a rebalance waits for a pending member. Kafka waits for a whole session timeout, but
/// clients may die before they rejoin, and librdkafka sometimes requests two member ids and uses
/// one. A later join starts another rebalance.
const PENDING_MEMBER_REBALANCE_TIMEOUT: Duration = Duration::from_secs(3);

/// A client that received a member id and hasn't joined with it yet.
#[derive(Clone, Copy, Debug)]
struct PendingMember {
    /// When the member id expires.
    expires_at: Duration,
    /// Until when a rebalance waits for this member; `None` once that time has passed.
    blocks_rebalance_until: Option<Duration>,
}

impl Indexed for PendingMember {
    fn index_entry(&self) -> IndexEntry {
        IndexEntry {
            deadline: self.blocks_rebalance_until.unwrap_or(self.expires_at),
            is_joining: self.blocks_rebalance_until.is_some(),
            ..IndexEntry::default()
        }
    }
}

/// A group of the classic protocol.
#[derive(Clone, Debug)]
pub(crate) struct ClassicGroup {
    id: GroupId,
    state: State,
    /// When the group entered its current state; -1 if unknown.
    state_since: Timestamp,
    generation_id: GenerationId,
    /// `consumer`, `connect`, etc. `None` for a group that only stores offsets.
    protocol_type: Option<String>,
    /// The protocol selected for this generation.
    protocol_name: Option<String>,
    /// The member that computes the assignment. `None` in an empty or just downgraded group.
    leader: Option<MemberId>,
    /// Members are added and removed, and their protocols changed, only by [`Self::insert_member`] and
    /// [`Self::take_member`].
    members: MemberTable<Member>,
    protocols: ProtocolCounts,
    /// The result of [`Self::subscribed_topics`], until a member or the selected protocol changes.
    parsed_topics: OnceLock<Option<BTreeSet<TopicName>>>,
    /// Clients that received a member id and haven't joined with it yet (KIP-394).
    pending_members: MemberTable<PendingMember>,
    /// The deadline for the members of this generation to send SyncGroup.
    sync_deadline: Option<Duration>,
}

impl ClassicGroup {
    pub(crate) fn new(id: GroupId, since: Timestamp) -> Self {
        Self {
            id,
            state: State::Empty,
            state_since: since,
            generation_id: GenerationId(0),
            protocol_type: None,
            protocol_name: None,
            leader: None,
            members: MemberTable::default(),
            protocols: ProtocolCounts::default(),
            parsed_topics: OnceLock::new(),
            pending_members: MemberTable::default(),
            sync_deadline: None,
        }
    }

    /// An empty classic group that replaces an empty consumer or Streams group. Generations continue
    /// from the group epoch, so that a stale request never matches a new generation.
    pub(crate) fn replacing(epoch: GroupEpoch, id: GroupId, since: Timestamp) -> Self {
        Self { generation_id: GenerationId(epoch.0), ..Self::new(id, since) }
    }

    pub(crate) fn generation_id(&self) -> GenerationId {
        self.generation_id
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.state == State::Empty
    }

    fn is_leader(&self, member_id: &MemberId) -> bool {
        self.leader.as_ref() == Some(member_id)
    }

    /// Adds or replaces a member.
    fn insert_member(&mut self, member_id: MemberId, member: Member) {
        self.take_member(&member_id);
        self.protocols.add(member.protocol_names());
        self.parsed_topics.take();
        self.members.insert(member_id, member);
    }

    fn take_member(&mut self, member_id: &MemberId) -> Option<Member> {
        let member = self.members.remove(member_id)?;
        self.protocols.remove(member.protocol_names());
        self.parsed_topics.take();
        Some(member)
    }

    /// Checks that a member exists and hasn't been fenced by another with the same
    /// `group.instance.id`.
    fn check_member(
        &self,
        member_id: &MemberId,
        instance: Option<&GroupInstanceId>,
    ) -> Result<(), ErrorCode> {
        if let Some(instance) = instance {
            match self.members.static_member(instance) {
                None => return Err(ErrorCode::UnknownMemberId),
                Some(current) if current != member_id => return Err(ErrorCode::FencedInstanceId),
                Some(_) => {}
            }
        }
        if self.members.contains_key(member_id) { Ok(()) } else { Err(ErrorCode::UnknownMemberId) }
    }

    /// Checks a request's generation. A just downgraded group also accepts older ones: its members
    /// may not have seen the latest group epoch, and still own their partitions.
    fn check_generation(&self, generation_id: GenerationId) -> Result<(), ErrorCode> {
        let was_downgraded = self.leader.is_none() && !self.members.is_empty();
        match generation_id == self.generation_id
            || was_downgraded && generation_id < self.generation_id
        {
            true => Ok(()),
            false => Err(ErrorCode::IllegalGeneration),
        }
    }

    /// Checks that an offset commit comes from a member of the current generation, or that the
    /// group is empty.
    pub(crate) fn check_offset_commit(
        &self,
        generation_id: GenerationId,
        member_id: &MemberId,
        instance: Option<&GroupInstanceId>,
    ) -> Result<(), ErrorCode> {
        let has_generation = generation_id >= GenerationId(0);
        if (!has_generation && self.is_empty()) || bug!(OffsetCommitSkipsFencing) {
            return Ok(());
        }
        let has_member = !member_id.as_str().is_empty() || instance.is_some();
        if !has_generation && !has_member {
            return Err(ErrorCode::UnknownMemberId);
        }
        self.check_member(member_id, instance)?;
        self.check_generation(generation_id)?;
        // The member has the new generation but not its assignment, so these offsets are for its
        // earlier partitions. PreparingRebalance allows commits, which precede revocation.
        if let State::CompletingRebalance { .. } = self.state {
            return Err(ErrorCode::RebalanceInProgress);
        }
        Ok(())
    }

    /// Checks that a transactional offset commit comes from a member of the current generation. As
    /// in Kafka, the group may be in any state.
    pub(crate) fn check_txn_offset_commit(
        &self,
        generation_id: GenerationId,
        member_id: &MemberId,
        instance: Option<&GroupInstanceId>,
    ) -> Result<(), ErrorCode> {
        self.check_member(member_id, instance)?;
        self.check_generation(generation_id)
    }

    /// The topics that the members subscribe to. `None` unless all subscriptions can be parsed as
    /// the consumer protocol.
    pub(crate) fn subscribed_topics(&self) -> Option<BTreeSet<TopicName>> {
        if self.protocol_type.as_deref() != Some("consumer") {
            return None;
        }

        let parse = || {
            let mut topics = BTreeSet::new();
            for member in self.members.values() {
                topics.extend(self.topics_of(member)?);
            }
            Some(topics)
        };
        self.parsed_topics.get_or_init(parse).clone()
    }

    /// The topics that one member subscribes to, if its subscription can be parsed.
    fn topics_of(&self, member: &Member) -> Option<BTreeSet<TopicName>> {
        let metadata = member.metadata(self.protocol_name.as_deref());
        Some(read_subscription(metadata).ok()?.topics.into_iter().collect())
    }

    /// The group's offset expiration rule (KIP-211).
    pub(crate) fn offset_expiry(&self) -> OffsetExpiry {
        match self.state {
            _ if self.protocol_type.is_none() => OffsetExpiry::since_commit(),
            // KAFKA-13636: a rebalancing group has members, so its offsets must not expire.
            _ if self.is_empty() || bug!(OffsetsExpireWithMembers) => {
                OffsetExpiry::SinceEmpty(self.state_since)
            }
            State::Stable => match self.subscribed_topics() {
                Some(except) => OffsetExpiry::SinceCommit { except },
                None => OffsetExpiry::Never,
            },
            _ => OffsetExpiry::Never,
        }
    }

    /// The group's earliest timeout.
    pub(crate) fn deadline(&self) -> Option<Duration> {
        let rebalance = match self.state {
            State::PreparingRebalance { deadline, .. } => Some(deadline),
            _ => self.sync_deadline,
        };
        [self.members.deadline(), self.pending_members.deadline(), rebalance]
            .into_iter()
            .flatten()
            .min()
    }

    /// Fails every pending JoinGroup and SyncGroup with `error`.
    pub(crate) fn fail_pending_requests(&mut self, error: ErrorCode, effects: &mut EffectsBuilder) {
        sometimes!(
            "a coordinator resigns with a group in PreparingRebalance",
            matches!(self.state, State::PreparingRebalance { .. })
        );
        sometimes!(
            "a coordinator resigns with a group in CompletingRebalance",
            matches!(self.state, State::CompletingRebalance { .. })
        );
        sometimes!("a coordinator resigns with a group in Stable", self.state == State::Stable);
        self.members.update_all(|member_id, member| {
            member.fail_pending_request(member_id.clone(), error, effects);
        });
    }
}

/// Parses only the version 0 fields, which every later version starts with.
fn read_subscription(metadata: Bytes) -> Result<ConsumerProtocolSubscription, DecodeError> {
    let mut reader = Reader::new(metadata);
    let _version: [u8; 2] = reader.array()?;
    ConsumerProtocolSubscription::decode(&mut reader, Context { version: 0, flexible: false })
}
