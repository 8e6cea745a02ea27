//! Why one replica is not leading, in sync or keeping up.

use std::collections::BTreeSet;

use metadata::record::{DamageKind, FenceReason};
use protocol::BrokerId;
use serde::Serialize;

use super::facts::{Broker, BrokerState, Facts, Partition};
use crate::time::rfc3339;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum CauseKind {
    NotRegistered,
    /// Fenced, and it does not respond.
    Down,
    /// Fenced until it has caught up with the metadata.
    Starting,
    /// Fenced, although it responds to this command.
    CutOff,
    ControlledShutdown,
    /// Not fenced, but it does not respond to this command.
    Unreachable,
    /// The broker has not applied the metadata that assigns it the replica.
    NotLoaded,
    FailedLogDir,
    FullLogDir,
    /// Writes to the log keep failing, although its directory is online and has space.
    Unwritable,
    /// The replica has lost records, which another replica may have.
    Damaged,
    /// The replica has lost records that no other replica has.
    NoCopy,
    /// The last leader of an offline partition is up, but has left the ELR.
    UncleanShutdown,
    /// A replica of an offline partition is up, but is in neither the ISR nor the ELR.
    NotEligible,
    /// A replica of an offline partition is up and may be elected cleanly.
    AwaitingElection,
    CatchingUp,
    NotAdvancing,
    /// At the leader's log end, but not in the ISR yet.
    Rejoining,
    /// Outside the ISR, at an unknown offset.
    OutOfSync,
    /// Elected uncleanly or by a restore, it leads only once it has compared its log with the bucket.
    AwaitingBucket,
    /// The leader reports a problem with its remote log.
    TieringProblem,
}

/// A replica's standing with the controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Role {
    Leader,
    Isr,
    Elr,
    OutOfSync,
}

/// Partitions with equal causes are reported together.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Cause {
    pub(super) broker: i32,
    pub(super) cause: CauseKind,
    pub(super) role: Role,
    pub(super) last_known_leader: bool,
    /// Worded to follow "broker N".
    pub(super) description: String,
}

/// The brokers that have advanced, between two readings, in a partition in which they are behind.
/// A fetch has a size limit, so one partition may stand still while its broker catches up on others.
pub(super) fn advancing_brokers(facts: &Facts) -> BTreeSet<BrokerId> {
    let mut advancing = BTreeSet::new();
    for partition in facts.partitions.values() {
        for (id, replica) in &partition.replicas {
            if let (Some(earlier), Some(log)) = (replica.earlier_end, &replica.log)
                && Some(earlier) < partition.expected_end()
                && log.end > earlier
            {
                advancing.insert(*id);
            }
        }
    }
    advancing
}

/// None for a healthy replica.
pub(super) fn cause(
    facts: &Facts,
    partition: &Partition,
    id: BrokerId,
    is_advancing: bool,
) -> Option<Cause> {
    let state = &partition.state;
    let role = match id {
        _ if state.leader == Some(id) => Role::Leader,
        _ if state.isr.contains(&id) => Role::Isr,
        _ if state.elr.contains(&id) => Role::Elr,
        _ => Role::OutOfSync,
    };
    let last_known_leader = state.leader.is_none() && state.last_known_elr.first() == Some(&id);
    let (cause, description) = match facts.brokers.get(&id) {
        None => (CauseKind::NotRegistered, "is not registered".to_owned()),
        Some(broker) => of_broker(broker)
            .or_else(|| of_disk(broker, partition, id))
            .or_else(|| of_damage(partition, id))
            .or_else(|| of_remote_log(partition, id).filter(|_| role == Role::Leader))
            .or_else(|| {
                let (cause, description) = match state.leader {
                    None => without_leader(role, last_known_leader),
                    Some(_) => of_follower(partition, id, role, is_advancing)?,
                };
                Some((cause, description.to_owned()))
            })?,
    };
    Some(Cause { broker: id.0, cause, role, last_known_leader, description })
}

fn of_broker(broker: &Broker) -> Option<(CauseKind, String)> {
    let since = broker.fenced_at.map(|at| format!(" at {}", rfc3339(at))).unwrap_or_default();
    let fenced = |reason: FenceReason| match reason {
        FenceReason::Unknown => format!("was fenced{since}"),
        FenceReason::Starting => "stopped responding while it was starting".to_owned(),
        reason => format!("was fenced{since}: {reason}"),
    };
    Some(match (broker.state, &broker.unreachable) {
        (BrokerState::Fenced(FenceReason::Starting), None) => {
            (CauseKind::Starting, "is starting, and is fenced until it has caught up".to_owned())
        }
        (BrokerState::Fenced(reason), None) => {
            let text = "it responds now, so it is restarting or cannot reach the controllers";
            (CauseKind::CutOff, format!("{}; {text}", fenced(reason)))
        }
        (BrokerState::Fenced(FenceReason::Unknown), Some(error)) => {
            (CauseKind::Down, format!("{}, and is down: {error}", fenced(FenceReason::Unknown)))
        }
        (BrokerState::Fenced(reason), Some(_)) => (CauseKind::Down, fenced(reason)),
        (BrokerState::ControlledShutdown, _) => {
            (CauseKind::ControlledShutdown, "is in controlled shutdown".to_owned())
        }
        (BrokerState::Active, Some(error)) => {
            (CauseKind::Unreachable, format!("is not fenced, but unreachable from here: {error}"))
        }
        (BrokerState::Active, None) => return None,
    })
}

