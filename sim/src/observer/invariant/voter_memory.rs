//! `election-safety` and `metadata-log-durable`, what a voter answers for: it votes once in a term,
//! and never in an earlier one; when it comes back, it remembers whom it has voted for, and has all
//! entries that it has acknowledged.
//!
//! That no two win a term (`election-safety`), and that what is committed stays
//! (`metadata-log-durable`), rests on it: what is seen here would lead to that one day. Planted
//! bugs `VoteBeforeSync` and `AppendAckBeforeSync`.

use controller::Vow;
use protocol::BrokerId;

use crate::{
    observer::quorum::{Quorum, Vows},
    property::{ELECTION_SAFETY, METADATA_LOG_DURABLE, Verdict, demand},
};

/// Judges what a voter remembers when it starts.
pub(crate) fn check(quorum: &Quorum, node: BrokerId, remembered: &[Vow]) -> Verdict {
    let Some(vowed) = quorum.vows.get(&node) else { return Ok(()) };
    let mut now = Vows::default();
    remembered.iter().for_each(|vow| now.take(*vow));
    demand!(
        now.vote == vowed.vote || is_next(vowed.vote, now.vote),
        ELECTION_SAFETY,
        "controller {node} had answered for {:?}, and remembers {:?}",
        vowed.vote,
        now.vote
    );
    // A purge that is forgotten, or a snapshot, may leave more.
    let (had, has) = (vowed.end(), now.end());
    demand!(
        has >= had,
        METADATA_LOG_DURABLE,
        "controller {node} had acknowledged what is before entry {had}, and has what is before {has}"
    );
    Ok(())
}

/// Judges what a voter does next.
pub(crate) fn check_vow(quorum: &Quorum, node: BrokerId, next: Vow) -> Verdict {
    let Vow::Vote { .. } = next else { return Ok(()) };
    let last = quorum.vows.get(&node).and_then(|vowed| vowed.vote);
    demand!(
        is_next(last, Some(next)),
        ELECTION_SAFETY,
        "controller {node} has answered for {last:?}, and now for {next:?}"
    );
    Ok(())
}

/// Whether a voter may vote so when it has voted so before. Whoever the others elect in a term leads it,
/// whomever this one voted for.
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
    fn a_voter_that_remembers_all_is_fine() {
        let mut story = Story::new();
        story.vow(1, vote(1, 2)).vow(1, vote(2, 3)).vow(1, log_end(7));
        story.remembers(1, &[vote(2, 3), log_end(7)]).remembers(4, &[]);
        assert_eq!(story.violated(), None);
    }

    #[test]
    fn one_vote_in_a_term_and_then_the_winner_is_fine() {
        let mut story = Story::new();
        let won =
            |term, candidate| Vow::Vote { term, candidate: BrokerId(candidate), is_elected: true };
        story.vow(1, vote(1, 2)).vow(1, vote(1, 2)).vow(1, won(1, 3)).vow(1, won(1, 3));
        story.vow(1, vote(2, 2)).vow(1, won(2, 2)).vow(1, won(4, 1));
        assert_eq!(story.violated(), None);
        story.vow(1, won(4, 2));
        assert_eq!(story.violated(), Some(ELECTION_SAFETY), "nobody else won it");
    }

    #[test]
    fn a_second_vote_in_a_term_and_one_in_an_earlier_term_are_caught() {
        for second in [vote(2, 3), vote(1, 2)] {
            let mut story = Story::new();
            story.vow(1, vote(2, 2)).vow(1, second);
            assert_eq!(story.violated(), Some(ELECTION_SAFETY), "{second:?}");
        }
    }

    #[test]
    fn a_forgotten_vote_is_caught() {
        let mut story = Story::new();
        story.vow(1, vote(1, 2)).vow(1, vote(2, 3)).remembers(1, &[vote(1, 2)]);
        assert_eq!(story.violated(), Some(ELECTION_SAFETY));
    }

    #[test]
    fn a_forgotten_entry_is_caught_unless_another_leader_took_it() {
        let mut story = Story::new();
        story.vow(1, log_end(7)).vow(1, log_end(5)).remembers(1, &[log_end(5)]);
        assert_eq!(story.violated(), None);
        story.vow(1, log_end(6)).remembers(1, &[log_end(5)]);
        assert_eq!(story.violated(), Some(METADATA_LOG_DURABLE));
    }
}
