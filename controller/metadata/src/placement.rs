//! Rack-aware replica placement for new partitions.
//!
//! Active brokers are arranged in a ring in which racks alternate. A partition's position in the
//! ring selects its preferred leader, so leaders are spread evenly: six partitions on brokers 1, 2
//! and 3 are led by 1, 2, 3, 1, 2, 3. A topic starts at the broker that is the preferred leader of
//! the fewest partitions, so many small topics spread as evenly as one large topic.
//!
//! Followers come after the leader in the ring. Their offset grows by one on each pass, so that the
//! partitions of one leader have different followers.
//!
//! Racks without a replica are chosen first. As in Kafka, that includes racks whose brokers are all
//! unavailable, because a placement is permanent. Otherwise unavailable brokers are chosen last,
//! and never as leader. Brokers that completed a controlled shutdown come last of all, since some
//! never return.

use std::collections::BTreeMap;

use protocol::{BrokerId, ErrorCode};

use crate::{Brokers, Refusal, Topics};

/// Places replicas on the registered brokers. Within each list, racks alternate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    active: Vec<Place>,
    /// Brokers that are either fenced or in controlled shutdown.
    away: Vec<Place>,
    /// Brokers that completed a controlled shutdown.
    left: Vec<Place>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Place {
    broker: BrokerId,
    rack: Option<String>,
    /// The number of partitions that have this broker as their preferred leader.
    preferred_by: usize,
}

impl Row {
    /// Creates a placer for these brokers, counting the preferred leaders of the existing topics.
    #[must_use]
    pub fn of(brokers: &Brokers, topics: &Topics) -> Self {
        let mut preferred: BTreeMap<BrokerId, usize> = BTreeMap::new();
        let partitions = topics.iter().flat_map(|topic| topic.partitions());
        for first in partitions.filter_map(|(_, partition)| partition.replicas.first()) {
            *preferred.entry(*first).or_default() += 1;
        }
        let (mut active, mut away, mut left) = (Vec::new(), Vec::new(), Vec::new());
        for broker in brokers.iter() {
            let side = match (broker.fenced, broker.in_controlled_shutdown) {
                (false, false) => &mut active,
                (true, true) => &mut left,
                _ => &mut away,
            };
            let preferred_by = preferred.get(&broker.id).copied().unwrap_or(0);
            side.push(Place { broker: broker.id, rack: broker.rack.clone(), preferred_by });
        }
        Self { active: alternate(active), away: alternate(away), left: alternate(left) }
    }

    /// The position of an active broker in the ring.
    #[must_use]
    pub fn position(&self, broker: BrokerId) -> Option<usize> {
        self.active.iter().position(|place| place.broker == broker)
    }

    /// The starting position for a new topic: the broker that is the preferred leader of the fewest
    /// partitions. That count is also used as the pass number, so that followers rotate from topic
    /// to topic.
    #[must_use]
    pub fn start(&self) -> usize {
        let places = self.active.iter().enumerate();
        let least = places.min_by_key(|(_, place)| place.preferred_by);
        least.map_or(0, |(index, place)| index + place.preferred_by * self.active.len())
    }

    /// Counts a newly placed partition, so that later placements take it into account.
    pub fn note(&mut self, replicas: &[BrokerId]) {
        let place = self.active.iter_mut().find(|place| Some(&place.broker) == replicas.first());
        if let Some(place) = place {
            place.preferred_by += 1;
        }
    }

    /// Checks that a partition with this replication factor can be placed.
    ///
    /// # Errors
    /// `INVALID_REPLICATION_FACTOR` if too few brokers are registered, or none is active.
    pub fn check(&self, replication_factor: usize) -> Result<(), Refusal> {
        let brokers = self.active.len() + self.away.len() + self.left.len();
        let reason = if self.active.is_empty() {
            "All brokers are currently fenced.".to_owned()
        } else if replication_factor > brokers {
            format!(
                "The target replication factor of {replication_factor} cannot be reached because \
                 only {brokers} broker(s) are registered."
            )
        } else {
            return Ok(());
        };
        Err(Refusal::new(
            ErrorCode::InvalidReplicationFactor,
            format!("Unable to replicate the partition {replication_factor} time(s): {reason}"),
        ))
    }

    /// The replicas of the partition at `position`, leader first. Positions wrap around the ring,
    /// and the partitions of a topic use consecutive ones.
    ///
    /// # Panics
    /// If [`ReplicaPlacer::check`] fails for this replication factor.
    #[must_use]
    pub fn replicas(&self, position: usize, replication_factor: usize) -> Vec<BrokerId> {
        self.check(replication_factor).expect("the caller checks the replication factor first");
        let length = self.active.len();
        let (round, leader) = (position / length, position % length);
        let others = length - 1;
        let active =
            (0..others).map(|step| &self.active[(leader + 1 + (round + step) % others) % length]);
        let (away, left) = (rotated(&self.away, position), rotated(&self.left, position));

        let mut chosen = vec![&self.active[leader]];
        let mut candidates: Vec<_> = active.chain(away).chain(left).collect();
        while chosen.len() < replication_factor {
            let in_rack =
                |place: &&Place| chosen.iter().filter(|other| other.rack == place.rack).count();
            // On a tie, `min_by_key` picks the first candidate.
            let (best, _) = candidates
                .iter()
                .enumerate()
                .min_by_key(|(_, place)| in_rack(place))
                .expect("there are enough brokers");
            chosen.push(candidates.remove(best));
        }
        chosen.into_iter().map(|place| place.broker).collect()
    }
}

/// The candidates, rotated left by `position`.
fn rotated(places: &[Place], position: usize) -> Vec<&Place> {
    let (before, from) = places.split_at(position % places.len().max(1));
    from.iter().chain(before).collect()
}

/// Interleaves the brokers by rack, in ascending order of rack and id.
fn alternate(places: Vec<Place>) -> Vec<Place> {
    let mut turns: BTreeMap<(usize, Option<String>), Place> = BTreeMap::new();
    let mut seen: BTreeMap<Option<String>, usize> = BTreeMap::new();
    for place in places {
        let turn = seen.entry(place.rack.clone()).or_default();
        turns.insert((*turn, place.rack.clone()), place);
        *turn += 1;
    }
    turns.into_values().collect()
}

#[cfg(test)]
mod tests;
