//! The identity of this broker's cluster and quorum, and the refusal of nodes that have another.
//!
//! An address can lead to a stranger: a node of another cluster, or one that has lost its disk and
//! bootstrapped a quorum of its own under this cluster id. A quorum is identified by the directory ids
//! of its initial voters, however its voters have changed since. A stranger is reported, and the next
//! attempt resolves the address again. It never stops a broker that has been part of a quorum.

use std::{collections::BTreeMap, time::Duration};

use controller::VoterKey;
use protocol::{DirectoryId, bug, sync::Mutex};
use tokio::time::Instant;

/// For how long every configured controller must belong to another cluster, before a new broker
/// concludes that its own cluster id is the wrong one.
const WRONG_CLUSTER_ID_AFTER: Duration = Duration::from_secs(2);

/// The most addresses of other clusters that are remembered. A quorum has far fewer.
const ADDRESSES_MAX: usize = 64;

#[derive(Debug, Default)]
pub struct OwnQuorum {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Empty until the broker has reached a quorum.
    initial_voters: Vec<DirectoryId>,
    /// The addresses whose controller belongs to another cluster, since when, and the reason to report.
    other_clusters: BTreeMap<String, (Instant, String)>,
}

/// The directory ids of some voters.
pub(super) fn directories(voters: &[VoterKey]) -> Vec<DirectoryId> {
    voters.iter().map(|voter| voter.directory_id).collect()
}

impl OwnQuorum {
    pub(super) fn initial_voters(&self) -> Vec<DirectoryId> {
        self.state.lock().initial_voters.clone()
    }

    /// Takes these initial voters for the broker's own, unless it has some.
    pub fn adopt(&self, voters: &[VoterKey]) {
        let own = &mut self.state.lock().initial_voters;
        if own.is_empty() {
            *own = directories(voters);
        }
    }

    /// Whether these initial voters are certainly those of another quorum.
    pub(crate) fn is_other(&self, voters: &[DirectoryId]) -> bool {
        let own = &self.state.lock().initial_voters;
        !bug!(BrokerFollowsOtherQuorum)
            && !own.is_empty()
            && !voters.is_empty()
            && !own.iter().any(|voter| voters.contains(voter))
    }

    /// # Errors
    /// The reason why a controller with these initial voters must not be used.
    pub(super) fn check(&self, voters: &[DirectoryId]) -> Result<(), String> {
        if !self.is_other(voters) {
            return Ok(());
        }
        Err("it belongs to another quorum with this cluster id, which was bootstrapped on empty \
             disks. This broker's logs are unchanged. If the other controllers are intact, format \
             that node with --no-initial-controllers. If all have lost their disks, restore one, or \
             run `ottla recover`"
            .to_owned())
    }

    /// Records whether the controller at an address belongs to another cluster, and the reason.
    pub(super) fn record_cluster(&self, address: &str, refusal: Option<&str>) {
        let others = &mut self.state.lock().other_clusters;
        match refusal {
            None => drop(others.remove(address)),
            Some(_) if others.len() == ADDRESSES_MAX => {}
            Some(reason) => {
                let first = || (Instant::now(), format!("the controller at {address}: {reason}"));
                others.entry(address.to_owned()).or_insert_with(first);
            }
        }
    }

    /// The reason to give up, if this broker has never reached a quorum, and all of its `configured`
    /// controllers belong to another cluster.
    pub fn wrong_cluster_id(&self, configured: &[(String, u16)]) -> Option<String> {
        let state = self.state.lock();
        let refusal = |(host, port): &(String, u16)| {
            let (since, reason) = state.other_clusters.get(&format!("{host}:{port}"))?;
            (since.elapsed() >= WRONG_CLUSTER_ID_AFTER).then(|| reason.clone())
        };
        let refusals: Option<Vec<_>> = configured.iter().map(refusal).collect();
        refusals?.pop().filter(|_| state.initial_voters.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use protocol::{BrokerId, Uuid};

    use super::*;

    fn voter(directory: u8) -> VoterKey {
        VoterKey { node_id: BrokerId(1), directory_id: Uuid([directory; 16]) }
    }

    #[test]
    fn first_quorum_stays_the_own_one() {
        let quorum = OwnQuorum::default();
        assert!(!quorum.is_other(&[Uuid([9; 16])]));
        quorum.adopt(&[voter(1), voter(2)]);
        quorum.adopt(&[voter(9)]);
        assert!(quorum.is_other(&[Uuid([9; 16])]));
        assert!(!quorum.is_other(&[Uuid([2; 16])]) && !quorum.is_other(&[]));
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_new_broker_gives_up_and_only_if_every_controller_is_a_stranger() {
        let (quorum, configured) = (OwnQuorum::default(), [("a".into(), 1), ("b".into(), 1)]);
        quorum.record_cluster("a:1", Some("other"));
        tokio::time::sleep(WRONG_CLUSTER_ID_AFTER).await;
        quorum.record_cluster("b:1", Some("other"));
        assert_eq!(quorum.wrong_cluster_id(&configured), None);
        tokio::time::sleep(WRONG_CLUSTER_ID_AFTER).await;
        assert!(quorum.wrong_cluster_id(&configured).is_some());
        quorum.adopt(&[voter(1)]);
        assert_eq!(quorum.wrong_cluster_id(&configured), None);
    }
}
