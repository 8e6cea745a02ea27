//! A group of the classic protocol: its members share out the work themselves, one of them for all.
//!
//! Who is a member, and what waits for whom, lives in memory only. A record is written at three
//! moments: when the leader's assignment has come, when a static member has a new member id, and
//! when the last member has left.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use bytes::Bytes;
use protocol::{
    Context, DecodeError, ErrorCode, GenerationId, GroupId, GroupInstanceId, MemberId, Reader,
    Timestamp, TopicName, Wire, bug, consumer_protocol::ConsumerProtocolSubscription,
};

use crate::{consumer_group::ConsumerGroup, effects::Turn, offset_expiry::OffsetExpiry};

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

pub use join::Joiner;
use member::Member;
pub(crate) use member::{join_error, sync_error};
pub(crate) use protocols::PROTOCOLS_MAX;
pub(crate) use rebalance::Purpose;
use rebalance::State;

/// How long a rebalance waits for somebody who was given an id. Kafka waits for a whole session; but clients die in between,
/// and librdkafka sometimes asks for two ids and uses one. Who comes later starts the next rebalance.
const PENDING_PATIENCE: Duration = Duration::from_secs(3);

/// Somebody who was given an id.
#[derive(Clone, Copy, Debug)]
struct Pending {
    /// Until when they may join with it.
    until: Duration,
    /// Until when the others wait for that, unless it's over.
    awaited_until: Option<Duration>,
}

/// A group of the classic protocol.
#[derive(Clone, Debug)]
pub(crate) struct ClassicGroup {
    id: GroupId,
    state: State,
    /// When it came into its state. -1 = not known.
    state_since: Timestamp,
    generation_id: GenerationId,
    /// What it's for: `consumer`, `connect`, .. `None` = it only keeps offsets.
    protocol_type: Option<String>,
    /// What the members of this generation speak.
    protocol_name: Option<String>,
    /// The member that assigns partitions to all. There is one where there are members.
    leader: Option<MemberId>,
    members: BTreeMap<MemberId, Member>,
    /// Those that were given an id and haven't joined with it yet (KIP-394).
    pending_members: BTreeMap<MemberId, Pending>,
    /// Until when the members of this generation may ask for their assignment.
    sync_until: Option<Duration>,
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
            members: BTreeMap::new(),
            pending_members: BTreeMap::new(),
            sync_until: None,
        }
    }

    /// An empty group that takes the place of one of the other kind: its generations go on rising, so that
    /// nothing that was said in an earlier one is taken for the latest.
    pub(crate) fn after(before: &ConsumerGroup, id: GroupId, since: Timestamp) -> Self {
        Self { generation_id: GenerationId(before.epoch().0), ..Self::new(id, since) }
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

    /// The member id of a static member.
    fn static_member(&self, instance: &GroupInstanceId) -> Option<&MemberId> {
        let is_it = |member: &Member| member.group_instance_id.as_ref() == Some(instance);
        self.members.iter().find(|(_, member)| is_it(member)).map(|(member_id, _)| member_id)
    }

    /// Checks that somebody is a member, and not one whose place another process has taken.
    fn check_member(
        &self,
        member_id: &MemberId,
        instance: Option<&GroupInstanceId>,
    ) -> Result<(), ErrorCode> {
        if let Some(instance) = instance {
            match self.static_member(instance) {
                None => return Err(ErrorCode::UnknownMemberId),
                Some(current) if current != member_id => return Err(ErrorCode::FencedInstanceId),
                Some(_) => {}
            }
        }
        if self.members.contains_key(member_id) { Ok(()) } else { Err(ErrorCode::UnknownMemberId) }
    }

    /// Checks that a member speaks of the group's generation. One that was of the other kind until now has had none of
    /// this kind yet: its members may not have heard of the latest epoch, and have lost nothing.
    fn check_generation(&self, generation_id: GenerationId) -> Result<(), ErrorCode> {
        let was_changed = self.leader.is_none() && !self.members.is_empty();
        match generation_id == self.generation_id
            || was_changed && generation_id < self.generation_id
        {
            true => Ok(()),
            false => Err(ErrorCode::IllegalGeneration),
        }
    }

    /// Checks that somebody may commit offsets: a member in the group's generation, or anybody where
    /// there are no members.
    pub(crate) fn check_offset_commit(
        &self,
        generation_id: GenerationId,
        member_id: &MemberId,
        instance: Option<&GroupInstanceId>,
    ) -> Result<(), ErrorCode> {
        let names_generation = generation_id >= GenerationId(0);
        if (!names_generation && self.is_empty()) || bug!(OffsetCommitSkipsFencing) {
            return Ok(());
        }
        let names_member = !member_id.as_str().is_empty() || instance.is_some();
        if !names_generation && !names_member {
            return Err(ErrorCode::UnknownMemberId);
        }
        self.check_member(member_id, instance)?;
        self.check_generation(generation_id)?;
        // The member knows its generation and not yet its partitions: these offsets are of earlier
        // ones. While the group only prepares, it commits before it gives them away.
        if let State::CompletingRebalance { .. } = self.state {
            return Err(ErrorCode::RebalanceInProgress);
        }
        Ok(())
    }

    /// The topics that the members read, where they say so in a way that is understood here.
    pub(crate) fn subscribed_topics(&self) -> Option<BTreeSet<TopicName>> {
        if self.protocol_type.as_deref() != Some("consumer") {
            return None;
        }
        let mut topics = BTreeSet::new();
        for member in self.members.values() {
            topics.extend(self.topics_of(member)?);
        }
        Some(topics)
    }

    /// What one member reads, if it says so in a way that is understood here.
    fn topics_of(&self, member: &Member) -> Option<BTreeSet<TopicName>> {
        let metadata = member.metadata(self.protocol_name.as_deref());
        Some(read_subscription(metadata).ok()?.topics.into_iter().collect())
    }

    /// Which offsets may expire, and from when on that counts (KIP-211).
    pub(crate) fn offset_expiry(&self) -> OffsetExpiry {
        match self.state {
            _ if self.protocol_type.is_none() => OffsetExpiry::since_commit(),
            // KAFKA-13636: a group that rebalances has members, however long ago it was empty.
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

    /// When it wants to be called.
    pub(crate) fn deadline(&self) -> Option<Duration> {
        let sessions = self.members.values().map(|member| member.session_until);
        let pending = self.pending_members.values();
        let pending = pending.map(|pending| pending.awaited_until.unwrap_or(pending.until));
        let rebalance = match self.state {
            State::PreparingRebalance { until, .. } => Some(until),
            _ => self.sync_until,
        };
        sessions.chain(pending).chain(rebalance).min()
    }

    /// Tells everybody who waits that it's over.
    pub(crate) fn dismiss_all(&mut self, error: ErrorCode, turn: &mut Turn) {
        for (member_id, member) in &mut self.members {
            member.dismiss(member_id.clone(), error, turn);
        }
    }
}

/// Every version begins with the fields of the first, and what comes after them is for the members.
fn read_subscription(metadata: Bytes) -> Result<ConsumerProtocolSubscription, DecodeError> {
    let mut from = Reader::new(metadata);
    let _version: [u8; 2] = from.array()?;
    ConsumerProtocolSubscription::decode(&mut from, Context { version: 0, flexible: false })
}
