//! `election-safety`: at most one controller is active in a term, and none after one of a later
//! term.
//!
//! This is Raft's election safety (Ongaro 2014, figure 3.2), which the planted bug `VoteBeforeSync`
//! breaks. A deposed controller that has not noticed is still not active: that requires responses
//! from a quorum within the election timeout (KAFKA-15489, planted bug `ActiveWithoutQuorumCheck`),
//! during which those voters grant no other vote (planted bug `VoteImmediatelyAfterRestart`).

use protocol::BrokerId;

use crate::{
    observer::quorum::Quorum,
    property::{ELECTION_SAFETY, Verdict, demand},
};

/// Checks a controller that acts as the active one.
pub(crate) fn check(quorum: &Quorum, node: BrokerId, term: u64) -> Verdict {
    let Some((last, other)) = quorum.active else { return Ok(()) };
    demand!(
        term > last || term == last && node == other,
        ELECTION_SAFETY,
        "controller {node} is active in term {term}, after controller {other} in term {last}"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn one_active_controller_per_term_passes() {
        let mut fixture = Fixture::new();
        fixture.active(1, 1).active(1, 1).active(2, 2).active(1, 3).active(1, 3);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn two_active_controllers_in_one_term_are_detected() {
        let mut fixture = Fixture::new();
        fixture.active(1, 1).active(2, 1);
        assert_eq!(fixture.violated(), Some(ELECTION_SAFETY));
    }

    #[test]
    fn active_deposed_controller_is_detected() {
        let mut fixture = Fixture::new();
        fixture.active(1, 1).active(2, 2).active(1, 1);
        assert_eq!(fixture.violated(), Some(ELECTION_SAFETY));
    }
}
