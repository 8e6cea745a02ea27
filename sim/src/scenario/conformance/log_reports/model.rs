//! A reference model of one partition's first election after a disaster recovery.

use std::collections::{BTreeMap, BTreeSet};

use metadata::{LeaderRecoveryState, Partition, generation::LogPosition};
use protocol::BrokerId;

use super::LOST;

/// The state of the brokers at an election.
pub(super) struct Circumstances {
    /// The brokers that the operator has given up on.
    pub(super) lost: BTreeSet<BrokerId>,
    pub(super) fenced: Option<BrokerId>,
}

/// The result of an election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Elected {
    replicas: Vec<BrokerId>,
    leader: BrokerId,
    isr: Vec<BrokerId>,
    is_unclean: bool,
}

impl Elected {
    pub(super) fn of(partition: &Partition) -> Option<Self> {
        Some(Self {
            replicas: partition.replicas.clone(),
            leader: partition.leader?,
            isr: partition.isr.clone(),
            is_unclean: partition.leader_recovery_state == LeaderRecoveryState::Recovering,
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Model {
    /// The replicas in the recovered metadata.
    pub(super) replicas: Vec<BrokerId>,
    /// The reported logs; `None` for one that its broker cannot read.
    pub(super) logs: BTreeMap<BrokerId, Option<LogPosition>>,
    pub(super) elected: Option<Elected>,
}

impl Model {
    pub(super) fn elect(&mut self, circumstances: &Circumstances) {
        self.elected = self.elected.take().or_else(|| self.election(circumstances));
    }

    fn election(&self, Circumstances { lost, fenced }: &Circumstances) -> Option<Elected> {
        if self.logs.iter().any(|(id, log)| log.is_none() && !lost.contains(id)) {
            return None;
        }
        let mut best = self.most_complete();
        best.retain(|id| Some(*id) != *fenced);
        let first = *best.first()?;
        // A broker that is no replica takes the place of one whose log never had a record.
        let mut newcomers = best.iter().copied().filter(|id| !self.replicas.contains(id));
        let mut successor = |id: BrokerId| {
            let log = self.logs.get(&id).copied().flatten();
            let is_vacant = !best.contains(&id) && log.is_some_and(|it| it.log_end_offset.0 == 0);
            is_vacant.then(|| newcomers.next()).flatten().unwrap_or(id)
        };
        let mut replicas: Vec<_> = self.replicas.iter().map(|id| successor(*id)).collect();
        if !replicas.iter().any(|id| best.contains(id)) {
            replicas.push(first);
        }
        let is_unclean = replicas.iter().any(|id| *id == LOST || self.logs.get(id) == Some(&None));
        let mut isr: Vec<_> = replicas.iter().copied().filter(|id| best.contains(id)).collect();
        isr.truncate(if is_unclean { 1 } else { isr.len() });
        Some(Elected { leader: isr[0], replicas, isr, is_unclean })
    }

    /// The brokers with the latest and longest log among those that lack no committed record.
    fn most_complete(&self) -> Vec<BrokerId> {
        let logs = || self.logs.iter().filter_map(|(id, log)| Some((*id, (*log)?)));
        let rank = |log: LogPosition| (log.last_epoch, log.log_end_offset);
        let is_complete = |log| logs().all(|(_, other)| has_committed_records_of(log, other));
        let best = logs().map(|(_, log)| (is_complete(log), rank(log))).max();
        let is_best = |log| best.is_some_and(|(_, best)| rank(log) == best);
        logs().filter(|(_, log)| is_best(*log)).map(|(id, _)| id).collect()
    }
}

/// Records of a later epoch that were never committed may be in the place of committed ones.
fn has_committed_records_of(log: LogPosition, other: LogPosition) -> bool {
    if other.last_epoch.0 == -1 {
        return other.high_watermark <= log.log_end_offset;
    }
    log.last_epoch <= other.last_epoch
        || log.last_epoch_start < log.high_watermark
        || other.high_watermark <= log.last_epoch_start
}
