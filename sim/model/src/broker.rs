//! A broker: the production `Replica` and leader epoch cache, and a log in memory. The replica decides as it does
//! in `replica_manager`; this module only stores the records and passes the messages.

use std::{sync::Arc, time::Duration};

use metadata::generation::{LogPosition, ReportedLog};
use protocol::{
    BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, Offset, PartitionIndex, Timestamp,
    api::describe_replicas::EpochStart,
    records::{BatchBuilder, BatchHeader, BatchOptions},
};
use replica::{
    Acks, AppendOrigin, CommittedIsr, DropReason, Dropped, Fetch, FetchIsolation, FetchPosition,
    FetchSender, Follower, IsrProposal, IsrRejection, LogOffsets, LogView, Operation, ProduceWait,
    ProducerStates, Refusal, Replica, ReplicaConfig, RoleChange, ServedBy, Transition, Truncation,
    TruncationPlan,
};
use storage::LeaderEpochCache;

use crate::{
    message::{Body, MIN_INSYNC_REPLICAS, Message, Metadata, Record, TOPIC_ID},
    process::{Process, Shared},
};

/// Time stands still, except in an ISR check that finds followers lagging.
const NOW: Duration = Duration::ZERO;
const LAG_TIME_MAX: Duration = Duration::from_secs(30);

#[derive(PartialEq, Eq, Hash)]
pub(crate) enum Event {
    Produce { value: u8 },
    Apply(Shared<Metadata>),
    CheckIsr { after_lag_time: bool },
    SendFetch,
    SendAlterPartition,
    SendLogReport,
    Receive(Shared<Message>),
    Sync,
    FinishTruncation,
    SendDamageReport,
    Stop(Stop),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Stop {
    Clean,
    Crash {
        lost_records: u8,
        keeps_high_watermark: bool,
    },
    /// A clean stop, after which the log lacks its last record, and its opening shows that.
    LostTail,
    /// The same, but nothing shows it.
    UnnoticedLoss,
}

#[derive(Clone, Debug)]
pub(crate) struct Broker {
    pub(crate) id: BrokerId,
    /// While the broker is down, the epoch in its clean-shutdown marker, or -1.
    pub(crate) epoch: BrokerEpoch,
    pub(crate) is_running: bool,
    pub(crate) replica: Replica,
    pub(crate) log: Vec<Record>,
    /// The last record that was acknowledged with `acks=all`, and its offset.
    pub(crate) acknowledged: Option<(usize, Record)>,
    /// The AlterPartition request that is retried until its outcome is known.
    pub(crate) proposal: Option<IsrProposal>,
    config: ReplicaConfig,
    epochs: LeaderEpochCache,
    /// The end offset of the working copy.
    pub(crate) truncating_to: Option<Offset>,
    waits: Vec<(ProduceWait, Record)>,
}

impl Process for Broker {
    type Event = Event;

    fn handle(&mut self, event: &Event) -> Option<Message> {
        let mut sent = None;
        match event {
            Event::Produce { value } => self.produce(*value),
            Event::Apply(metadata) => self.apply(metadata),
            Event::CheckIsr { after_lag_time } => self.check_isr(*after_lag_time),
            Event::SendFetch => {
                let position = self.replica.fetch_position()?;
                sent =
                    self.request(Body::Fetch { position, last_fetched_epoch: self.last_epoch() });
            }
            Event::SendAlterPartition => {
                sent = self.request(Body::AlterPartition(self.proposal.clone()?))
            }
            Event::SendLogReport => sent = self.request(Body::LogReport(self.log_report())),
            Event::Receive(message) => {
                sent = self.receive(message).map(|body| message.response(body))
            }
            Event::Sync => _ = self.replica.synced(self.log_end()),
            Event::FinishTruncation => self.finish_truncation()?,
            Event::SendDamageReport => {
                sent = self.request(Body::DamageReport(
                    self.replica.leader_epoch(),
                    self.replica.damage().report(self.id, &[]),
                ))
            }
            Event::Stop(stop) => self.stop(*stop),
        }
        self.complete_produces();
        sent
    }
}

impl Broker {
    /// A broker that has not started yet.
    pub(crate) fn new(id: BrokerId, acknowledge_synced: bool) -> Self {
        let config = ReplicaConfig {
            min_insync_replicas: Some(MIN_INSYNC_REPLICAS),
            acknowledge_synced,
            ..ReplicaConfig::default()
        };
        Self {
            id,
            epoch: BrokerEpoch(-1),
            is_running: false,
            replica: Replica::open(
                id,
                config,
                LogOffsets::default(),
                Offset(0),
                ProducerStates::new(),
            ),
            log: Vec::new(),
            acknowledged: None,
            proposal: None,
            config,
            epochs: LeaderEpochCache::default(),
            truncating_to: None,
            waits: Vec::new(),
        }
    }

