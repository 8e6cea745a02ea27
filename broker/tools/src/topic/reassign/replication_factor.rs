//! Chooses the replicas to add or remove for a new replication factor. No other replica moves.

use std::collections::{BTreeMap, BTreeSet};

use protocol::BrokerId;

/// A registered broker.
#[derive(Debug)]
pub(crate) struct Candidate {
    pub(crate) rack: Option<String>,
    /// Why it takes no new replicas, worded to follow "broker N".
    pub(crate) obstacle: Option<&'static str>,
}

/// The number of racks that replicas span. A broker without a known rack counts as its own.
pub(super) fn rack_count(brokers: &BTreeMap<BrokerId, Candidate>, replicas: &[BrokerId]) -> usize {
    let racks = replicas.iter().map(|id| rack(brokers, *id).ok_or(id));
    racks.collect::<BTreeSet<_>>().len()
}

fn rack(brokers: &BTreeMap<BrokerId, Candidate>, id: BrokerId) -> Option<&str> {
    brokers.get(&id)?.rack.as_deref()
}

/// Resizes one partition after another, and keeps count of each broker's replicas.
#[derive(Debug)]
pub(crate) struct Chooser<'a> {
    brokers: &'a BTreeMap<BrokerId, Candidate>,
    replica_counts: BTreeMap<BrokerId, usize>,
}

impl<'a> Chooser<'a> {
    /// `replicas` has the broker of every replica in the cluster.
    pub(crate) fn new(
        brokers: &'a BTreeMap<BrokerId, Candidate>,
        replicas: impl Iterator<Item = BrokerId>,
    ) -> Self {
        let mut replica_counts = BTreeMap::new();
        replicas.for_each(|id| *replica_counts.entry(id).or_default() += 1);
        Self { brokers, replica_counts }
    }

    /// A partition's replicas for the replication factor `count`.
    ///
    /// A new replica goes to the rack with the fewest, and there to the broker with the fewest. The
    /// replica to remove is one outside the ISR, then one on a cordoned broker, then one in the rack
    /// with the most, then not the preferred leader, and then on the broker with the most.
    ///
    /// # Errors
    /// The highest possible replication factor, if there are too few brokers.
    pub(crate) fn resize(
        &mut self,
        mut replicas: Vec<BrokerId>,
        isr: &[BrokerId],
        count: usize,
    ) -> Result<Vec<BrokerId>, usize> {
        while replicas.len() < count {
            let usable = self.brokers.iter().filter(|(_, broker)| broker.obstacle.is_none());
            let unused = usable.map(|(id, _)| *id).filter(|id| !replicas.contains(id));
            let added = unused.min_by_key(|id| (self.in_rack_of(*id, &replicas), self.load(*id)));
            let added = added.ok_or(replicas.len())?;
            *self.replica_counts.entry(added).or_default() += 1;
            replicas.push(added);
        }
        while replicas.len() > count {
            let rank = |position: &usize| {
                let id = replicas[*position];
                let is_leaving = self.brokers.get(&id).is_none_or(|it| it.obstacle.is_some());
                let in_rack = self.in_rack_of(id, &replicas);
                (!isr.contains(&id), is_leaving, in_rack, *position > 0, self.load(id))
            };
            let position = (0..replicas.len()).max_by_key(rank).expect("the list is not empty");
            let load = self.replica_counts.entry(replicas.remove(position)).or_default();
            *load = load.saturating_sub(1);
        }
        Ok(replicas)
    }

    /// The number of other replicas in a broker's rack.
    fn in_rack_of(&self, id: BrokerId, replicas: &[BrokerId]) -> usize {
        let Some(own) = rack(self.brokers, id) else { return 0 };
        replicas
            .iter()
            .filter(|other| **other != id && rack(self.brokers, **other) == Some(own))
            .count()
    }

    fn load(&self, id: BrokerId) -> usize {
        self.replica_counts.get(&id).copied().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Brokers from 1 on, with one rack letter each. A capital letter is a fenced broker.
    fn brokers(racks: &str) -> BTreeMap<BrokerId, Candidate> {
        let candidate = |rack: char| Candidate {
            rack: Some(rack.to_lowercase().to_string()),
            obstacle: rack.is_uppercase().then_some("is fenced"),
        };
        (1..).map(BrokerId).zip(racks.chars().map(candidate)).collect()
    }

    fn resize(chooser: &mut Chooser<'_>, replicas: &[i32], isr: &[i32], count: usize) -> Vec<i32> {
        let ids = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect::<Vec<_>>();
        crate::reassignments::numbers(&chooser.resize(ids(replicas), &ids(isr), count).unwrap())
    }

    #[test]
    fn new_replicas_go_to_new_racks_and_spread_over_their_brokers() {
        let brokers = brokers("aabbcC");
        let mut chooser = Chooser::new(&brokers, std::iter::empty());
        assert_eq!(resize(&mut chooser, &[1], &[1], 3), [1, 3, 5]);
        assert_eq!(resize(&mut chooser, &[2], &[2], 3), [2, 4, 5]);
        assert_eq!(chooser.resize(vec![BrokerId(1)], &[], 6), Err(5));
    }

    #[test]
    fn removal_keeps_the_isr_the_racks_and_the_preferred_leader() {
        let brokers = brokers("aab");
        let mut chooser = Chooser::new(&brokers, [1, 1, 3].into_iter().map(BrokerId));
        assert_eq!(resize(&mut chooser, &[1, 2, 3], &[1, 2, 3], 2), [1, 3]);
        assert_eq!(resize(&mut chooser, &[1, 2, 3], &[1, 2, 3], 1), [1]);
        assert_eq!(resize(&mut chooser, &[1, 2, 3], &[2, 3], 2), [2, 3]);
    }
}
