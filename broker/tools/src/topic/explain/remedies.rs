//! The steps that repair a problem, the safest first.

use std::collections::BTreeSet;

use protocol::{BrokerId, PartitionIndex};
use serde::Serialize;

use super::{
    cause::{Cause, CauseKind, Role},
    commands::Commands,
    facts::Facts,
    loss::{Loss, UncleanElection},
    report::{Condition, Problem},
};
use crate::{output::ids_cell, topic::partition_list::PartitionList};

#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Remedy {
    pub(super) risk: Risk,
    pub(super) description: String,
    /// A command that runs as it is printed. None for a step on a broker's host.
    pub(super) command: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Risk {
    Safe,
    LowersDurability,
    LosesRecords,
}

fn safe(description: String) -> Remedy {
    Remedy { risk: Risk::Safe, description, command: None }
}

/// The unclean election covers the first `shown` partitions.
pub(super) fn remedies(
    facts: &Facts,
    commands: &Commands,
    problem: &Problem,
    shown: usize,
) -> Vec<Remedy> {
    let mut remedies = Vec::new();
    if !facts.has_controller {
        remedies.push(safe(
            "Start or reconnect a majority of the controllers. Until one is active, no leader is \
             elected and no ISR changes."
                .to_owned(),
        ));
    }

    // Only these can end an outage without an unclean election.
    let compares_logs =
        facts.is_ottla && problem.causes.iter().all(|it| it.role == Role::OutOfSync);
    let can_lead =
        |cause: &&Cause| compares_logs || cause.role != Role::OutOfSync || cause.last_known_leader;
    let mut causes: Vec<&Cause> = problem.causes.iter().collect();
    if problem.condition == Condition::Offline && causes.iter().any(can_lead) {
        causes.retain(can_lead);
        causes.sort_by_key(|cause| !cause.last_known_leader);
    }
    remedies.extend(causes.iter().filter_map(|cause| for_cause(facts, commands, cause)));

    if problem.condition == Condition::Offline {
        remedies.extend(match compares_logs {
            true => Some(log_comparison(&problem.causes)),
            false => clean_election(facts, &problem.causes),
        });
    }

    if !facts.has_controller && facts.is_ottla {
        remedies.push(Remedy {
            risk: Risk::LosesRecords,
            description:
                "If a majority of the controllers is lost for good, stop the others, and run \
                          `ottla recover` on one of them. The latest metadata changes may be lost."
                    .to_owned(),
            command: None,
        });
    }

    // Only the abort of a transaction needs no controller.
    match problem.condition {
        Condition::HangingTransaction => {
            remedies.extend(abort_transactions(facts, commands, problem, shown));
        }
        _ if !facts.has_controller => {}
        Condition::Offline => {
            remedies.extend(new_replica(problem));
            remedies.extend(unclean_election(commands, problem, shown));
        }
        Condition::Unreadable => remedies.extend(discard_damage(commands, problem)),
        Condition::UnderMinIsr => remedies.extend(lower_min_isr(facts, commands, problem)),
        _ => {}
    }

    if facts.is_restoring {
        remedies.push(safe(
            "Let the restore of this topic finish. If it has stopped, run `ottla backup restore` \
             again for the same backup, and it resumes. To give it up, delete the topic."
                .to_owned(),
        ));
    }
    remedies
}

