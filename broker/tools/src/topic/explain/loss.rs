//! The preview of an unclean election: its candidates, its winner, and the records that each lacks.
//!
//! The loss is counted against the reference log: the one with the latest epoch, and then the
//! highest end offset, among those that could be read. Two logs agree up to the end of the latest
//! epoch that both have (KIP-101). High watermarks and committed group offsets show how far records
//! were committed, even beyond the reference log. A replica that could not be read may have more,
//! so the loss is exact only if every log was read.

use metadata::{generation::LogPosition, log_comparison::ReplicaLog};
use protocol::{BrokerId, LeaderEpoch, Offset, api::describe_replicas::EpochStart};
use serde::Serialize;

use super::facts::{BrokerState, EpochOffset, Facts, Log, LogSource, Partition};

/// How many groups a preview names.
const GROUPS_NAMED_MAX: usize = 10;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(in crate::topic) struct UncleanElection {
    /// The replica that the controller would elect; none if no replica can lead.
    pub(in crate::topic) winner: Option<i32>,
    /// Whether the winner is the last known leader.
    pub(super) winner_led_last: bool,
    /// Whether the controller chooses the winner by the candidates' logs.
    #[serde(skip)]
    compares_logs: bool,
    /// The highest offset up to which records are known to have been committed.
    pub(super) committed: Option<Committed>,
    pub(super) replicas: Vec<ReplicaPreview>,
    /// Groups whose committed offset is beyond the winner's log.
    pub(super) groups_ahead: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Committed {
    pub(super) offset: i64,
    /// The source of the offset, for people.
    pub(super) evidence: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct ReplicaPreview {
    pub(super) broker: i32,
    /// Whether the controller could elect it now.
    pub(super) candidate: bool,
    /// None, like the following fields, if its log could not be read.
    pub(super) read_from: Option<LogSource>,
    pub(super) log_end_offset: Option<i64>,
    pub(super) last_epoch: Option<i32>,
    pub(super) max_timestamp: Option<i64>,
    pub(super) loss: Option<Loss>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(in crate::topic) struct Loss {
    /// The number of offsets that the replica lacks, committed or not.
    pub(super) records: i64,
    /// Otherwise `records` is a lower bound.
    pub(super) exact: bool,
    /// How many of them are known to have been committed. Always a lower bound, because high
    /// watermarks reach followers and checkpoints late.
    pub(super) committed_records: i64,
}

impl UncleanElection {
    pub(in crate::topic) fn preview(facts: &Facts, partition: &Partition) -> Self {
        let may_lead = |id: BrokerId| {
            let is_online = partition.replicas.get(&id).is_some_and(|replica| !replica.is_offline);
            is_online && facts.brokers.get(&id).is_some_and(|it| it.state == BrokerState::Active)
        };
        let mut state = partition.state.clone();
        if !(facts.is_ottla || state.isr.is_empty() && state.elr.is_empty()) {
            // Kafka prefers the last known leader only once the ISR and ELR are empty.
            state.last_known_elr.clear();
        }
        let is_eligible = |id: &BrokerId| state.isr.contains(id) || state.elr.contains(id);
        let winner = state.unclean_election_winner(&may_lead);
        let by_logs = facts.is_ottla && !winner.as_ref().is_some_and(is_eligible);
        let winner = by_logs.then(|| most_complete(partition, &may_lead)).flatten().or(winner);
        let comparison = Comparison::of(partition);
        let replicas = state.replicas.iter().map(|id| {
            let log = partition.log(*id);
            ReplicaPreview {
                broker: id.0,
                candidate: may_lead(*id),
                read_from: log.map(|log| log.source),
                log_end_offset: log.map(|log| log.end),
                last_epoch: log.and_then(Log::last_epoch),
                max_timestamp: partition.replicas.get(id).and_then(|it| it.max_timestamp),
                loss: log.zip(comparison.as_ref()).map(|(log, comparison)| comparison.loss(log)),
            }
        });
        let replicas = replicas.collect();
        let end = winner.and_then(|id| partition.log(id)).map_or(i64::MAX, |log| log.end);
        let ahead = partition.group_offsets.iter().filter(|committed| committed.offset > end);
        Self {
            winner: winner.map(|id| id.0),
            // A longer list is an order of preference, after the last leader lost its log.
            winner_led_last: winner.is_some_and(|id| partition.state.last_known_elr == [id]),
            compares_logs: by_logs,
            committed: comparison.and_then(|comparison| comparison.committed),
            replicas,
            groups_ahead: ahead.take(GROUPS_NAMED_MAX).map(|it| it.group.clone()).collect(),
        }
    }

    /// The loss if this broker is elected, if its log was read.
    pub(in crate::topic) fn loss_of(&self, broker: i32) -> Option<Loss> {
        self.replicas.iter().find(|replica| replica.broker == broker)?.loss
    }

    /// The candidate with the smallest loss, if that is not the winner.
    pub(super) fn better_candidate(&self) -> Option<i32> {
        let to_beat = self.loss_of(self.winner?)?.records;
        let candidates = self.replicas.iter().filter(|replica| replica.candidate);
        let (records, best) =
            candidates.filter_map(|it| Some((it.loss?.records, it.broker))).min()?;
        (records < to_beat && !self.compares_logs).then_some(best)
    }
}

/// The controller's choice among the candidates whose logs were read.
fn most_complete(partition: &Partition, may_lead: &dyn Fn(BrokerId) -> bool) -> Option<BrokerId> {
    let start = |it: &EpochOffset| EpochStart {
        epoch: LeaderEpoch(it.epoch),
        start_offset: Offset(it.offset),
    };
    let candidates = partition.state.replicas.iter().filter(|id| may_lead(**id));
    let logs = candidates.filter_map(|id| {
        let log = partition.log(*id)?;
        Some((*id, log, Vec::from_iter(log.epochs.as_ref()?.iter().map(start))))
    });
    let logs: Vec<_> = logs.collect();
    let reports = logs.iter().map(|(broker, log, epochs)| {
        let position = LogPosition {
            last_epoch: epochs.last().map_or(LeaderEpoch(-1), |it| it.epoch),
            last_epoch_start: epochs.last().map_or(Offset(log.end), |it| it.start_offset),
            log_end_offset: Offset(log.end),
            high_watermark: Offset(log.high_watermark.unwrap_or(0)),
            ..LogPosition::default()
        };
        ReplicaLog { broker: *broker, position, epochs, unconfirmed_from: None }
    });
    partition.state.most_complete(&Vec::from_iter(reports))
}

impl Loss {
    /// The sum of the winners' losses. An unknown loss makes it a lower bound.
    pub(in crate::topic) fn total<'a>(all: impl IntoIterator<Item = &'a UncleanElection>) -> Self {
        let mut total = Self { records: 0, exact: true, committed_records: 0 };
        for loss in all.into_iter().filter_map(|it| Some(it.loss_of(it.winner?))) {
            let loss = loss.unwrap_or(Self { records: 0, exact: false, committed_records: 0 });
            total.records = total.records.saturating_add(loss.records);
            total.committed_records =
                total.committed_records.saturating_add(loss.committed_records);
            total.exact &= loss.exact;
        }
        total
    }
}

impl std::fmt::Display for Loss {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { records, exact, committed_records: committed } = *self;
        let noun = if records == 1 { "record" } else { "records" };
        match (records, exact) {
            (0, true) => return f.write_str("no records"),
            (0, false) => return f.write_str("an unknown number of records"),
            (_, true) => write!(f, "{records} {noun}")?,
            (_, false) => write!(f, "at least {records} {noun}")?,
        }
        match committed {
            0 => f.write_str(" (none known to be committed)"),
            _ if committed == records && exact => f.write_str(" (all committed)"),
            _ => write!(f, " (at least {committed} committed)"),
        }
    }
}

/// The logs of one partition, reduced to the values that a loss is counted against.
struct Comparison<'a> {
    reference: &'a Log,
    /// Whether every replica's log was read, with its epochs.
    is_complete: bool,
    committed: Option<Committed>,
}

