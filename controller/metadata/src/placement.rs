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
//! never return. A voter that has yet to register as a broker is chosen only if the registered ones are
//! too few, because its rack is unknown. A broker whose log directories are all cordoned is never chosen.

use std::collections::BTreeMap;

use protocol::{BrokerId, ErrorCode};

use crate::{ClusterImage, Refusal};

/// Places replicas on the registered brokers. Within each list, racks alternate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaPlacer {
    active: Vec<Candidate>,
    /// Brokers that are either fenced or in controlled shutdown.
    unavailable: Vec<Candidate>,
    /// Brokers that completed a controlled shutdown.
    shut_down: Vec<Candidate>,
    /// Voters with the broker role that have yet to register.
    starting: Vec<BrokerId>,
    /// Brokers that take no new replicas. They are in none of the other lists.
    cordoned: Vec<BrokerId>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Candidate {
    broker: BrokerId,
    rack: Option<String>,
    /// The number of partitions that have this broker as their preferred leader.
    preferred_leader_count: usize,
}

impl ReplicaPlacer {
    /// Creates a placer for the image's brokers, counting the preferred leaders of its topics.
    #[must_use]
    pub fn new(image: &ClusterImage) -> Self {
        let counts = image.topics().counts();
        let (mut active, mut unavailable, mut shut_down) = (Vec::new(), Vec::new(), Vec::new());
        let mut cordoned = Vec::new();
        for broker in image.brokers().iter() {
            if image.is_cordoned(broker.id) {
                cordoned.push(broker.id);
                continue;
            }
            let list = match (broker.fenced, broker.in_controlled_shutdown) {
                (false, false) => &mut active,
                (true, true) => &mut shut_down,
                _ => &mut unavailable,
            };
            let preferred_leader_count = counts.with_preferred_leader(broker.id);
            list.push(Candidate {
                broker: broker.id,
                rack: broker.rack.clone(),
                preferred_leader_count,
            });
        }
        Self {
            active: interleave_racks(active),
            unavailable: interleave_racks(unavailable),
            shut_down: interleave_racks(shut_down),
            starting: image.starting_brokers().collect(),
            cordoned,
        }
    }

    /// The position of an active broker in the ring.
    #[must_use]
    pub fn position(&self, broker: BrokerId) -> Option<usize> {
        self.active.iter().position(|candidate| candidate.broker == broker)
    }

    /// The starting position for a new topic: the broker that is the preferred leader of the fewest
    /// partitions. That count is also used as the pass number, so that followers rotate from topic
    /// to topic.
    #[must_use]
    pub fn start(&self) -> usize {
        let entries = self.active.iter().enumerate();
        let least = entries.min_by_key(|(_, candidate)| candidate.preferred_leader_count);
        least.map_or(0, |(index, candidate)| {
            index + candidate.preferred_leader_count * self.active.len()
        })
    }

    /// Counts a newly placed partition, so that later placements take it into account.
    pub fn record_placement(&mut self, replicas: &[BrokerId]) {
        let candidate =
            self.active.iter_mut().find(|candidate| Some(&candidate.broker) == replicas.first());
        if let Some(candidate) = candidate {
            candidate.preferred_leader_count += 1;
        }
    }

    /// Checks that a partition with this replication factor can be placed.
    ///
    /// # Errors
    /// `INVALID_REPLICATION_FACTOR` if too few brokers take new replicas, or none of them is active.
    pub fn check(&self, replication_factor: usize) -> Result<(), Refusal> {
        let registered = self.active.len() + self.unavailable.len() + self.shut_down.len();
        let brokers = registered + self.starting.len();
        if !self.active.is_empty() && replication_factor <= brokers {
            return Ok(());
        }
        let cordoned: Vec<_> = self.cordoned.iter().map(BrokerId::to_string).collect();
        let unreachable =
            format!("The target replication factor of {replication_factor} cannot be reached");
        let reason = match (self.active.is_empty(), cordoned.join(", ").as_str()) {
            (true, "") => "All brokers are currently fenced.".to_owned(),
            (true, ids) => format!(
                "All brokers are currently fenced, or have all their log directories cordoned \
                 (cordoned: {ids})."
            ),
            (false, "") => {
                format!("{unreachable} because only {brokers} broker(s) are registered.")
            }
            (false, ids) => format!(
                "{unreachable} because only {brokers} broker(s) take new replicas: all log \
                 directories of broker(s) {ids} are cordoned."
            ),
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
        let (unavailable, shut_down) =
            (rotated(&self.unavailable, position), rotated(&self.shut_down, position));

        let mut chosen = vec![&self.active[leader]];
        let mut candidates: Vec<_> = active.chain(unavailable).chain(shut_down).collect();
        while chosen.len() < replication_factor && !candidates.is_empty() {
            let in_rack = |candidate: &&Candidate| {
                chosen.iter().filter(|other| other.rack == candidate.rack).count()
            };
            // On a tie, `min_by_key` picks the first candidate.
            let (best, _) = candidates
                .iter()
                .enumerate()
                .min_by_key(|(_, candidate)| in_rack(candidate))
                .expect("a candidate is left");
            chosen.push(candidates.remove(best));
        }

        let registered = chosen.into_iter().map(|candidate| candidate.broker);
        registered.chain(self.starting.iter().copied()).take(replication_factor).collect()
    }
}

/// The candidates, rotated left by `position`.
fn rotated(entries: &[Candidate], position: usize) -> Vec<&Candidate> {
    let (before, from) = entries.split_at(position % entries.len().max(1));
    from.iter().chain(before).collect()
}

/// Interleaves the brokers by rack, in ascending order of rack and id.
fn interleave_racks(entries: Vec<Candidate>) -> Vec<Candidate> {
    let mut by_rank: BTreeMap<(usize, Option<String>), Candidate> = BTreeMap::new();
    let mut seen: BTreeMap<Option<String>, usize> = BTreeMap::new();
    for candidate in entries {
        let rank = seen.entry(candidate.rack.clone()).or_default();
        by_rank.insert((*rank, candidate.rack.clone()), candidate);
        *rank += 1;
    }
    by_rank.into_values().collect()
}

#[cfg(test)]
mod tests;
