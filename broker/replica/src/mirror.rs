//! The state that only a mirror topic's replica has: its source's log start offset, and the
//! truncations that it has requested of its followers.

use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc, time::Duration};

use metadata::record::MirrorTopicRecord;
use protocol::{BrokerId, LeaderEpoch, Offset, bug};

/// How long a fetch may be delayed. A follower without a fetch session cannot prove that its fetch
/// is recent.
const FETCH_DELAY_MAX: Duration = Duration::from_secs(120);

/// The mirror state of one replica.
#[derive(Clone, Debug, Default)]
pub struct Mirror {
    record: Arc<MirrorTopicRecord>,
    source_start: Option<SourceStart>,
    truncated: BTreeMap<BrokerId, FollowerTruncation>,
}

/// The source's log start offset, capped at this log's end.
#[derive(Clone, Copy, Debug)]
struct SourceStart {
    /// The local leader epoch in which the offset is valid.
    leader_epoch: LeaderEpoch,
    offset: Offset,
}

/// The recent truncations of one follower.
#[derive(Clone, Debug)]
struct FollowerTruncation {
    /// The fetch offsets that the follower may have used before it truncated.
    offsets: RangeInclusive<Offset>,
    /// The time of the last response with a diverging epoch.
    diverged_at: Duration,
}

impl FollowerTruncation {
    /// Whether a fetch from before the truncation may still arrive.
    fn is_recent(&self, now: Duration) -> bool {
        now < self.diverged_at + FETCH_DELAY_MAX
    }
}

impl Mirror {
    pub(crate) fn new(record: &Arc<MirrorTopicRecord>) -> Self {
        Self { record: Arc::clone(record), ..Self::default() }
    }

    pub(crate) fn update(&mut self, record: &Arc<MirrorTopicRecord>) {
        self.record = Arc::clone(record);
    }

    pub fn record(&self) -> &MirrorTopicRecord {
        &self.record
    }

    pub(crate) fn set_source_start(&mut self, leader_epoch: LeaderEpoch, start: Offset) {
        self.source_start = Some(SourceStart { leader_epoch, offset: start });
    }

    pub(crate) fn source_start(&self, leader_epoch: LeaderEpoch) -> Option<Offset> {
        self.source_start
            .filter(|start| start.leader_epoch == leader_epoch)
            .map(|start| start.offset)
    }

    /// Records that a follower must truncate from `offset` to `end`.
    pub(crate) fn follower_diverged(
        &mut self,
        follower: BrokerId,
        end: Offset,
        offset: Offset,
        now: Duration,
    ) {
        self.truncated.retain(|_, truncation| truncation.is_recent(now));

        // A follower may truncate in several steps, and a fetch of any step may be delayed.
        let earlier = match self.truncated.remove(&follower) {
            Some(truncation) => truncation.offsets,
            None => offset..=offset,
        };
        let first = end.plus(1).min(*earlier.start());
        let last = offset.max(*earlier.end());
        self.truncated
            .insert(follower, FollowerTruncation { offsets: first..=last, diverged_at: now });
    }

    /// Whether a fetch may precede the follower's truncation, and so must not acknowledge its
    /// offset. Unlike any other leader, a mirror's leader appends the same offsets in the same
    /// epoch again, so a late fetch no longer diverges.
    pub(crate) fn may_precede_truncation(
        &self,
        follower: BrokerId,
        offset: Offset,
        sent_after: Option<Duration>,
        now: Duration,
    ) -> bool {
        let Some(truncation) = self.truncated.get(&follower) else { return false };
        let is_certainly_later = sent_after >= Some(truncation.diverged_at);
        truncation.offsets.contains(&offset)
            && !is_certainly_later
            && truncation.is_recent(now)
            && !bug!(MirrorCountsFetchBeforeTruncation)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fetch_at_a_truncated_offset_counts_only_if_it_is_certainly_later() {
        let (mut mirror, at) = (Mirror::default(), Duration::from_secs);
        mirror.follower_diverged(BrokerId(2), Offset(7), Offset(9), at(1));
        mirror.follower_diverged(BrokerId(2), Offset(5), Offset(7), at(2));
        let is_late = |offset, sent, now| {
            mirror.may_precede_truncation(BrokerId(2), Offset(offset), sent, at(now))
        };
        assert_eq!([5, 6, 9, 10].map(|it| is_late(it, None, 3)), [false, true, true, false]);
        assert_eq!([1, 2].map(|sent| is_late(6, Some(at(sent)), 3)), [true, false]);
        assert_eq!([121, 122].map(|now| is_late(6, None, now)), [true, false]);
    }

    #[test]
    fn source_start_ends_with_its_leader_epoch() {
        let mut mirror = Mirror::default();
        mirror.set_source_start(LeaderEpoch(3), Offset(8));
        assert_eq!([3, 4].map(|it| mirror.source_start(LeaderEpoch(it))), [Some(Offset(8)), None]);
    }
}
