//! `acked-change-durable`: a controller says that a change is made only when it has applied it, and
//! so only when a quorum has it (`metadata-log-durable`).
//!
//! Clients notice an answer that came too early only if the entry is lost afterwards, which
//! `topics` judges. Planted bug `PublishUncommittedMetadata`.

use protocol::BrokerId;

use crate::{
    observer::quorum::Quorum,
    property::{ACKED_CHANGE_DURABLE, Verdict, demand},
};

/// Judges the answer to a change that was decided after that entry.
pub(crate) fn check(quorum: &Quorum, node: BrokerId, after: i64) -> Verdict {
    let applied = quorum.progress_of(node).applied;
    demand!(
        applied > u64::try_from(after).ok(),
        ACKED_CHANGE_DURABLE,
        "controller {node} acknowledges a change that it decided after entry {after}, and has applied nothing since"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::story::Story;

    #[test]
    fn a_change_that_is_acknowledged_when_it_is_applied_is_fine() {
        let mut story = Story::new();
        let after = story.last_entry();
        story.decide(&[1, 2], None).acknowledges_change(1, after);
        assert_eq!(story.violated(), None);
    }

    #[test]
    fn a_change_that_is_acknowledged_before_is_caught() {
        let mut story = Story::new();
        let after = story.last_entry();
        story.acknowledges_change(1, after);
        assert_eq!(story.violated(), Some(ACKED_CHANGE_DURABLE));
    }
}
