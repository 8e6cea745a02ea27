//! The state that only a mirror topic's replica has: its source's log start offset, and the truncations that its
//! followers were sent to.

use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc, time::Duration};

use metadata::record::MirrorTopicRecord;
use protocol::{BrokerId, LeaderEpoch, Offset};

/// How long a fetch may be delayed. A follower without a fetch session cannot prove that its fetch is recent.
const FETCH_DELAY_MAX: Duration = Duration::from_secs(120);

#[derive(Clone, Debug, Default)]
pub struct Mirror {
    record: Arc<MirrorTopicRecord>,
    /// The source's log start offset, as far as the log reaches, and the leader epoch in which that holds.
    source_start: Option<(LeaderEpoch, Offset)>,
    /// The fetch offsets that each follower was told to truncate, and when it was told last.
    truncated: BTreeMap<BrokerId, (RangeInclusive<Offset>, Duration)>,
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
        self.source_start = Some((leader_epoch, start));
    }

    pub(crate) fn source_start(&self, leader_epoch: LeaderEpoch) -> Option<Offset> {
        self.source_start.filter(|(epoch, _)| *epoch == leader_epoch).map(|(_, start)| start)
    }

    /// Notes that a follower was told to truncate from `offset` to `end`.
    pub(crate) fn follower_diverged(
        &mut self,
        follower: BrokerId,
        end: Offset,
        offset: Offset,
        now: Duration,
    ) {
        self.truncated.retain(|_, (_, at)| now < *at + FETCH_DELAY_MAX);
        let earlier = self.truncated.remove(&follower).map(|(offsets, _)| offsets.into_inner());
        let (first, last) = earlier.unwrap_or((offset, offset));
        self.truncated.insert(follower, (first.min(end.plus(1))..=last.max(offset), now));
    }

    /// Whether a fetch may precede the follower's truncation, and so must not acknowledge its offset. Unlike any other
    /// leader, a mirror's appends the same offsets in the same epoch again, so a late fetch no longer diverges.
    pub(crate) fn may_precede_truncation(
        &self,
        follower: BrokerId,
        offset: Offset,
        sent_after: Option<Duration>,
        now: Duration,
    ) -> bool {
        self.truncated.get(&follower).is_some_and(|(offsets, at)| {
            offsets.contains(&offset) && sent_after < Some(*at) && now < *at + FETCH_DELAY_MAX
        })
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
