//! `metadata-log-durable`: on each controller, the indexes satisfy purged <= snapshot <= applied <=
//! committed <= last in the log. An entry is durable on a quorum before any controller applies it.
//!
//! Planted bug `AppendAckBeforeSync`.

use controller::Milestone;
use protocol::BrokerId;

use crate::{
    observer::quorum::Quorum,
    property::{METADATA_LOG_DURABLE, Verdict, demand},
};

/// Checks an entry as a controller applies it.
pub(crate) fn check_applied(quorum: &Quorum, node: BrokerId, term: u64, index: u64) -> Verdict {
    let committed = quorum.progress_of(node).committed;
    demand!(
        committed >= Some(index),
        METADATA_LOG_DURABLE,
        "controller {node} applies entry {index}, but its commit index is {committed:?}"
    );
    let holders = quorum.holders(term, index);
    demand!(
        quorum.is_applied(index) || quorum.is_majority(&holders),
        METADATA_LOG_DURABLE,
        "controller {node} applies entry {index}, which only {holders:?} have; the voters are {:?}",
        quorum.voter_sets()
    );
    Ok(())
}

/// Checks a new commit, snapshot or purge index.
pub(crate) fn check_milestone(
    quorum: &Quorum,
    node: BrokerId,
    milestone: Milestone,
    index: u64,
) -> Verdict {
    let progress = quorum.progress_of(node);
    let last = quorum.voter_states.get(&node).and_then(|persisted| persisted.end().checked_sub(1));
    let (limit, before) = match milestone {
        Milestone::Committed => (last.max(progress.in_snapshot), progress.committed),
        // A local snapshot may complete after a later one has arrived from the leader.
        Milestone::InSnapshot => (progress.applied, None),
        Milestone::Purged => (progress.in_snapshot, progress.purged),
    };
    demand!(
        Some(index) <= limit,
        METADATA_LOG_DURABLE,
        "controller {node}: the {milestone:?} index {index} exceeds {limit:?}: {progress:?}"
    );
    demand!(
        Some(index) >= before,
        METADATA_LOG_DURABLE,
        "controller {node}: the {milestone:?} index falls to {index} from {before:?}"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use controller::Milestone::{Committed, InSnapshot, Purged};

    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn ordered_indexes_pass() {
        let mut fixture = Fixture::new();
        let last = fixture.last_entry();
        fixture.reaches(1, InSnapshot, last - 1).reaches(1, Purged, last - 2);
        fixture.reaches(1, InSnapshot, last).reaches(1, Purged, last).reaches(1, Committed, last);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn index_beyond_its_limit_is_detected() {
        for (milestone, beyond) in [(Committed, 1), (InSnapshot, 1), (Purged, 0)] {
            let mut fixture = Fixture::new();
            let last = fixture.last_entry();
            fixture.reaches(1, milestone, last + beyond);
            assert_eq!(fixture.violated(), Some(METADATA_LOG_DURABLE), "{milestone:?}");
        }
    }

    #[test]
    fn decreasing_index_is_detected() {
        let mut fixture = Fixture::new();
        let last = fixture.last_entry();
        fixture.reaches(1, Committed, last - 1);
        assert_eq!(fixture.violated(), Some(METADATA_LOG_DURABLE));
    }

    #[test]
    fn entry_applied_without_a_quorum_is_detected() {
        let mut fixture = Fixture::new();
        fixture.commit_on(&[1, 2]);
        assert_eq!(fixture.violated(), None);
        fixture.commit_on(&[1]);
        assert_eq!(fixture.violated(), Some(METADATA_LOG_DURABLE));
    }
}