    /// The records below the high watermark.
    pub(crate) fn committed(&self) -> &[Record] {
        &self.log[..index(self.replica.high_watermark())]
    }

    /// The records that no crash loses. In an unsynced topic there are none.
    pub(crate) fn synced(&self) -> &[Record] {
        &self.log[..index(self.replica.log().synced_end)]
    }

    fn log_end(&self) -> Offset {
        Offset(i64::try_from(self.log.len()).expect("logs are short"))
    }

    fn last_epoch(&self) -> LeaderEpoch {
        self.log.last().map_or(LeaderEpoch(-1), |record| record.epoch)
    }

    fn request(&self, body: Body) -> Option<Message> {
        Some(Message { requester: self.id, broker_epoch: self.epoch, body })
    }

    /// Produces with `acks=all`, and below the minimum ISR with `acks=1`.
    fn produce(&mut self, value: u8) {
        let record = Record { epoch: self.replica.leader_epoch(), value };
        let header = self.header_of(record);
        if let Ok(append) = self.replica.append(&header, Acks::All, AppendOrigin::default()) {
            self.waits.push((append.wait(&header, Acks::All), record));
        }
        self.append(record);
    }

    fn complete_produces(&mut self) {
        self.waits.retain(|(wait, record)| {
            let result = self.replica.completion(wait);
            if result == Some(Ok(())) {
                self.acknowledged = Some((index(wait.end) - 1, *record));
            }
            result.is_none()
        });
    }

    fn header_of(&self, record: Record) -> BatchHeader {
        let mut builder = BatchBuilder::new();
        builder.append(Timestamp(0), None, None, &[]);
        let batch = builder.finish(&BatchOptions {
            base_offset: self.log_end(),
            partition_leader_epoch: record.epoch,
            ..BatchOptions::default()
        });
        BatchHeader::parse(&batch).expect("the builder writes a valid header")
    }

    fn append(&mut self, record: Record) {
        let _ = self.replica.appended(&self.header_of(record), None);
        self.epochs.assign(record.epoch, self.log_end());
        self.log.push(record);
    }

    fn begin_truncation(&mut self, reason: &DropReason) {
        let (epochs, last_epoch) = (&self.epochs, self.log.last().map(|it| it.epoch));
        let log = LogView { epochs, last_epoch, holes: Vec::new(), tombstone_retention_ms: None };
        match self.replica.decide_drop(reason, &log) {
            Ok(Dropped::Truncated(TruncationPlan { truncation: Truncation::To(end), .. })) => {
                self.replica.begin(Operation::Truncate);
                self.truncating_to = Some(end);
            }
            Err(Refusal::Obsolete) => {}
            Err(Refusal::Committed(from)) => {
                let missing = from..self.replica.high_watermark();
                self.replica.damage_mut().refuse_leader(missing);
            }
            other => panic!("a diverging epoch must shorten the log: {other:?}"),
        }
    }

