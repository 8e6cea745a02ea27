//! The diagnosis of a topic: a pure function from its facts to its problems, grouped by cause.

use std::collections::BTreeMap;

use protocol::{BrokerId, PartitionIndex, effective_min_insync_replicas};
use serde::Serialize;

use super::{
    cause::{Cause, CauseKind, Role, advancing_brokers, cause},
    commands::Commands,
    facts::{Facts, Partition},
    loss::UncleanElection,
    remedies::{Remedy, remedies},
};

#[derive(Debug, Serialize)]
pub(super) struct Report {
    pub(super) topic: String,
    /// The number of partitions that were examined.
    pub(super) partitions: usize,
    pub(super) healthy_partitions: usize,
    pub(super) min_insync_replicas: Option<usize>,
    pub(super) active_controller: bool,
    /// The worst first.
    pub(super) problems: Vec<Problem>,
    /// The number of healthy partitions whose leader is not the preferred replica.
    pub(super) not_preferred_leaders: usize,
    pub(super) notes: Vec<String>,
}

/// The worst thing that is true of a partition, in descending order of severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Condition {
    Offline,
    /// The metadata names a leader that does not respond or has lost its log.
    LeaderUnavailable,
    /// The leader cannot read some of its records.
    Unreadable,
    LeaderDiskFull,
    UnderMinIsr,
    /// The unfinished restore of a backup keeps the topic closed to clients.
    Restoring,
    /// An ISR member is unreachable, and no controller is active to remove it.
    IsrUnavailable,
    /// A transaction is open, and no coordinator will end it.
    HangingTransaction,
    UnderReplicated,
    /// An ISR member is not keeping up.
    Lagging,
    /// The leader cannot use the partition's remote log.
    TieringProblem,
}

/// The partitions that have one condition for the same causes.
#[derive(Debug, Serialize)]
pub(super) struct Problem {
    pub(super) condition: Condition,
    pub(super) causes: Vec<Cause>,
    /// The safest first.
    pub(super) remedies: Vec<Remedy>,
    pub(super) partitions: Vec<PartitionReport>,
}

#[derive(Debug, Serialize)]
pub(super) struct PartitionReport {
    pub(super) partition: i32,
    pub(super) leader: Option<i32>,
    pub(super) leader_epoch: i32,
    pub(super) replicas: Vec<i32>,
    pub(super) isr: Vec<i32>,
    pub(super) elr: Vec<i32>,
    pub(super) last_known_elr: Vec<i32>,
    /// For the followers among the causes, where it is known.
    pub(super) lags: Vec<Lag>,
    /// Only for an offline partition.
    pub(super) unclean_election: Option<UncleanElection>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Lag {
    pub(super) broker: i32,
    pub(super) records: i64,
}

/// A suggested unclean election covers at most `shown` partitions of a problem: the reader has seen
/// the loss of only those.
pub(super) fn diagnose(facts: &Facts, commands: &Commands, shown: usize) -> Report {
    let advancing = advancing_brokers(facts);
    let mut groups: BTreeMap<(Condition, Vec<Cause>), Vec<PartitionReport>> = BTreeMap::new();
    let (mut healthy_partitions, mut not_preferred_leaders) = (0, 0);

    for (index, partition) in &facts.partitions {
        let of_replica = |id: &BrokerId| cause(facts, partition, *id, advancing.contains(id));
        let mut causes: Vec<_> = partition.replicas.keys().filter_map(of_replica).collect();
        // A follower goes on replicating until its disk is nearly exhausted.
        causes.retain(|it| {
            let is_behind = partition.lag(BrokerId(it.broker)).is_some_and(|lag| lag > 0);
            (it.cause, it.role) != (CauseKind::FullLogDir, Role::Isr) || is_behind
        });
        let is_hanging = facts.hanging.contains_key(index);
        let conditions = condition(facts, partition, &causes).into_iter();
        let conditions = conditions.chain(facts.is_restoring.then_some(Condition::Restoring));
        match conditions.chain(is_hanging.then_some(Condition::HangingTransaction)).min() {
            Some(condition) => {
                let report = partition_report(facts, *index, partition, &causes);
                groups.entry((condition, causes)).or_default().push(report);
            }
            None => {
                healthy_partitions += 1;
                let state = &partition.state;
                not_preferred_leaders +=
                    usize::from(!state.has_preferred_leader() && !state.is_reassigning());
            }
        }
    }

    let problems = groups.into_iter().map(|((condition, causes), partitions)| {
        let mut problem = Problem { condition, causes, remedies: Vec::new(), partitions };
        problem.remedies = remedies(facts, commands, &problem, shown);
        problem
    });
    let mut problems: Vec<_> = problems.collect();
    problems.sort_by_key(|it| (it.condition, std::cmp::Reverse(it.partitions.len())));

    Report {
        topic: commands.topic.clone(),
        partitions: facts.partitions.len(),
        healthy_partitions,
        min_insync_replicas: facts.min_insync_replicas,
        active_controller: facts.has_controller,
        problems,
        not_preferred_leaders,
        notes: facts.notes.clone(),
    }
}

fn condition(facts: &Facts, partition: &Partition, causes: &[Cause]) -> Option<Condition> {
    let state = &partition.state;
    let configured = facts.min_insync_replicas.unwrap_or(1);
    let min_isr = effective_min_insync_replicas(configured, state.replication_factor());
    let of_leader = causes.iter().find(|it| it.role == Role::Leader).map(|it| it.cause);
    let is_unreachable = |it: &&Cause| (it.role, it.cause) == (Role::Isr, CauseKind::Unreachable);
    let unreachable = causes.iter().filter(is_unreachable).count();
    // An active controller soon fences a dead broker. Until then, it may be unreachable only from here.
    let lost = if facts.has_controller { 0 } else { unreachable };
    Some(match of_leader {
        _ if state.leader.is_none() => Condition::Offline,
        Some(CauseKind::Damaged | CauseKind::NoCopy) => Condition::Unreadable,
        Some(CauseKind::FullLogDir) => Condition::LeaderDiskFull,
        Some(kind)
            if !matches!(kind, CauseKind::ControlledShutdown | CauseKind::TieringProblem) =>
        {
            Condition::LeaderUnavailable
        }
        _ if state.isr.len() < min_isr + lost => Condition::UnderMinIsr,
        _ if lost > 0 => Condition::IsrUnavailable,
        _ if unreachable > 0 => Condition::Lagging,
        _ if state.is_under_replicated() => Condition::UnderReplicated,
        _ if causes.iter().any(|it| it.role == Role::Isr) => Condition::Lagging,
        Some(CauseKind::TieringProblem) => Condition::TieringProblem,
        _ => return None,
    })
}

fn partition_report(
    facts: &Facts,
    index: PartitionIndex,
    partition: &Partition,
    causes: &[Cause],
) -> PartitionReport {
    let state = &partition.state;
    let ids = |ids: &[BrokerId]| ids.iter().map(|id| id.0).collect();
    let lags = causes.iter().filter(|it| it.role != Role::Leader).filter_map(|it| {
        Some(Lag { broker: it.broker, records: partition.lag(BrokerId(it.broker))? })
    });
    let is_offline = state.leader.is_none();
    PartitionReport {
        partition: index.0,
        leader: state.leader.map(|id| id.0),
        leader_epoch: state.leader_epoch.0,
        replicas: ids(&state.replicas),
        isr: ids(&state.isr),
        elr: ids(&state.elr),
        last_known_elr: ids(&state.last_known_elr),
        lags: lags.collect(),
        unclean_election: is_offline.then(|| UncleanElection::preview(facts, partition)),
    }
}
