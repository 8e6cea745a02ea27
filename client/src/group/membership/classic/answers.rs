//! Response and error handling in the classic group protocol.

use super::*;
use crate::group::{consumer_protocol, leader};

/// The metadata refresh interval while a subscribed topic does not exist.
const LOOKS_FOR_MISSING_EVERY: Duration = Duration::from_secs(1);

impl Classic {
    pub(in super::super) fn joined(
        &mut self,
        place: &mut Place,
        response: JoinGroupResponse,
        now: Instant,
    ) -> Result<(), Error> {
        if response.error_code == ErrorCode::MemberIdRequired {
            // KIP-394: a new member must join again with the id that it was given.
            place.metadata.member_id = response.member_id;
            return Ok(());
        }
        place.check(response.error_code, None)?;
        let is_leader = response.leader == response.member_id;
        place.metadata.member_id = response.member_id;
        place.metadata.generation_id = response.generation_id;
        self.assignor = response.protocol_name.unwrap_or_default();
        place.beats_at = Some(now + place.options.heartbeat_interval);
        self.led = None;
        if self.joined_for == place.topics {
            self.joins_because = None;
        }
        self.stage = if is_leader {
            Stage::Leading { members: response.members, skips: response.skip_assignment }
        } else {
            Stage::Syncing(Vec::new())
        };
        Ok(())
    }

    /// Handles fetched metadata: computes the assignment as leader, or detects the need to rejoin.
    pub(in super::super) fn looked(
        &mut self,
        place: &mut Place,
        existing: &[Arc<Topic>],
        age_max: Duration,
        now: Instant,
    ) -> Result<(), Error> {
        place.looks_at = Some(after(now, age_max));
        let topics = place.subscription.topics(existing);
        if topics != place.topics {
            place.topics = topics;
            self.joins_because = Some("the topics matching the subscription changed");
        }
        let counts = |topics: &BTreeSet<TopicName>| -> Topics {
            let theirs = existing.iter().filter(|topic| topics.contains(&topic.name));
            let count = |topic: &Arc<Topic>| i32::try_from(topic.partitions.len());
            theirs.filter_map(|topic| Some((topic.name.clone(), count(topic).ok()?))).collect()
        };
        if let Stage::Leading { members, skips } = &self.stage {
            let topics = leader::topics(members);
            let counts = counts(&topics);
            let assignors = &place.options.assignors;
            let assignments = match skips {
                // KIP-814: a static leader rejoined, and the existing assignment stays.
                true => Vec::new(),
                false => leader::assign(assignors, &self.assignor, members, &counts)?,
            };
            self.stage = Stage::Syncing(assignments);
            self.led = Some(Led { topics, counts });
        } else if let Some(led) = &self.led
            && led.counts != counts(&led.topics)
        {
            self.joins_because = Some("the partition counts of the subscribed topics changed");
        }
        if self.led.as_ref().is_some_and(|led| led.counts.len() < led.topics.len()) {
            place.looks_at = Some(now + age_max.min(LOOKS_FOR_MISSING_EVERY));
        }
        Ok(())
    }

    pub(in super::super) fn synced(
        &mut self,
        place: &mut Place,
        response: SyncGroupResponse,
        now: Instant,
    ) -> Result<(), Error> {
        place.check(response.error_code, None)?;
        let owned = consumer_protocol::partitions(response.assignment).map_err(|error| {
            let message = format!("malformed assignment from the group leader: {error}");
            Error::answer(ErrorCode::InconsistentGroupProtocol, place.subject(), Some(&message))
        })?;
        self.stage = Stage::Settled;
        place.beats_at = Some(now + place.options.heartbeat_interval);
        if !place.owned.is_subset(&owned) {
            // KIP-429: rejoin without the revoked partitions so that they can be reassigned, even
            // if the application never started consuming them.
            self.joins_because = Some("need to revoke partitions and re-join");
        }
        if owned.iter().any(|partition| !place.topics.contains(&partition.topic)) {
            // A static member inherited the assignment of an instance with other topics (KIP-345).
            self.joins_because = Some("the assignment does not match the subscription");
        }
        place.beginnings.retain(|partition, _| owned.contains(partition));
        let generation = place.metadata.generation_id;
        self.last = LastAssignment { partitions: owned.clone(), generation };
        place.owned = owned;
        Ok(())
    }

    pub(in super::super) fn refused(&mut self, place: &mut Place, error: Error) -> bool {
        match error.code() {
            Some(ErrorCode::RebalanceInProgress) => {
                self.stage = Stage::Settled;
                // Back off if already rejoining: the coordinator also returns this error when it
                // could not write the group's state.
                self.joins_because.replace("group is already rebalancing").is_some()
            }
            Some(ErrorCode::IllegalGeneration) => {
                self.lose(place);
                false
            }
            // A group without offsets is deleted when its last member leaves.
            Some(ErrorCode::UnknownMemberId | ErrorCode::GroupIdNotFound) => {
                // A former member rejoins at once; a rejected join backs off.
                let was_member = place.is_member();
                self.lose(place);
                place.metadata.member_id = MemberId::default();
                !was_member
            }
            _ if error.is_retriable() => {
                place.beats_at = None;
                true
            }
            code => {
                if code == Some(ErrorCode::FencedInstanceId) {
                    self.lose(place);
                    place.metadata.member_id = MemberId::default();
                }
                if !matches!(std::mem::take(&mut self.stage), Stage::Settled) {
                    self.joins_because = Some("the previous rebalance failed");
                }
                place.fail(error);
                true
            }
        }
    }

    /// Resets the membership and marks the partitions as lost.
    pub(super) fn lose(&mut self, place: &mut Place) {
        place.lose();
        self.stage = Stage::Settled;
        self.led = None;
        if !place.subscription.is_nothing() {
            self.joins_because = Some("the member was removed from the group");
        }
    }
}
