//! `election-safety` and `metadata-log-durable`, for a voter's persistent state: it votes once per
//! term and never in an earlier term, and after a restart it still has its vote and all entries
//! that it acknowledged.
//!
//! Both properties depend on this, so a violation here is reported before it causes two leaders or
//! a lost entry. Planted bugs `VoteBeforeSync` and `AppendAckBeforeSync`.

use controller::HardState;
use protocol::BrokerId;

use crate::{
    observer::quorum::{Quorum, VoterState},
    property::{ELECTION_SAFETY, METADATA_LOG_DURABLE, Verdict, demand},
};

/// Checks the state that a voter recovers at startup.
pub(crate) fn check(quorum: &Quorum, node: BrokerId, recovered: &[HardState]) -> Verdict {
    let Some(persisted) = quorum.voter_states.get(&node) else { return Ok(()) };
    let mut now = VoterState::default();
    recovered.iter().for_each(|hard_state| now.update(*hard_state));
    demand!(
        now.vote == persisted.vote || may_follow(persisted.vote, now.vote),
        ELECTION_SAFETY,
        "controller {node} had voted {:?}, but recovered {:?}",
        persisted.vote,
        now.vote
    );
    // A lost purge or a snapshot may leave the log longer.
    let (had, has) = (persisted.end(), now.end());
    demand!(
        has >= had,
        METADATA_LOG_DURABLE,
        "controller {node} had acknowledged entries before {had}, but its recovered log ends at \
         {has}"
    );
    Ok(())
}

/// Checks a new vote against the previous one.
pub(crate) fn check_vote(quorum: &Quorum, node: BrokerId, next: HardState) -> Verdict {
    let HardState::Vote { .. } = next else { return Ok(()) };
    let last = quorum.voter_states.get(&node).and_then(|persisted| persisted.vote);
    demand!(
        may_follow(last, Some(next)),
        ELECTION_SAFETY,
        "controller {node} voted {last:?}, and then {next:?}"
    );
    Ok(())
}

/// Whether vote `next` may follow vote `last`. A voter accepts the winner of a term even if it
/// voted for another candidate.
fn may_follow(last: Option<HardState>, next: Option<HardState>) -> bool {
    let Some(HardState::Vote { term, candidate, is_elected }) = last else { return true };
    let Some(HardState::Vote { term: next_term, candidate: next_candidate, is_elected: wins }) =
        next
    else {
        return false;
    };
    match (is_elected, wins) {
        _ if next_term != term => next_term > term,
        (false, true) => true,
        (true, false) => false,
        _ => next_candidate == candidate,
    }
}

#[cfg(test)]
mod tests {
    use controller::HardState;
    use protocol::BrokerId;

    use super::*;
    use crate::observer::fixture::Fixture;

    fn vote(term: u64, candidate: i32) -> HardState {
        HardState::Vote { term, candidate: BrokerId(candidate), is_elected: false }
    }

    fn log_end(end: u64) -> HardState {
        HardState::LogEnd { term: 1, end }
    }

    #[test]
    fn fully_recovered_state_passes() {
        let mut fixture = Fixture::new();
        fixture.persist(1, vote(1, 2)).persist(1, vote(2, 3)).persist(1, log_end(7));
        fixture.recovers(1, &[vote(2, 3), log_end(7)]).recovers(4, &[]);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn vote_may_change_only_to_the_winner_of_the_term() {
        let mut fixture = Fixture::new();
        let won = |term, candidate| HardState::Vote {
            term,
            candidate: BrokerId(candidate),
            is_elected: true,
        };
        fixture
            .persist(1, vote(1, 2))
            .persist(1, vote(1, 2))
            .persist(1, won(1, 3))
            .persist(1, won(1, 3));
        fixture.persist(1, vote(2, 2)).persist(1, won(2, 2)).persist(1, won(4, 1));
        assert_eq!(fixture.violated(), None);
        fixture.persist(1, won(4, 2));
        assert_eq!(fixture.violated(), Some(ELECTION_SAFETY), "a term has only one winner");
    }

    #[test]
    fn second_vote_in_a_term_and_vote_in_an_earlier_term_are_detected() {
        for second in [vote(2, 3), vote(1, 2)] {
            let mut fixture = Fixture::new();
            fixture.persist(1, vote(2, 2)).persist(1, second);
            assert_eq!(fixture.violated(), Some(ELECTION_SAFETY), "{second:?}");
        }
    }

    #[test]
    fn lost_vote_is_detected() {
        let mut fixture = Fixture::new();
        fixture.persist(1, vote(1, 2)).persist(1, vote(2, 3)).recovers(1, &[vote(1, 2)]);
        assert_eq!(fixture.violated(), Some(ELECTION_SAFETY));
    }

    #[test]
    fn lost_entry_is_detected_unless_it_was_truncated() {
        let mut fixture = Fixture::new();
        fixture.persist(1, log_end(7)).persist(1, log_end(5)).recovers(1, &[log_end(5)]);
        assert_eq!(fixture.violated(), None);
        fixture.persist(1, log_end(6)).recovers(1, &[log_end(5)]);
        assert_eq!(fixture.violated(), Some(METADATA_LOG_DURABLE));
    }
}
