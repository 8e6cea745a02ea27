//! `election-safety`: at most one controller is active in a term, and none when another one has
//! been in a later term.
//!
//! Raft's first property (Ongaro 2014, figure 3.2); planted bug `VoteBeforeSync`, a vote that is
//! given before it is durable. A controller may be deposed and not know, but it isn't active then:
//! it needs to hear from a quorum within an election timeout (KAFKA-15489, planted bug
//! `ActiveWithoutQuorumCheck`), in which none of them votes for another one (planted bug
//! `VoteImmediatelyAfterRestart`).

use protocol::BrokerId;

use crate::{
    observer::quorum::Quorum,
    property::{ELECTION_SAFETY, Verdict, demand},
};

/// Judges a controller that takes itself for the active one.
pub(crate) fn check(quorum: &Quorum, node: BrokerId, term: u64) -> Verdict {
    let Some((last, other)) = quorum.active else { return Ok(()) };
    demand!(
        term > last || term == last && node == other,
        ELECTION_SAFETY,
        "controller {node} is active in term {term}, and {other} was in term {last}"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::story::Story;

    #[test]
    fn one_controller_in_each_term_is_fine() {
        let mut story = Story::new();
        story.active(1, 1).active(1, 1).active(2, 2).active(1, 3).active(1, 3);
        assert_eq!(story.violated(), None);
    }

    #[test]
    fn two_in_one_term_are_caught() {
        let mut story = Story::new();
        story.active(1, 1).active(2, 1);
        assert_eq!(story.violated(), Some(ELECTION_SAFETY));
    }

    #[test]
    fn one_that_does_not_notice_that_it_is_deposed_is_caught() {
        let mut story = Story::new();
        story.active(1, 1).active(2, 2).active(1, 1);
        assert_eq!(story.violated(), Some(ELECTION_SAFETY));
    }
}
