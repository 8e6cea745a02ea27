//! `acked-change-durable`: a controller acknowledges a change only after applying it, and therefore
//! only after a quorum has stored it (`metadata-log-durable`).
//!
//! Clients notice an early acknowledgement only if the entry is then lost, which
//! `invariant::topics` checks. Planted bug `PublishUncommittedMetadata`.

use protocol::BrokerId;

use crate::{
    observer::quorum::Quorum,
    property::{ACKED_CHANGE_DURABLE, Verdict, demand},
};

/// Checks the acknowledgement of a change that was decided on the state after entry `after`.
pub(crate) fn check(quorum: &Quorum, node: BrokerId, after: i64) -> Verdict {
    let applied = quorum.progress_of(node).applied;
    demand!(
        applied > u64::try_from(after).ok(),
        ACKED_CHANGE_DURABLE,
        "controller {node} acknowledges a change decided after entry {after}, but has applied \
         no later entry"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn acknowledgement_after_apply_passes() {
        let mut fixture = Fixture::new();
        let after = fixture.last_entry();
        fixture.commit_isr(&[1, 2], None).acknowledges_change(1, after);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn acknowledgement_before_apply_is_detected() {
        let mut fixture = Fixture::new();
        let after = fixture.last_entry();
        fixture.acknowledges_change(1, after);
        assert_eq!(fixture.violated(), Some(ACKED_CHANGE_DURABLE));
    }
}