fn for_cause(facts: &Facts, commands: &Commands, cause: &Cause) -> Option<Remedy> {
    let id = cause.broker;
    let address = facts.brokers.get(&BrokerId(id)).and_then(|broker| broker.address.as_ref());
    let broker = address.map_or_else(|| format!("broker {id}"), |at| format!("broker {id} ({at})"));
    let how =
        if facts.is_ottla { ": `systemctl start ottla` or `ottla start -c FILE`" } else { "" };
    let (description, command) = match cause.cause {
        CauseKind::NotRegistered => {
            (format!("Start a broker with node.id={id}, on its old disk if that exists."), None)
        }
        CauseKind::Down => (format!("Start {broker} with its data, on its host{how}."), None),
        CauseKind::ControlledShutdown => {
            (format!("Let {broker} finish its shutdown, and start it again."), None)
        }
        CauseKind::CutOff => (
            format!("Check the log of {broker}, and its connection to the controllers."),
            Some(commands.cluster_status()),
        ),
        CauseKind::Unreachable => (
            format!(
                "Start {broker} if it has stopped. If it runs, check the network and its \
                 advertised listener."
            ),
            None,
        ),
        CauseKind::FailedLogDir => (
            format!(
                "Repair the disk of {broker}, whose log names the error, and restart it. A \
                 replaced disk starts empty. If the directory is missing from log.dirs, add it again."
            ),
            None,
        ),
        CauseKind::FullLogDir => (
            format!(
                "Free space on {broker}: grow the volume, lower a topic's retention or delete a \
                 topic. It resumes without a restart."
            ),
            None,
        ),
        CauseKind::NotAdvancing | CauseKind::OutOfSync => (
            format!(
                "Check the log of {broker} for fetch errors, its disk, and its link to the leader."
            ),
            Some(commands.cluster_status()),
        ),
        CauseKind::Starting
        | CauseKind::NotLoaded
        | CauseKind::CatchingUp
        | CauseKind::Rejoining
        | CauseKind::AwaitingElection => {
            (format!("Wait for {broker}, and look again."), Some(commands.explain()))
        }
        CauseKind::Unwritable => (
            format!(
                "Fix the storage error in the log of {broker}. If the replica's directory is gone, restart the broker."
            ),
            None,
        ),
        CauseKind::Damaged => (
            format!(
                "Wait for {broker}: it copies the records from another replica. Check its disk, and its free space."
            ),
            Some(commands.explain()),
        ),
        CauseKind::AwaitingBucket | CauseKind::TieringProblem => (
            format!(
                "Run `ottla doctor` on {broker}, which tests the bucket, and check its \
                 ottla.remote.storage.url. It retries without a restart. The manual's page on \
                 tiered storage has the remedy for each cause."
            ),
            Some(commands.cluster_status()),
        ),
        CauseKind::UncleanShutdown | CauseKind::NotEligible | CauseKind::NoCopy => return None,
    };
    Some(Remedy {
        risk: Risk::Safe,
        description,
        command: command.filter(|_| facts.has_controller),
    })
}

/// States which brokers the controller waits for (KIP-966).
fn clean_election(facts: &Facts, causes: &[Cause]) -> Option<Remedy> {
    let last = causes.iter().find(|cause| cause.last_known_leader)?.broker;
    let has_elr = causes.iter().any(|cause| cause.role == Role::Elr);
    Some(safe(match has_elr {
        true if facts.is_ottla => "The controller then elects the first ELR member that returns, which has all committed \
             records. A member that had crashed leaves the ELR instead; once all have, it compares the \
             logs of all replicas."
            .to_owned(),
        true => format!(
            "The controller then elects the first ELR member that returns, which has all committed \
             records. A member that had crashed leaves the ELR instead; once all have, it elects \
             the last known leader, broker {last}."
        ),
        false => format!(
            "The controller then elects the last known leader, broker {last}. It has all records, \
             unless its host lost unsynced writes or its disk."
        ),
    }))
}

/// States which brokers an election that compares logs waits for.
fn log_comparison(causes: &[Cause]) -> Remedy {
    use CauseKind::{AwaitingElection, Damaged, NoCopy, NotEligible, UncleanShutdown};
    let is_awaited = |cause: &&Cause| {
        !matches!(cause.cause, UncleanShutdown | NotEligible | AwaitingElection | Damaged | NoCopy)
    };
    let awaited: Vec<_> = causes.iter().filter(is_awaited).map(|it| it.broker).collect();
    let mut text =
        "No replica is known to be complete, so the controller compares their logs and elects the \
         most complete one."
            .to_owned();
    if awaited.is_empty() {
        return safe(text);
    }

    let noun = if awaited.len() == 1 { "broker" } else { "brokers" };
    text += &format!(
        " It waits for {noun} {}, which may have more records. The wait has no time limit: only an \
         unclean election ends it.",
        ids_cell(&awaited)
    );
    safe(text)
}

/// The way out for a partition whose brokers are all unregistered: an election needs a candidate.
fn new_replica(problem: &Problem) -> Option<Remedy> {
    let are_all_gone = problem.causes.iter().all(|it| it.cause == CauseKind::NotRegistered);
    are_all_gone.then(|| Remedy {
        risk: Risk::LosesRecords,
        description: "Only if those brokers cannot return: give each partition a replica on a \
                      running broker with `ottla topic reassign`, and hold an unclean election. The \
                      partition starts again without its records."
            .to_owned(),
        command: None,
    })
}

