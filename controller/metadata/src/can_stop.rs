//! Whether a node can be stopped now, without losing the quorum or taking a partition below its
//! effective minimum ISR. The admin port and `ottla cluster can-stop` share this rule.
//!
//! The quorum and the partitions are judged as in a [rehearsal](crate::rehearsal) of the node's
//! restart. This check needs no image, so it also works with Apache Kafka's APIs.
//!
//! The quorum and each partition need a number of members other than the node: a majority of the
//! voters, or the minimum ISR. If they have too few members to ever do without the node, the stop
//! is [`Verdict::NeverSafe`], but only once all the other members are available. Until then,
//! waiting still limits the damage, and the verdict is [`Verdict::NotNow`].

mod report;
mod voter_watch;

use std::collections::{BTreeMap, BTreeSet};

use protocol::{BrokerId, PartitionIndex, effective_min_insync_replicas};

use crate::{
    PartitionSummary,
    rehearsal::{QuorumOutcome, Service, named},
};
pub use report::{BlockingPartition, Report, Verdict};
pub use voter_watch::VoterWatch;

/// How many blocking partitions a report lists.
pub const PARTITIONS_LISTED_MAX: usize = 20;

/// The state of a partition's replicas.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Replicas<'a> {
    assigned: &'a [BrokerId],
    isr: &'a [BrokerId],
    adding_count: usize,
    min_insync_replicas: usize,
    is_offline_on_node: bool,
}

impl<'a> Replicas<'a> {
    /// `min_insync_replicas` is the topic's value, before the cap at the replication factor.
    #[must_use]
    pub fn new(assigned: &'a [BrokerId], isr: &'a [BrokerId], min_insync_replicas: usize) -> Self {
        Self { assigned, isr, adding_count: 0, min_insync_replicas, is_offline_on_node: false }
    }

    /// Sets the assigned replicas that a reassignment is adding. They do not raise the minimum ISR.
    #[must_use]
    pub fn adding(self, adding: &[BrokerId]) -> Self {
        Self { adding_count: adding.len(), ..self }
    }

    /// Sets whether the replica on the checked node is offline, as in a failed log directory.
    #[must_use]
    pub fn offline_on_node(self, is_offline_on_node: bool) -> Self {
        Self { is_offline_on_node, ..self }
    }
}

/// A check of one node: give it the quorum and every partition, and take its report.
#[derive(Debug)]
#[non_exhaustive]
pub struct StopCheck {
    node: BrokerId,
    brokers: BTreeMap<BrokerId, bool>,
    quorum: Option<(Verdict, String)>,
    /// The blocking partitions by verdict, and by whether they would be offline.
    summaries: BTreeMap<(Verdict, bool), PartitionSummary>,
    listed: Vec<BlockingPartition>,
    /// The brokers whose return to an ISR would unblock a partition.
    awaited: BTreeSet<BrokerId>,
}

impl StopCheck {
    /// `brokers` has each registered broker, and whether it is live: it is not fenced, is not in
    /// controlled shutdown, and responds.
    #[must_use]
    pub fn new(node: BrokerId, brokers: BTreeMap<BrokerId, bool>) -> Self {
        Self {
            node,
            brokers,
            quorum: None,
            summaries: BTreeMap::new(),
            listed: Vec::new(),
            awaited: BTreeSet::new(),
        }
    }

    /// Checks the quorum. A voter whose broker is not live does not count: its process is either
    /// stopping, or has not finished starting.
    pub fn quorum(&mut self, watch: &VoterWatch) {
        if !watch.is_voter(self.node) {
            return;
        }
        let is_available = |id: &BrokerId| {
            watch.is_confirmed(*id) && self.brokers.get(id).is_none_or(|is_live| *is_live)
        };
        let missing: Vec<_> =
            watch.voters().filter(|id| *id != self.node && !is_available(id)).collect();
        let available = watch.voters().map(|id| (id, is_available(&id)));
        let QuorumOutcome { survives, voters, left, needed } =
            QuorumOutcome::of(available, &[self.node]);

        let lost = format!("the quorum would have {left} of {voters} voters, and needs {needed}");
        self.quorum = match verdict(survives, left, voters) {
            Verdict::Safe => None,
            Verdict::NeverSafe => Some((Verdict::NeverSafe, lost)),
            Verdict::NotNow => {
                let missing = named("voter", &missing);
                let reason = format!("{lost}: waiting for {missing} to be live and caught up");
                Some((Verdict::NotNow, reason))
            }
        };
    }

