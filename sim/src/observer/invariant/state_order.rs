//! `metadata-log-durable`: what a controller has purged is in its snapshot, what is in that it has
//! applied, what it has applied is committed, and what is committed is in its log. And before
//! anybody applies an entry, a quorum has it on its disks.
//!
//! Planted bug `AppendAckBeforeSync`.

use controller::Milestone;
use protocol::BrokerId;

use crate::{
    observer::quorum::Quorum,
    property::{METADATA_LOG_DURABLE, Verdict, demand},
};

/// Judges an entry that a controller applies.
pub(crate) fn check_applied(quorum: &Quorum, node: BrokerId, term: u64, index: u64) -> Verdict {
    let committed = quorum.progress_of(node).committed;
    demand!(
        committed >= Some(index),
        METADATA_LOG_DURABLE,
        "controller {node} applies entry {index}, and knows {committed:?} to be committed"
    );
    let have_it = quorum.vows.values().filter(|vowed| vowed.may_have(term, index)).count();
    demand!(
        quorum.reaches(index) || have_it > quorum.voters / 2,
        METADATA_LOG_DURABLE,
        "controller {node} applies entry {index}, which {have_it} of {} have",
        quorum.voters
    );
    Ok(())
}

/// Judges how far something has come.
pub(crate) fn check_milestone(
    quorum: &Quorum,
    node: BrokerId,
    milestone: Milestone,
    index: u64,
) -> Verdict {
    let progress = quorum.progress_of(node);
    let last = quorum.vows.get(&node).and_then(|vowed| vowed.end().checked_sub(1));
    let (limit, before) = match milestone {
        Milestone::Committed => (last.max(progress.in_snapshot), progress.committed),
        // One may be built while a later one arrives from the leader.
        Milestone::InSnapshot => (progress.applied, None),
        Milestone::Purged => (progress.in_snapshot, progress.purged),
    };
    demand!(
        Some(index) <= limit,
        METADATA_LOG_DURABLE,
        "controller {node}: {milestone:?} is entry {index}, beyond {limit:?}: {progress:?}"
    );
    demand!(
        Some(index) >= before,
        METADATA_LOG_DURABLE,
        "controller {node}: {milestone:?} is entry {index}, and was {before:?}"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use controller::Milestone::{Committed, InSnapshot, Purged};

    use super::*;
    use crate::observer::story::Story;

    #[test]
    fn one_after_the_other_is_fine() {
        let mut story = Story::new();
        let last = story.last_entry();
        story.reaches(1, InSnapshot, last - 1).reaches(1, Purged, last - 2);
        story.reaches(1, InSnapshot, last).reaches(1, Purged, last).reaches(1, Committed, last);
        assert_eq!(story.violated(), None);
    }

    #[test]
    fn what_comes_before_its_time_is_caught() {
        for (milestone, beyond) in [(Committed, 1), (InSnapshot, 1), (Purged, 0)] {
            let mut story = Story::new();
            let last = story.last_entry();
            story.reaches(1, milestone, last + beyond);
            assert_eq!(story.violated(), Some(METADATA_LOG_DURABLE), "{milestone:?}");
        }
    }

    #[test]
    fn what_goes_back_is_caught() {
        let mut story = Story::new();
        let last = story.last_entry();
        story.reaches(1, Committed, last - 1);
        assert_eq!(story.violated(), Some(METADATA_LOG_DURABLE));
    }

    #[test]
    fn an_entry_that_is_applied_before_a_quorum_has_it_is_caught() {
        let mut story = Story::new();
        story.commit_on(&[1, 2]);
        assert_eq!(story.violated(), None);
        story.commit_on(&[1]);
        assert_eq!(story.violated(), Some(METADATA_LOG_DURABLE));
    }
}
