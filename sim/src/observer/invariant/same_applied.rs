//! `metadata-log-durable` and `state-machine-safety`: all controllers apply the same entry at an
//! index, and reach the same image, also through a snapshot or their store. Each applies every
//! entry once, in order.
//!
//! This is Raft's state machine safety: a committed entry is never lost or changed. Planted bugs
//! `AppendAckBeforeSync` (an entry is acknowledged before it is durable) and
//! `AppliedIndexWrittenSeparately` (an entry is applied twice).

use protocol::BrokerId;

use crate::{
    observer::quorum::Quorum,
    property::{METADATA_LOG_DURABLE, STATE_MACHINE_SAFETY, Verdict, demand},
};

/// Checks a controller's image at an index. `term` is that of the applied entry, or `None` for a
/// restored image.
pub(crate) fn check(
    quorum: &Quorum,
    node: BrokerId,
    term: Option<u64>,
    index: u64,
    digest: u64,
) -> Verdict {
    // The first controller to reach an index has no reference to compare with.
    let Some((known_index, known)) = quorum.at(index).filter(|_| quorum.is_applied(index)) else {
        return Ok(());
    };
    if known_index == index
        && let (Some(term), Some(known_term)) = (term, known.term)
    {
        demand!(
            term == known_term,
            METADATA_LOG_DURABLE,
            "controller {node} applies entry {index} of term {term}, but an entry of term \
             {known_term} was applied at that index"
        );
    }
    demand!(
        known.digest == digest,
        STATE_MACHINE_SAFETY,
        "controller {node} has image {digest:016x} at entry {index}, but another has {:016x}",
        known.digest
    );
    Ok(())
}

/// Checks that a controller applies entries in order.
pub(crate) fn check_order(quorum: &Quorum, node: BrokerId, index: u64) -> Verdict {
    let before = quorum.progress_of(node).applied;
    demand!(
        before.is_none_or(|before| index > before),
        STATE_MACHINE_SAFETY,
        "controller {node} applies entry {index} after {}",
        before.unwrap_or_default()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn equal_entries_and_images_pass() {
        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1, 2], None).follow(2).commit_isr(&[1], None).follow(2).restore(3);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn different_entry_at_the_same_index_is_detected() {
        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1, 2], None).follow_in_another_term(2);
        assert_eq!(fixture.violated(), Some(METADATA_LOG_DURABLE));
    }

    #[test]
    fn different_image_at_the_same_index_is_detected() {
        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1, 2], None).follow_with_an_empty_image(2);
        assert_eq!(fixture.violated(), Some(STATE_MACHINE_SAFETY));
    }

    #[test]
    fn entry_applied_twice_is_detected() {
        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1, 2], None).follow(2).follow(2);
        assert_eq!(fixture.violated(), Some(STATE_MACHINE_SAFETY));
    }

    #[test]
    fn restored_image_that_differs_from_its_index_is_detected() {
        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1, 2], None).restore_an_empty_image(2);
        assert_eq!(fixture.violated(), Some(STATE_MACHINE_SAFETY));
    }
}