    fn finish_truncation(&mut self) -> Option<()> {
        let (end, before) = (self.truncating_to.take()?, self.replica.log());
        self.replica.finish(Operation::Truncate).ok()?;
        self.log.truncate(index(end));
        self.epochs.truncate_from_end(end);
        let after =
            LogOffsets { log_end_offset: end, synced_end: before.synced_end.min(end), ..before };
        self.replica.truncated(after, ProducerStates::new());
        self.update_role();
        Some(())
    }

    fn apply(&mut self, Metadata { partition, elected_in, active }: &Metadata) {
        let (mut partition, follows) = (partition.clone(), partition.leader != Some(self.id));
        // A follower uses neither the active brokers nor later changes in its leader epoch. Without
        // them, more states are equal.
        if follows && !self.replica.damage().is_unreported() {
            (partition.partition_epoch, partition.isr, partition.elr) =
                (*elected_in, Vec::new(), Vec::new());
        }
        self.replica.receive_metadata(&partition);
        let _ = self.replica.update_active_brokers(Arc::clone(active));
        self.update_role();
        if follows {
            let _ = self.replica.update_active_brokers(Arc::default());
        }
    }

    fn update_role(&mut self) {
        let Some(RoleChange::Assigned(_, assigned)) = self.replica.update_role(NOW) else { return };
        if let Transition::LeaderEpochStarted { leader_epoch, start_offset } = assigned.transition {
            self.epochs.assign(leader_epoch, start_offset);
        }
        self.replica.truncation_for_new_leader().iter().for_each(|it| self.begin_truncation(it));
        self.replica.end_lost_tail(None);
        // The controller would refuse a retry, and the leader would ignore that.
        self.proposal.take_if(|it| Some(it.partition_epoch) < self.replica.partition_epoch());
    }

    fn check_isr(&mut self, after_lag_time: bool) {
        let now = if after_lag_time { NOW + 2 * LAG_TIME_MAX } else { NOW };
        let is_checked = self.replica.needs_isr_checks();
        let advance = self.replica.expire_isr_candidates(now, LAG_TIME_MAX);
        assert!(is_checked || advance.is_none(), "the periodic check would miss this candidate");
        if let Some(mut proposal) = self.replica.isr_change(now, LAG_TIME_MAX) {
            assert!(is_checked, "the periodic check would miss this change");
            let _ = self.replica.isr_proposed(proposal.isr.keys().copied().collect());
            proposal.isr.insert(self.id, self.epoch);
            self.proposal = Some(proposal);
        }
    }

    /// Returns the response. One with an error is left out, since its receiver would only retry.
    fn receive(&mut self, message: &Message) -> Option<Body> {
        match &message.body {
            Body::Registered => (self.epoch, self.is_running) = (message.broker_epoch, true),
            Body::Fetch { position, last_fetched_epoch } => {
                return self.serve_fetch(message, *position, *last_fetched_epoch);
            }
            Body::Fetched { position, .. } if !self.replica.can_apply_fetch_response(position) => {}
            Body::Fetched { record, high_watermark, .. } => {
                record.iter().for_each(|record| self.append(*record));
                let _ = self.replica.update_high_watermark_from_leader(*high_watermark);
                self.replica.end_lost_tail(Some(*high_watermark));
            }
            &Body::Diverging { position: fetch, leader_end } => {
                let leader_start = Offset(0);
                self.begin_truncation(&DropReason::Diverged { fetch, leader_end, leader_start });
            }
            Body::PartitionAltered(proposal, result) => self.on_altered(proposal, result),
            Body::AlterPartition(_) | Body::LogReport(_) | Body::DamageReport(..) => {
                unreachable!("it is for the controller")
            }
        }
        None
    }

