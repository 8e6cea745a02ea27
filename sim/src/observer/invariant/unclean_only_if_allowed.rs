//! `unclean-only-if-allowed`: the controller elects only members of the ISR or the ELR, or the last
//! known leader if both are empty (KIP-966), unless the topic currently allows unclean elections or
//! an operator requested one.
//!
//! Planted bug `UncleanElectionWhileDisabled`.

use super::Entry;
use crate::{
    observer::{losses::Election, partition::PartitionId},
    property::{Finding, UNCLEAN_ONLY_IF_ALLOWED, demand},
};

/// Checks the elections in an entry.
pub(crate) fn check(entry: &Entry<'_>) -> Result<(), (Finding, Option<PartitionId>)> {
    for step in entry.steps {
        if step.election() != Some(Election::Unclean) {
            continue;
        }
        let topic = entry.model.topics.get(&step.of.topic);
        let is_allowed = topic.is_some_and(|topic| topic.is_unclean_allowed);
        let judge = || {
            demand!(
                is_allowed,
                UNCLEAN_ONLY_IF_ALLOWED,
                "unclean election that is not allowed: {:?} becomes {:?}",
                step.before,
                step.after
            );
            Ok(())
        };
        judge().map_err(|finding| (finding, Some(step.of)))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::story::Story;

    #[test]
    fn clean_and_allowed_unclean_elections_pass() {
        let mut story = Story::new();
        story.kill(1).decide(&[2, 3], Some(2));
        assert_eq!(story.violated(), None);

        let mut story = Story::unclean_allowed();
        story.decide(&[1], None).kill(1).decide(&[2], Some(2));
        assert_eq!(story.violated(), None);
        assert_eq!(story.reached("a leader is elected uncleanly"), 1);
    }

    #[test]
    fn disallowed_unclean_election_is_detected() {
        let mut story = Story::new();
        story.decide(&[1], None).kill(1).decide(&[2], Some(2));
        assert_eq!(story.violated(), Some(UNCLEAN_ONLY_IF_ALLOWED));
    }

    #[test]
    fn electing_the_last_known_leader_is_unclean_while_an_elr_member_is_offline() {
        let mut story = Story::new();
        story.kill(2).decide(&[1, 3], None).fence(2);
        story.decide_eligible(&[2], 1).decide(&[1], Some(1));
        assert_eq!(story.violated(), Some(UNCLEAN_ONLY_IF_ALLOWED));

        let mut story = Story::new();
        story.decide_last_known(1).decide(&[1], Some(1));
        assert_eq!(story.violated(), None);
    }

    #[test]
    fn electing_an_earlier_leader_is_unclean() {
        let mut story = Story::unclean_allowed();
        story.decide_last_known(1).decide(&[2], Some(2)).kill(2).decide(&[1], Some(1));
        assert_eq!(story.violated(), None);
        assert_eq!(story.reached("a leader is elected uncleanly"), 2);
    }

    #[test]
    fn requested_unclean_election_passes() {
        let mut story = Story::new();
        story.decide(&[1], None).kill(1).request_unclean().decide(&[2], Some(2));
        assert_eq!(story.violated(), None);
    }
}
