//! A disaster recovery starts a new metadata history.
//!
//! The replicas and the committed logs carry over, so a recovery must lose no committed record. The
//! controllers of the former generation are checked against the former history, which no broker may
//! publish again once it has published the new one.

use std::collections::BTreeSet;

use controller::rebuild::RebuiltQuorum;
use metadata::{ClusterImage, record::QuorumGeneration};
use protocol::BrokerId;

use super::{CheckResult, Model};
use crate::{
    observer::{
        partition::{Partition, PartitionId},
        quorum::{Outcome, Quorum},
    },
    property::{EPOCHS_INCREASE, PUBLISHED_PREFIX, Verdict, demand},
};

/// The metadata history of an earlier generation.
#[derive(Debug)]
pub(super) struct FormerHistory {
    /// The controllers whose stores still have it.
    controllers: BTreeSet<BrokerId>,
    /// It has no machines and no replicas.
    model: Model,
}

impl Model {
    /// Checks and records that `node` has become the only voter of a new generation.
    pub(crate) fn quorum_recovered(&mut self, node: BrokerId, new: &RebuiltQuorum) -> CheckResult {
        self.check_margins(new).map_err(|finding| self.violation(finding, None))?;
        self.controller_rejoined(node);
        let lost = std::mem::replace(&mut self.quorum, Quorum::new(1));
        // A topic that the recovered metadata lacks keeps its id when it is adopted.
        let is_deleted = |id: &&_| lost.image.topics().by_id(**id).is_none();
        self.quorum.topic_ids = lost.topic_ids.iter().filter(is_deleted).copied().collect();
        let decided = |(id, partition): (&PartitionId, &Partition)| {
            (*id, Partition { decided: partition.decided.clone(), ..Partition::default() })
        };
        let controllers = lost.voter_states.keys().copied().filter(|id| *id != node).collect();
        let model = Self {
            topics: self.topics.clone(),
            partitions: self.partitions.iter().map(decided).collect(),
            ..Self::new(self.static_config.clone(), lost)
        };
        self.former.push(FormerHistory { controllers, model });
        self.configure(&new.image);
        let outcome = Outcome { term: None, digest: new.image.digest() };
        self.quorum.record(new.index, outcome, &new.image);
        self.quorum.voters_applied(new.index, &[node]);
        self.adopt(&new.image);
        Ok(())
    }

    /// Records that a controller's store no longer has a former history.
    pub(crate) fn controller_rejoined(&mut self, node: BrokerId) {
        self.former.iter_mut().for_each(|former| _ = former.controllers.remove(&node));
    }

    /// The model of the history that a controller's store has.
    pub(crate) fn history_of(&mut self, node: BrokerId) -> &mut Self {
        match self.former.iter().position(|former| former.controllers.contains(&node)) {
            Some(at) => &mut self.former[at].model,
            None => self,
        }
    }

    /// The history that an image belongs to.
    pub(super) fn quorum_of(&self, image: &ClusterImage) -> &Quorum {
        let mut former = self.former.iter().map(|former| &former.model.quorum);
        former.find(|it| it.image.generation() == image.generation()).unwrap_or(&self.quorum)
    }

    /// `epochs-increase`: every counter starts beyond the lost history. Planted bug
    /// `RecoveryKeepsProducerIds`.
    fn check_margins(&self, new: &RebuiltQuorum) -> Verdict {
        let (lost, image) = (&self.quorum, &new.image);
        let is_later = lost.active.is_none_or(|(term, _)| new.term > term);
        demand!(
            is_later && !lost.is_applied(new.index),
            EPOCHS_INCREASE,
            "a generation starts at entry {} of term {}, after entry {:?} and leader {:?}",
            new.index,
            new.term,
            lost.index,
            lost.active
        );
        let (next, used) = (image.next_producer_id(), lost.image.next_producer_id());
        demand!(
            next >= used,
            EPOCHS_INCREASE,
            "a generation allocates producer ids from {next}, but those below {used} are allocated"
        );
        let (last, assigned) = (image.brokers().last_epoch(), lost.last_broker_epoch);
        demand!(
            last >= assigned,
            EPOCHS_INCREASE,
            "a generation assigns broker epochs after {last}, but {assigned} is assigned"
        );
        for (id, partition) in &self.partitions {
            let Some(after) = image.topics().partition(id.topic, id.partition) else { continue };
            let before = partition.decided.as_ref();
            demand!(
                after.leader_epoch > partition.leader_epoch()
                    && before.is_none_or(|before| after.partition_epoch > before.partition_epoch),
                EPOCHS_INCREASE,
                "a generation starts with {after:?}, after {before:?}"
            );
        }
        Ok(())
    }
}

/// `published-prefix`: a broker never returns to an earlier generation, not even after a restart.
/// Planted bug `BrokerAcceptsOlderGeneration`.
pub(super) fn check_published(
    broker: BrokerId,
    before: QuorumGeneration,
    generation: QuorumGeneration,
) -> Verdict {
    demand!(
        generation == before || generation.supersedes(before),
        PUBLISHED_PREFIX,
        "broker {broker} publishes an image of generation {generation} after one of {before}"
    );
    Ok(())
}