    /// Checks a partition.
    ///
    /// A live replica outside the ISR can block the stop too: a partition that is below its minimum
    /// may be waiting for that replica to catch up.
    pub fn partition(&mut self, topic: &str, index: PartitionIndex, replicas: Replicas<'_>) {
        let Replicas { assigned, isr, adding_count, min_insync_replicas, is_offline_on_node } =
            replicas;
        let node = self.node;
        let is_live = |id: &BrokerId| self.brokers.get(id) == Some(&true);
        let is_catching_up = assigned.contains(&node) && is_live(&node) && !is_offline_on_node;
        if !isr.contains(&node) && !is_catching_up {
            return;
        }

        let remains = |id: &BrokerId| *id != node && isr.contains(id) && is_live(id);
        let left = assigned.iter().filter(|id| remains(id)).count();
        let replication_factor = assigned.len().saturating_sub(adding_count);
        let min_isr = effective_min_insync_replicas(min_insync_replicas, replication_factor);
        let service = Service::of(left > 0, left, replication_factor, min_insync_replicas);
        let verdict = verdict(service == Service::Works, left, assigned.len());

        match verdict {
            Verdict::Safe => return,
            Verdict::NeverSafe => {}
            Verdict::NotNow => {
                self.awaited.extend(assigned.iter().filter(|id| **id != node && !remains(id)));
            }
        }
        let summary = self.summaries.entry((verdict, service == Service::Offline)).or_default();
        summary.add(format_args!("{topic}-{}", index.0));

        // Partitions that waiting can unblock come first, and displace the others.
        let position = self.listed.partition_point(|listed| listed.verdict <= verdict);
        if position < PARTITIONS_LISTED_MAX {
            let numbers = |ids: &[BrokerId]| ids.iter().map(|id| id.0).collect();
            let blocking = BlockingPartition {
                topic: topic.to_owned(),
                partition: index.0,
                verdict,
                replicas: numbers(assigned),
                isr: numbers(isr),
                min_isr,
                isr_after_stop: left,
            };
            self.listed.insert(position, blocking);
            self.listed.truncate(PARTITIONS_LISTED_MAX);
        }
    }

    /// The verdict on everything that was checked, with its reasons.
    #[must_use]
    pub fn finish(self) -> Report {
        let mut reasons = Vec::from_iter(self.quorum);
        for ((verdict, is_offline), summary) in &self.summaries {
            let count = summary.count();
            let plural = if count == 1 { "" } else { "s" };
            let state = if *is_offline { "offline" } else { "below min.insync.replicas" };
            let cause = match (verdict, is_offline) {
                (Verdict::NeverSafe, true) => " (replication factor 1)",
                (Verdict::NeverSafe, false) => " (no more replicas than that minimum)",
                _ => "",
            };
            let reason = format!("{count} partition{plural} would be {state}{cause}: {summary}");
            reasons.push((*verdict, reason));
        }
        if !self.awaited.is_empty() {
            let awaited = named("broker", &Vec::from_iter(self.awaited));
            reasons
                .push((Verdict::NotNow, format!("waiting for {awaited} to be live and in sync")));
        }
        reasons.sort_by_key(|(verdict, _)| *verdict);
        let verdict = reasons.first().map_or(Verdict::Safe, |(verdict, _)| *verdict);
        Report {
            node: self.node.0,
            can_stop: verdict == Verdict::Safe,
            verdict,
            reasons: reasons.into_iter().map(|(_, reason)| reason).collect(),
            blocking_partition_count: self.summaries.values().map(PartitionSummary::count).sum(),
            blocking_partitions: self.listed,
        }
    }
}

/// The verdict for a group of `members`, the node included, that would have `left`.
fn verdict(is_enough: bool, left: usize, members: usize) -> Verdict {
    if is_enough {
        Verdict::Safe
    } else if left + 1 == members {
        Verdict::NeverSafe
    } else {
        Verdict::NotNow
    }
}

#[cfg(test)]
mod tests;
