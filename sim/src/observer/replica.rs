//! The model of one replica.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use protocol::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, ProducerId};
use replica::Assignment;

use super::log::{BatchInfo, Log};

/// A replica's log and role.
#[derive(Clone, Debug, Default)]
pub(crate) struct Replica {
    /// The log, or its last state before the process died.
    pub(crate) log: Log,
    /// The deleted batches that directly precede the log, without gaps.
    pub(crate) deleted: Log,
    /// The end offset of each idempotent producer's last batch.
    pub(crate) last_by_producer: BTreeMap<ProducerId, Offset>,
    /// The offset up to which the replica has reported a sync.
    pub(crate) synced_end: Offset,
    /// The log end offset at open. Recovery may have synced up to it without reporting that.
    pub(crate) recovered_end: Offset,
    /// Whether a truncation of the whole log has begun, and is not reported as finished.
    pub(crate) is_discarding: bool,
    /// The role in which any truncation has begun that is not reported as finished.
    pub(crate) truncates_as: Option<Role>,
    /// The offset that such a truncation has announced.
    pub(crate) truncates_from: Option<Offset>,
    /// The earlier offsets that it has moved to the trash too, since a full disk could not split their segment.
    pub(crate) unsplit: Option<Range<Offset>>,
    pub(crate) high_watermark: Offset,
    /// The epoch in which the high watermark last rose, in this process or an earlier one.
    high_watermark_epoch: LeaderEpoch,
    /// Whether a running process has the replica open.
    pub(crate) is_open: bool,
    pub(crate) role: Role,
    /// Whether the machine has lost power since the replica was last opened.
    pub(crate) power_lost: bool,
}

/// A replica's role, according to its own metadata.
#[derive(Clone, Debug, Default)]
pub(crate) enum Role {
    /// No assignment has arrived yet.
    #[default]
    None,
    Follower {
        leader: BrokerId,
        leader_epoch: LeaderEpoch,
    },
    Leader(LeaderState),
}

/// A leader's state in one epoch.
#[derive(Clone, Debug)]
pub(crate) struct LeaderState {
    pub(crate) leader_epoch: LeaderEpoch,
    /// The log end offset when it became leader.
    pub(crate) epoch_start: Offset,
    /// The leader's view of the ISR.
    pub(crate) isr: BTreeSet<BrokerId>,
    /// The members that it has proposed since the last assignment.
    pub(crate) proposed: BTreeSet<BrokerId>,
    /// Each follower's last fetch offset in this epoch.
    pub(crate) fetched: BTreeMap<BrokerId, Offset>,
    /// The broker epoch of each follower's last fetch.
    pub(crate) fetch_broker_epochs: BTreeMap<BrokerId, BrokerEpoch>,
    /// The broker epoch of each proposed member at the time of the proposal.
    pub(crate) proposed_broker_epochs: BTreeMap<BrokerId, BrokerEpoch>,
}

impl LeaderState {
    /// Whether a broker is in the maximal ISR: committed or proposed (KIP-497).
    pub(crate) fn is_in_maximal_isr(&self, broker: BrokerId) -> bool {
        self.isr.contains(&broker) || self.proposed.contains(&broker)
    }

    /// Records a proposal, with the broker epoch of each member's last fetch.
    pub(crate) fn propose(&mut self, isr: &BTreeSet<BrokerId>) {
        self.proposed.extend(isr);
        let seen =
            isr.iter().filter_map(|broker| Some((*broker, *self.fetch_broker_epochs.get(broker)?)));
        self.proposed_broker_epochs.extend(seen);
    }
}

impl Replica {
    pub(crate) fn leading(&self) -> Option<&LeaderState> {
        match &self.role {
            Role::Leader(leading) => Some(leading),
            _ => None,
        }
    }

    pub(crate) fn leading_mut(&mut self) -> Option<&mut LeaderState> {
        match &mut self.role {
            Role::Leader(leading) => Some(leading),
            _ => None,
        }
    }

    /// Whether the replica was elected in a later epoch than that of its role.
    pub(crate) fn awaits_role(
        &self,
        local: BrokerId,
        elected: &BTreeMap<LeaderEpoch, Option<BrokerId>>,
    ) -> bool {
        let (Role::Follower { leader_epoch, .. } | Role::Leader(LeaderState { leader_epoch, .. })) =
            &self.role
        else {
            return false;
        };
        elected.iter().any(|(epoch, leader)| epoch > leader_epoch && *leader == Some(local))
    }

    /// The end of the records that have reached the device.
    pub(crate) fn durable_end(&self) -> Offset {
        self.synced_end.max(self.recovered_end)
    }

    pub(crate) fn opened(&mut self, log: Log, high_watermark: Offset) {
        // Data that survived a power loss is durable.
        let synced_end = if self.power_lost { log.end() } else { self.synced_end };
        *self = Self {
            synced_end: synced_end.min(log.end()),
            recovered_end: log.end(),
            is_discarding: false,
            truncates_as: None,
            truncates_from: None,
            unsplit: None,
            last_by_producer: producers_of(&log),
            log,
            deleted: std::mem::take(&mut self.deleted),
            high_watermark,
            high_watermark_epoch: self.high_watermark_epoch,
            is_open: true,
            role: Role::None,
            power_lost: false,
        };
        self.join_deleted_to_log();
    }

    pub(crate) fn closed(&mut self) {
        self.is_open = false;
        self.role = Role::None;
    }