fn of_disk(broker: &Broker, partition: &Partition, id: BrokerId) -> Option<(CauseKind, String)> {
    let replica = partition.replicas.get(&id)?;
    let description = match (replica.has_storage_error, broker.failed_dirs.as_slice()) {
        (true, []) => "could not open or write the replica's log".to_owned(),
        (has_error, dirs @ [_, ..]) if has_error || replica.is_offline => {
            format!("has a failed log directory: {}", dirs.join(", "))
        }
        _ if replica.is_missing => {
            let description = "has not opened the replica yet: it is behind with the metadata";
            return Some((CauseKind::NotLoaded, description.to_owned()));
        }
        _ => {
            let dir = replica.full_dir.as_ref()?;
            return Some((CauseKind::FullLogDir, format!("has a full log directory: {dir}")));
        }
    };
    Some((CauseKind::FailedLogDir, description))
}

fn of_damage(partition: &Partition, id: BrokerId) -> Option<(CauseKind, String)> {
    if partition.state.has_damage(id, DamageKind::Unwritable) {
        return Some((CauseKind::Unwritable, "cannot write its replica".to_owned()));
    }
    let damage: Vec<_> = partition
        .state
        .damage
        .iter()
        .filter(|it| it.broker == id && it.kind != DamageKind::MissingOnLeader)
        .collect();
    let has_no_copy = damage.iter().any(|it| it.kind == DamageKind::NoCopy);
    let ranges: Vec<_> = damage.iter().map(ToString::to_string).collect();
    let kind = if has_no_copy { CauseKind::NoCopy } else { CauseKind::Damaged };
    (!ranges.is_empty()).then(|| (kind, format!("has a damaged replica: {}", ranges.join("; "))))
}

fn of_remote_log(partition: &Partition, id: BrokerId) -> Option<(CauseKind, String)> {
    let remote = partition.replicas.get(&id)?.remote_log.as_ref()?;
    let problem = remote.problem.as_ref();
    if remote.is_waiting {
        let cause = problem.map(|problem| format!(": {problem}")).unwrap_or_default();
        let description = format!("is elected, and waits for the bucket before it leads{cause}");
        return Some((CauseKind::AwaitingBucket, description));
    }
    Some((CauseKind::TieringProblem, format!("has a tiering problem: {}", problem?)))
}

fn without_leader(role: Role, last_known_leader: bool) -> (CauseKind, &'static str) {
    match (role, last_known_leader) {
        (Role::OutOfSync, true) => (
            CauseKind::UncleanShutdown,
            "is up, but left the ELR after an unclean shutdown, a disk failure or an undelete: it \
             may have lost records",
        ),
        (Role::OutOfSync, false) => (
            CauseKind::NotEligible,
            "is up, but in neither the ISR nor the ELR: it fell behind or shut down uncleanly, so \
             it may lack committed records",
        ),
        _ => (CauseKind::AwaitingElection, "is up and eligible, but has not been elected yet"),
    }
}

fn of_follower(
    partition: &Partition,
    id: BrokerId,
    role: Role,
    is_advancing: bool,
) -> Option<(CauseKind, &'static str)> {
    let replica = partition.replicas.get(&id)?;
    let ends = replica.log.as_ref().zip(partition.expected_end());
    let is_behind = ends.map(|(log, expected)| log.end < expected);
    // Under load, every follower is behind at any single reading.
    let was_read_twice = replica.earlier_end.is_some();
    Some(match (role, is_behind) {
        (Role::Leader, _) | (Role::Isr, None | Some(false)) => return None,
        (Role::Isr, Some(true)) if !was_read_twice => return None,
        (_, Some(true)) if is_advancing => (CauseKind::CatchingUp, "is behind, and catching up"),
        (_, Some(true)) if was_read_twice => {
            (CauseKind::NotAdvancing, "is behind, and did not advance between two readings")
        }
        (_, Some(false)) => (CauseKind::Rejoining, "has caught up, but is not in the ISR yet"),
        _ => (CauseKind::OutOfSync, "is up, but not in the ISR"),
    })
}