impl<'a> Comparison<'a> {
    /// None if no log was read.
    fn of(partition: &'a Partition) -> Option<Self> {
        let logs: Vec<_> =
            partition.replicas.iter().filter_map(|(id, it)| Some((id, it.log.as_ref()?))).collect();
        let has_epochs = logs.iter().all(|(_, log)| log.epochs.is_some());
        let rank = |log: &&Log| (log.last_epoch().filter(|_| has_epochs), log.end);
        let reference = logs.iter().map(|(_, log)| *log).max_by_key(rank)?;
        let has_all = logs.len() == partition.replicas.len();

        // An offset that was committed in an epoch no longer counts where a later epoch has
        // replaced it, or where no replica has it: an earlier failure lost those records.
        let surviving = |mark: EpochOffset| {
            let end = match &reference.epochs {
                Some(epochs) => epochs.iter().find(|it| it.epoch > mark.epoch).map(|it| it.offset),
                // Going offline bumped the epoch once, so no leader followed the one before.
                None if mark.epoch >= partition.state.leader_epoch.0.saturating_sub(1) => None,
                None => return None,
            };
            let end = end.or_else(|| has_all.then_some(reference.end));
            Some(mark.offset.min(end.unwrap_or(i64::MAX)))
        };
        let mut committed: Option<Committed> = None;
        let mut raise = |offset: Option<i64>, evidence: &dyn Fn() -> String| {
            if let Some(offset) =
                offset.filter(|it| *it > committed.as_ref().map_or(0, |c| c.offset))
            {
                committed = Some(Committed { offset, evidence: evidence() });
            }
        };
        for (id, log) in &logs {
            let own = log.high_watermark.map(|offset| offset.min(common_end(log, reference).0));
            raise(own, &|| format!("broker {id}'s high watermark"));
            let leaders = log.leader_high_watermark.and_then(surviving);
            raise(leaders, &|| format!("the leader's high watermark, as broker {id} last saw it"));
        }
        for group in &partition.group_offsets {
            // Without an epoch, the offset need not come from a consumed record.
            let mark = group.epoch.map(|epoch| EpochOffset { epoch, offset: group.offset });
            raise(mark.and_then(surviving), &|| format!("the offset of group {}", group.group));
        }
        Some(Self { reference, is_complete: has_all && has_epochs, committed })
    }

