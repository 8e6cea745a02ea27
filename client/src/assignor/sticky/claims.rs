//! The partitions that members claim to own.

use std::collections::BTreeMap;

use protocol::{GenerationId, MemberId, TopicPartition};

use super::Topics;

/// Ownership claims by partition. A member that missed a rebalance may claim partitions that were
/// reassigned since, so the latest generation wins.
#[derive(Debug)]
pub(in crate::assignor) struct Claims<'a> {
    topics: &'a Topics,
    latest: BTreeMap<TopicPartition, Claim<'a>>,
    /// The latest superseded claim of each partition.
    outdated: BTreeMap<TopicPartition, Claim<'a>>,
}

#[derive(Clone, Copy, Debug)]
struct Claim<'a> {
    generation: GenerationId,
    /// `None` if several members claim the partition in the same generation.
    member: Option<&'a MemberId>,
}

impl<'a> Claims<'a> {
    pub(in crate::assignor) fn new(topics: &'a Topics) -> Self {
        Self { topics, latest: BTreeMap::new(), outdated: BTreeMap::new() }
    }

    /// Records a member's claim from `generation`, which is -1 if unknown. Ignores partitions that
    /// no longer exist.
    pub(in crate::assignor) fn add(
        &mut self,
        member: &'a MemberId,
        generation: GenerationId,
        partition: TopicPartition,
    ) {
        let count = self.topics.get(&partition.topic).copied().unwrap_or(0);
        if !(0..count).contains(&partition.partition.0) {
            return;
        }
        let new = Claim { generation, member: Some(member) };
        match self.latest.get_mut(&partition) {
            Some(existing) if existing.generation == generation => {
                if existing.member != new.member {
                    existing.member = None;
                }
            }
            Some(existing) if existing.generation > generation => self.outdate(partition, new),
            Some(existing) => {
                let existing = std::mem::replace(existing, new);
                self.outdate(partition, existing);
            }
            None => _ = self.latest.insert(partition, new),
        }
    }

    fn outdate(&mut self, partition: TopicPartition, claim: Claim<'a>) {
        let existing = self.outdated.entry(partition).or_insert(claim);
        if existing.generation < claim.generation {
            *existing = claim;
        }
    }

    /// Each partition that has an unambiguous owner.
    pub(in crate::assignor) fn owned(
        &self,
    ) -> impl Iterator<Item = (&TopicPartition, &'a MemberId)> {
        self.latest.iter().filter_map(|(partition, claim)| Some((partition, claim.member?)))
    }

    /// The previous owner of a partition.
    pub(in crate::assignor) fn previous_owner(
        &self,
        partition: &TopicPartition,
    ) -> Option<&'a MemberId> {
        self.outdated.get(partition)?.member
    }

    /// Whether another member owns the partition, or its owner is ambiguous.
    pub(in crate::assignor) fn is_held_by_another(
        &self,
        partition: &TopicPartition,
        member: &MemberId,
    ) -> bool {
        self.latest.get(partition).is_some_and(|claim| claim.member != Some(member))
    }
}