    fn serve_fetch(
        &mut self,
        request: &Message,
        position: FetchPosition,
        last_epoch: LeaderEpoch,
    ) -> Option<Body> {
        let fetch = Fetch {
            offset: position.offset,
            log_start_offset: Offset(0),
            current_leader_epoch: position.leader_epoch,
            last_fetched_epoch: last_epoch,
            isolation: FetchIsolation::LogEnd,
            served_by: ServedBy::Leader,
        };
        let follower = Follower { broker: request.requester, epoch: request.broker_epoch };
        let sender = FetchSender { follower, sent_after: None };
        let served =
            self.replica.serve_follower(&fetch, Some(sender), false, &self.epochs, NOW).ok()?;
        if let Some(leader_end) = served.diverging {
            return Some(Body::Diverging { position, leader_end });
        }
        let record = self.log.get(index(position.offset)).copied();
        Some(Body::Fetched { position, record, high_watermark: self.replica.high_watermark() })
    }

    fn on_altered(&mut self, proposal: &IsrProposal, result: &Result<CommittedIsr, ErrorCode>) {
        // One request is in flight at a time, so the response to an earlier one has timed out.
        if self.proposal.as_ref() != Some(proposal) {
            return;
        }
        match result.clone().map_err(IsrRejection::from_error) {
            Err(IsrRejection::Unknown) => return,
            Err(IsrRejection::Outdated) => {}
            Ok(committed) => {
                let _ = self.replica.isr_committed(proposal, committed);
                self.update_role();
            }
            Err(IsrRejection::Definite) => {
                let _ = self.replica.isr_rejected(proposal.leader_epoch, proposal.partition_epoch);
            }
        }
        self.proposal = None;
    }

    fn log_report(&self) -> ReportedLog {
        let with_records = self.epochs.iter().filter(|it| it.start_offset < self.log_end());
        let epochs: Vec<_> = with_records
            .map(|it| EpochStart { epoch: it.epoch, start_offset: it.start_offset })
            .collect();
        let position = LogPosition {
            last_epoch: self.last_epoch(),
            last_epoch_start: epochs.last().map_or(Offset(0), |last| last.start_offset),
            log_end_offset: self.log_end(),
            high_watermark: self.replica.high_watermark(),
            ..LogPosition::default()
        };
        ReportedLog {
            topic_id: TOPIC_ID,
            partition: PartitionIndex(0),
            position: self.replica.admit(Operation::Inspect).is_ok().then_some(position),
            leader_epoch: self.replica.leader_epoch(),
            epochs,
            is_synced: self.config.acknowledge_synced,
            committed_end: self.replica.damage().committed_end(position.high_watermark),
            ..ReportedLog::default()
        }
    }

    /// Leaves the state that the next process recovers.
    fn stop(&mut self, stop: Stop) {
        let before = std::mem::replace(self, Self::new(self.id, self.config.acknowledge_synced));
        let mut high_watermark = before.replica.high_watermark();
        (self.log, self.epochs) = (before.log, before.epochs);
        match stop {
            Stop::Clean if before.replica.damage().is_unreported() => {}
            Stop::Clean => self.epoch = before.epoch,
            Stop::LostTail | Stop::UnnoticedLoss => {
                self.epoch = before.epoch;
                self.log.pop();
                self.epochs.truncate_from_end(self.log_end());
            }
            Stop::Crash { lost_records, keeps_high_watermark } => {
                self.log.truncate(self.log.len() - usize::from(lost_records));
                self.epochs.truncate_from_end(self.log_end());
                if !keeps_high_watermark {
                    high_watermark = Offset(0);
                }
            }
        }
        let end = self.log_end();
        let synced_end = if self.config.acknowledge_synced { end } else { Offset(0) };
        let offsets = LogOffsets { log_start_offset: Offset(0), log_end_offset: end, synced_end };
        self.replica =
            Replica::open(self.id, self.config, offsets, high_watermark, ProducerStates::new());
        if stop == Stop::LostTail {
            self.replica.damage_mut().opened(Some(end..end.plus(1)), high_watermark);
        }
    }
}

fn index(offset: Offset) -> usize {
    usize::try_from(offset.0).expect("logs start at offset 0")
}