/// One remedy for each hanging transaction of the first `shown` partitions.
fn abort_transactions(
    facts: &Facts,
    commands: &Commands,
    problem: &Problem,
    shown: usize,
) -> Vec<Remedy> {
    let mut remedies = Vec::new();
    for partition in problem.partitions.iter().take(shown).map(|report| report.partition) {
        for &start_offset in facts.hanging.get(&PartitionIndex(partition)).into_iter().flatten() {
            remedies.push(Remedy {
                risk: Risk::LosesRecords,
                description: format!(
                    "Abort the transaction that starts at offset {start_offset} of partition \
                     {partition}. Consumers with read_committed then skip its records."
                ),
                command: Some(commands.abort_transaction(partition, start_offset)),
            });
        }
    }
    remedies
}

fn discard_damage(commands: &Commands, problem: &Problem) -> Option<Remedy> {
    let partitions = PartitionList::of(problem.partitions.iter().map(|it| it.partition));
    let condition = match problem.causes.iter().find(|it| it.role == Role::Leader)?.cause {
        CauseKind::NoCopy => "Unless a backup has the segment",
        _ => "Only if no replica with a copy can return",
    };
    Some(Remedy {
        risk: Risk::LosesRecords,
        description: format!(
            "{condition}: give up the damaged records, so that consumers skip them."
        ),
        command: Some(commands.discard_damage(&partitions)),
    })
}

fn unclean_election(commands: &Commands, problem: &Problem, shown: usize) -> Vec<Remedy> {
    let electable = problem.partitions.iter().filter_map(|partition| {
        let election = partition.unclean_election.as_ref().filter(|it| it.winner.is_some())?;
        Some((partition.partition, election))
    });
    let electable: Vec<_> = electable.collect();
    let covered = &electable[..shown.min(electable.len())];
    if covered.is_empty() {
        return Vec::new();
    }
    let mut remedies = Vec::new();
    if covered.len() < electable.len() {
        remedies.push(Remedy {
            command: Some(commands.elect_unclean(None, false)),
            ..safe("Preview an unclean election of all offline partitions.".to_owned())
        });
    }
    let loss = Loss::total(covered.iter().map(|(_, election)| *election));
    let partitions = PartitionList::of(covered.iter().map(|(index, _)| *index));
    let mut description = format!(
        "Only if those brokers cannot return: hold an unclean election, which loses {loss}."
    );
    if let Some(advice) = better_candidates(covered.iter().map(|(_, election)| *election)) {
        description = format!("{description} {advice}");
    }
    let command = Some(commands.elect_unclean(Some(&partitions), true));
    remedies.push(Remedy { risk: Risk::LosesRecords, description, command });
    remedies
}

/// Advice for elections whose winner is not the candidate with the most records. ElectLeaders
/// cannot name a candidate.
pub(in crate::topic) fn better_candidates<'a>(
    elections: impl Iterator<Item = &'a UncleanElection>,
) -> Option<String> {
    let pairs: BTreeSet<_> =
        elections.filter_map(|it| Some((it.winner?, it.better_candidate()?))).collect();
    let (winner, better) = pairs.first()?;
    Some(format!(
        "The controller does not compare logs: it would elect broker {winner} where broker \
         {better} loses less. To avoid that, stop broker {winner} until those partitions have a \
         leader, and preview again."
    ))
}

fn lower_min_isr(facts: &Facts, commands: &Commands, problem: &Problem) -> Option<Remedy> {
    let smallest = problem.partitions.iter().map(|partition| partition.isr.len()).min()?.max(1);
    let description = format!(
        "Only if writes cannot wait: lower min.insync.replicas for the whole topic, and set it \
         back to {} afterwards. Until then, an acknowledged record may have only {smallest} {}.",
        facts.min_insync_replicas?,
        if smallest == 1 { "copy" } else { "copies" },
    );
    let command = Some(commands.set_min_isr(smallest));
    Some(Remedy { risk: Risk::LowersDurability, description, command })
}