    pub(crate) fn assign(&mut self, local: BrokerId, assignment: &Assignment) {
        let Assignment { leader, leader_epoch, isr, .. } = assignment;
        let isr = isr.iter().copied().collect();
        self.role = match std::mem::take(&mut self.role) {
            _ if *leader != local => {
                Role::Follower { leader: *leader, leader_epoch: *leader_epoch }
            }
            Role::Leader(leading) if leading.leader_epoch == *leader_epoch => {
                Role::Leader(LeaderState { isr, proposed: BTreeSet::new(), ..leading })
            }
            _ => Role::Leader(LeaderState {
                leader_epoch: *leader_epoch,
                epoch_start: self.log.end(),
                isr,
                proposed: BTreeSet::new(),
                fetched: BTreeMap::new(),
                fetch_broker_epochs: BTreeMap::new(),
                proposed_broker_epochs: BTreeMap::new(),
            }),
        };
    }

    /// The epoch that a reported high watermark derives from: `reported_in` if it rises, otherwise
    /// the epoch in which it last rose.
    pub(crate) fn epoch_of(&self, high_watermark: Offset, reported_in: LeaderEpoch) -> LeaderEpoch {
        if high_watermark > self.high_watermark { reported_in } else { self.high_watermark_epoch }
    }

    pub(crate) fn move_high_watermark(&mut self, high_watermark: Offset, reported_in: LeaderEpoch) {
        self.high_watermark_epoch = self.epoch_of(high_watermark, reported_in);
        self.high_watermark = high_watermark;
    }

    pub(crate) fn append(&mut self, batch: BatchInfo) {
        self.log.append(batch);
        if batch.has_sequence() {
            self.last_by_producer.insert(batch.producer, batch.end);
        }
    }

    pub(crate) fn begin_truncation(&mut self, from: Offset) {
        self.is_discarding = from <= self.log.start();
        self.truncates_as = Some(self.role.clone());
        self.truncates_from = Some(from);
        self.unsync(from);
    }

    /// Records that a truncation has moved a segment to the trash. The newest goes first, and only the one in
    /// which the truncation starts may take earlier records along.
    pub(crate) fn trash_segment(&mut self, base_offset: Offset) {
        if let Some(from) = self.truncates_from.take_if(|from| base_offset <= *from) {
            self.unsplit = Some(base_offset..from);
            self.unsync(base_offset);
        }
    }

    /// Whether the batch has gone to the trash only because its segment could not be split.
    pub(crate) fn is_unsplit(&self, batch: &BatchInfo) -> bool {
        self.unsplit.as_ref().is_some_and(|offsets| offsets.contains(&batch.end.plus(-1)))
    }

    /// Drops the durability guarantee from `from` on.
    fn unsync(&mut self, from: Offset) {
        self.synced_end = self.synced_end.min(from);
        self.recovered_end = self.recovered_end.min(from);
    }

    pub(crate) fn truncate(&mut self, end: Offset) {
        (self.is_discarding, self.truncates_as) = (false, None);
        (self.truncates_from, self.unsplit) = (None, None);
        self.log.truncate(end);
        self.join_deleted_to_log();
        self.last_by_producer = producers_of(&self.log);
        self.unsync(end);
        self.high_watermark = self.high_watermark.min(end);
    }

    pub(crate) fn move_start(&mut self, start: Offset) {
        for gone in self.log.batches().take_while(|batch| batch.end <= start) {
            self.deleted.append(*gone);
        }
        self.log.move_start(start);
        self.join_deleted_to_log();
        self.high_watermark = self.high_watermark.max(start);
    }

    /// Trims `deleted` so that it ends where the log starts. The log may have restarted at a lower
    /// or a higher offset.
    fn join_deleted_to_log(&mut self) {
        let first = self.log.batches().next();
        self.deleted.truncate(first.map_or_else(|| self.log.end(), |first| first.base));
    }
}

fn producers_of(log: &Log) -> BTreeMap<ProducerId, Offset> {
    let numbered = log.batches().filter(|batch| batch.has_sequence());
    numbered.map(|batch| (batch.producer, batch.end)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::log::header;

    /// A replica that has deleted its batches 0..2 of epoch 0 and 2..5 of epoch 1.
    fn emptied() -> Replica {
        let mut replica = Replica::default();
        replica.append(BatchInfo::from(&header(0, 2, 0)));
        replica.append(BatchInfo::from(&header(2, 5, 1)));
        replica.move_start(Offset(5));
        replica
    }

    fn deleted_epochs(replica: &Replica) -> Vec<i32> {
        replica.deleted.batches().map(|batch| batch.epoch.0).collect()
    }

    #[test]
    fn deleted_batches_are_remembered_after_a_restart() {
        let mut replica = emptied();
        replica.opened(Log::empty_at(Offset(5)), Offset(5));
        assert_eq!(deleted_epochs(&replica), [0, 1]);
    }

    #[test]
    fn deleted_batches_are_dropped_unless_they_precede_the_log() {
        let [mut truncated, mut ahead, mut wiped] = [emptied(), emptied(), emptied()];
        truncated.truncate(Offset(2));
        ahead.move_start(Offset(9));
        wiped.opened(Log::default(), Offset(0));
        assert_eq!([&truncated, &ahead, &wiped].map(deleted_epochs), [vec![0], vec![], vec![]]);
    }
}
