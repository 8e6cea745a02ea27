//! `election-safety` and `metadata-log-durable`, for a voter's persistent state: it votes once per
//! term and never in an earlier term, and after a restart it still has its vote and all entries
//! that it acknowledged.
//!
//! Both properties depend on this, so a violation here is reported before it causes two leaders or
//! a lost entry. Planted bugs `VoteBeforeSync` and `AppendAckBeforeSync`.

use controller::Vow;
use protocol::BrokerId;

use crate::{
    observer::quorum::{Quorum, Vows},
    property::{ELECTION_SAFETY, METADATA_LOG_DURABLE, Verdict, demand},
};

/// Checks the state that a voter recovers at startup.
pub(crate) fn check(quorum: &Quorum, node: BrokerId, remembered: &[Vow]) -> Verdict {
    let Some(vowed) = quorum.vows.get(&node) else { return Ok(()) };
    let mut now = Vows::default();
    remembered.iter().for_each(|vow| now.take(*vow));
    demand!(
        now.vote == vowed.vote || is_next(vowed.vote, now.vote),
        ELECTION_SAFETY,
        "controller {node} had voted {:?}, but recovered {:?}",
        vowed.vote,
        now.vote
    );
    // A lost purge or a snapshot may leave the log longer.
    let (had, has) = (vowed.end(), now.end());
    demand!(
        has >= had,
        METADATA_LOG_DURABLE,
        "controller {node} had acknowledged entries before {had}, but its recovered log ends at \
         {has}"
    );
    Ok(())
}

/// Checks a new vote against the previous one.
pub(crate) fn check_vow(quorum: &Quorum, node: BrokerId, next: Vow) -> Verdict {
    let Vow::Vote { .. } = next else { return Ok(()) };
    let last = quorum.vows.get(&node).and_then(|vowed| vowed.vote);
    demand!(
        is_next(last, Some(next)),
        ELECTION_SAFETY,
        "controller {node} voted {last:?}, and then {next:?}"
    );
    Ok(())
}

/// Whether vote `next` may follow vote `last`. A voter accepts the winner of a term even if it
/// voted for another candidate.
fn is_next(last: Option<Vow>, next: Option<Vow>) -> bool {
    let Some(Vow::Vote { term, candidate, is_elected }) = last else { return true };
    let Some(Vow::Vote { term: next_term, candidate: heir, is_elected: wins }) = next else {
        return false;
    };
    match (is_elected, wins) {
        _ if next_term != term => next_term > term,
        (false, true) => true,
        (true, false) => false,
        _ => heir == candidate,
    }
}

#[cfg(test)]
mod tests {
    use controller::Vow;
    use protocol::BrokerId;

    use super::*;
    use crate::observer::story::Story;

    fn vote(term: u64, candidate: i32) -> Vow {
        Vow::Vote { term, candidate: BrokerId(candidate), is_elected: false }
    }

    fn log_end(end: u64) -> Vow {
        Vow::LogEnd { term: 1, end }
    }

    #[test]
    fn fully_recovered_state_passes() {
        let mut story = Story::new();
        story.vow(1, vote(1, 2)).vow(1, vote(2, 3)).vow(1, log_end(7));
        story.remembers(1, &[vote(2, 3), log_end(7)]).remembers(4, &[]);
        assert_eq!(story.violated(), None);
    }

    #[test]
    fn vote_may_change_only_to_the_winner_of_the_term() {
        let mut story = Story::new();
        let won =
            |term, candidate| Vow::Vote { term, candidate: BrokerId(candidate), is_elected: true };
        story.vow(1, vote(1, 2)).vow(1, vote(1, 2)).vow(1, won(1, 3)).vow(1, won(1, 3));
        story.vow(1, vote(2, 2)).vow(1, won(2, 2)).vow(1, won(4, 1));
        assert_eq!(story.violated(), None);
        story.vow(1, won(4, 2));
        assert_eq!(story.violated(), Some(ELECTION_SAFETY), "a term has only one winner");
    }

    #[test]
    fn second_vote_in_a_term_and_vote_in_an_earlier_term_are_detected() {
        for second in [vote(2, 3), vote(1, 2)] {
            let mut story = Story::new();
            story.vow(1, vote(2, 2)).vow(1, second);
            assert_eq!(story.violated(), Some(ELECTION_SAFETY), "{second:?}");
        }
    }

    #[test]
    fn lost_vote_is_detected() {
        let mut story = Story::new();
        story.vow(1, vote(1, 2)).vow(1, vote(2, 3)).remembers(1, &[vote(1, 2)]);
        assert_eq!(story.violated(), Some(ELECTION_SAFETY));
    }

    #[test]
    fn lost_entry_is_detected_unless_it_was_truncated() {
        let mut story = Story::new();
        story.vow(1, log_end(7)).vow(1, log_end(5)).remembers(1, &[log_end(5)]);
        assert_eq!(story.violated(), None);
        story.vow(1, log_end(6)).remembers(1, &[log_end(5)]);
        assert_eq!(story.violated(), Some(METADATA_LOG_DURABLE));
    }
}
