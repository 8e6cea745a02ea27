//! Reports a configuration that does not match the voters in the log.
//!
//! The log decides who votes. A stale list works until a node needs it: to find the quorum with an
//! empty disk, or to restore a damaged store.

use std::{collections::BTreeSet, sync::Arc};

use protocol::BrokerId;

use crate::{published::Published, quorum_bootstrap::join_ids, raft::Quorum};

/// The difference between a node's configuration and the quorum's `voters`, as a sentence.
///
/// `listed` has the ids of `controller.quorum.voters`. `is_standalone` is whether the node is
/// configured as the only controller.
#[must_use]
pub fn voter_list_difference(
    listed: &BTreeSet<BrokerId>,
    is_standalone: bool,
    voters: &BTreeSet<BrokerId>,
) -> Option<String> {
    let stored = join_ids(voters.iter().copied());
    if voters.is_empty() {
        None
    } else if listed.is_empty() {
        (is_standalone && voters.len() > 1).then(|| {
            format!(
                "controller.quorum.bootstrap.servers lists only this node, but the voters are \
                 {stored}"
            )
        })
    } else {
        (listed != voters).then(|| {
            format!(
                "controller.quorum.voters differs from the voters of the quorum: it lists {}, but \
                 the voters are {stored}",
                join_ids(listed.iter().copied())
            )
        })
    }
}

/// The task that logs the voters' changes, and any difference from the configuration.
pub(crate) struct VoterListCheck {
    pub quorum: Arc<Quorum>,
    pub published: Arc<Published>,
    pub listed: BTreeSet<BrokerId>,
    pub is_standalone: bool,
}

impl VoterListCheck {
    pub(crate) async fn run(self) {
        let _panic_guard = self.quorum.panic_guard("the voter list check");
        let mut known = BTreeSet::new();
        loop {
            let index = self.published.current().index();
            let info = self.quorum.info();
            self.quorum.close_unused_links(&info);
            let voters: BTreeSet<_> = info.voters.keys().map(|key| key.node_id).collect();
            if voters != known {
                if !known.is_empty() {
                    tracing::info!(voters = join_ids(voters.iter().copied()), "voters changed");
                }
                if let Some(difference) =
                    voter_list_difference(&self.listed, self.is_standalone, &voters)
                {
                    tracing::warn!(
                        "{difference}. The stored voters stay in effect: correct the \
                         configuration, or change them with `ottla cluster quorum`"
                    );
                }
                known = voters;
            }
            self.published.wait_for_entry_after(index).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn difference(listed: &[i32], is_standalone: bool, voters: &[i32]) -> Option<String> {
        let ids = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect();
        voter_list_difference(&ids(listed), is_standalone, &ids(voters))
    }

    #[test]
    fn static_list_must_have_exactly_the_voters() {
        assert_eq!(difference(&[1, 2], false, &[1, 2]), None);
        assert_eq!(difference(&[1, 2], false, &[]), None);
        let text = difference(&[1, 2], false, &[2, 3]).unwrap();
        assert!(text.ends_with("it lists 1, 2, but the voters are 2, 3"), "{text}");
    }

    #[test]
    fn standalone_node_must_be_the_only_voter() {
        assert_eq!(difference(&[], true, &[1]), None);
        assert_eq!(difference(&[], false, &[1, 2]), None);
        assert!(difference(&[], true, &[1, 2]).unwrap().contains("only this node"));
    }
}