    fn loss(&self, log: &Log) -> Loss {
        let (common, is_certain) = common_end(log, self.reference);
        // Retention has already deleted the records below the reference's start.
        let kept = common.max(self.reference.start);
        let committed = self.committed.as_ref().map_or(0, |committed| committed.offset);
        let beyond = |end: i64| end.saturating_sub(kept).max(0);
        Loss {
            records: beyond(self.reference.end.max(committed)),
            exact: self.is_complete && is_certain,
            committed_records: beyond(committed),
        }
    }
}

/// The offset up to which two logs have the same records, and whether that is certain. Otherwise
/// it is an upper bound.
fn common_end(a: &Log, b: &Log) -> (i64, bool) {
    let shorter = a.end.min(b.end);
    let (Some(of_a), Some(of_b)) = (&a.epochs, &b.epochs) else { return (shorter, false) };
    let end_of = |epochs: &[EpochOffset], end: i64, epoch: i32| {
        let at = epochs.iter().position(|it| it.epoch == epoch)?;
        Some(epochs.get(at + 1).map_or(end, |next| next.offset))
    };
    let shared = of_a.iter().rev().find_map(|EpochOffset { epoch, .. }| {
        Some(end_of(of_a, a.end, *epoch)?.min(end_of(of_b, b.end, *epoch)?))
    });
    if let Some(end) = shared {
        return (end, true);
    }
    // The logs differ wherever both histories are known. A history may be cut short.
    let first = |epochs: &[EpochOffset], end: i64| epochs.first().map_or(end, |it| it.offset);
    let (first_a, first_b) = (first(of_a, a.end), first(of_b, b.end));
    (first_a.max(first_b).min(shorter), first_a <= a.start && first_b <= b.start)
}
