//! `tiered-reads-match`: a leader answers Fetch, ListOffsets and OffsetForLeaderEpoch as the committed log would,
//! whichever tier has the records. `tiered-producers-match`: every replica has the producer state of that log.
//!
//! The log start offset moves during a request, so it is known within bounds: at least an acknowledged
//! DeleteRecords, and at most the highest of any manifest or request.

use std::collections::BTreeMap;

use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, ProducerId, Timestamp, TopicPartition,
    api::{
        describe_producers::ProducerState,
        fetch::PartitionData,
        list_offsets::{EARLIEST, LATEST_TIERED, ListOffsetsPartitionResponse, MAX_TIMESTAMP},
        offset_for_leader_epoch::EpochEndOffset,
    },
    records::{Batches, validate},
};

use super::{
    log::{BatchInfo, Log},
    model::{CheckResult, Model},
    partition::{Partition, PartitionId},
};
use crate::property::{
    Finding, SAFE_RETENTION, TIERED_PRODUCERS_MATCH, TIERED_READS_MATCH, Verdict, demand,
};

/// The state of a partition when a request was sent to its leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Before {
    id: PartitionId,
    pub(crate) leader: BrokerId,
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) start_min: Offset,
    /// The leader's high watermark.
    pub(crate) end: Offset,
    /// The generation of the remote log, if this leader has written a manifest to it.
    loaded: Option<i32>,
}

/// The subject of a request, and its response.
#[derive(Debug)]
pub(crate) enum Answer {
    Fetch { offset: Offset, is_read_committed: bool, response: Box<PartitionData> },
    ListOffsets(Timestamp, ListOffsetsPartitionResponse),
    EpochEnd(LeaderEpoch, EpochEndOffset),
}

/// The facts that an answer is compared with.
struct Expected<'a> {
    before: &'a Before,
    partition: &'a Partition,
    start_max: Offset,
    is_disk_intact: bool,
}

impl Model {
    /// `None` while the partition has no leader whose answers are certain.
    pub(crate) fn before_request(&self, name: &TopicPartition) -> Option<Before> {
        let id = self.id_of(name)?;
        let partition = self.partitions.get(&id).filter(|it| !it.losses.is_election_pending())?;
        let leader = partition.decided.as_ref()?.leader.filter(|it| !self.is_under_repair(*it))?;
        let (replica, leader_epoch) = (partition.replicas.get(&leader)?, partition.leader_epoch());
        replica.leading().filter(|leading| leading.leader_epoch == leader_epoch)?;
        let loaded = self.remote_log(id).and_then(|(record, log)| {
            (log?.manifest.id.leader_epoch == leader_epoch).then_some(record.generation)
        });
        let (start_min, end) = (partition.deletion_acknowledged, replica.high_watermark);
        Some(Before { id, leader, leader_epoch, start_min, end, loaded })
    }

    /// An upper bound of the log start offset. Without a remote log, each replica has its own.
    fn log_start_max(&self, id: PartitionId, loaded: Option<i32>) -> Offset {
        let partition = &self.partitions[&id];
        let is_tiered = self.remote_log(id).is_some_and(|(record, _)| {
            record.is_since_creation && record.source.is_none() || loaded == Some(record.generation)
        });
        let local = partition.replicas.values().map(|it| it.log.start()).filter(|_| !is_tiered);
        let requested = partition.deletion_requested.max(self.deleted_in_source(id));
        local.fold(partition.log_start_max.max(requested), Offset::max)
    }

    pub(crate) fn check_answer(
        &self,
        name: &TopicPartition,
        before: &Before,
        answer: &Answer,
    ) -> CheckResult {
        let is_same = |now: &Before| (now.id, now.leader_epoch) == (before.id, before.leader_epoch);
        if !self.before_request(name).is_some_and(|now| is_same(&now)) {
            return Ok(());
        }
        let expected = Expected {
            before,
            partition: &self.partitions[&before.id],
            start_max: self.log_start_max(before.id, before.loaded),
            is_disk_intact: self.is_disk_intact(before.leader),
        };
        let verdict = match answer {
            Answer::Fetch { offset, response, .. } => expected.check_fetch(*offset, response),
            Answer::ListOffsets(time, found) if found.error_code == ErrorCode::None => {
                expected.check_list_offsets(*time, found)
            }
            Answer::EpochEnd(epoch, found) if found.error_code == ErrorCode::None => {
                expected.check_epoch_end(self, *epoch, found)
            }
            _ => Ok(()),
        };
        verdict.map_err(|Finding { property, details }| {
            let details =
                format!("{details}; the log starts at {} at most; {before:?}", expected.start_max);
            self.violation(Finding { property, details }, Some(before.id))
        })?;
        match answer {
            Answer::Fetch { is_read_committed: true, response, .. }
                if response.error_code == ErrorCode::None =>
            {
                self.check_read_committed(name, response)
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn deletion_requested(&mut self, name: &TopicPartition, offset: Offset) {
        if let Some(partition) = self.id_of(name).and_then(|id| self.partitions.get_mut(&id)) {
            partition.deletion_requested = partition.deletion_requested.max(offset);
        }
    }

    /// Checks that an acknowledged DeleteRecords is in the bucket, where the next leader looks for it.
    pub(crate) fn deletion_acknowledged(
        &mut self,
        name: &TopicPartition,
        offset: Offset,
    ) -> CheckResult {
        let Some(id) = self.id_of(name) else { return Ok(()) };
        let partition = self.partitions.entry(id).or_default();
        partition.deletion_acknowledged = partition.deletion_acknowledged.max(offset);
        let Some((record, log)) = self.remote_log(id) else { return Ok(()) };
        let start = log.map_or(Offset(0), |log| log.manifest.start_offset);
        if start >= offset || !record.is_since_creation {
            return Ok(());
        }
        let details = format!(
            "DeleteRecords to {offset} is acknowledged, but the bucket's log starts at {start}"
        );
        Err(self.violation(Finding { property: SAFE_RETENTION, details }, Some(id)))
    }

    /// Checks a replica's producers, once no transaction is open and no record is on its way.
    pub(crate) fn check_producers(
        &self,
        name: &TopicPartition,
        broker: BrokerId,
        found: &[ProducerState],
    ) -> CheckResult {
        let Some(before) = self.before_request(name) else { return Ok(()) };
        let start = self.log_start_max(before.id, before.loaded);
        let batches = self.partitions[&before.id].committed.beyond(start);
        // A restore and a mirror forget the producers of the other cluster.
        let inherited =
            self.remote_log(before.id).and_then(|(_, log)| log?.manifest.origins.last());
        let own = batches.filter(|it| {
            it.base >= start
                && !self.is_mirrored(before.id, it)
                && inherited.is_none_or(|origin| it.epoch > origin.last_epoch)
        });
        let last: BTreeMap<ProducerId, &BatchInfo> =
            own.map(|batch| (batch.producer, batch)).collect();

        // A leader that restarts at the tiered offset forgets the transactional producers. After an unclean election,
        // it may have been deposed before a manifest said so.
        let manifest = self.remote_log(before.id).and_then(|(_, log)| Some(&log?.manifest));
        let partition = self.quorum.image.topics().partition(before.id.topic, before.id.partition);
        let may_have_restarted = manifest.is_some_and(|manifest| manifest.restarted_at > Offset(0))
            || partition.is_some_and(|partition| partition.lossy_epoch.0 >= 0);

        let check = |batch: &BatchInfo| {
            let state = found.iter().find(|state| state.producer_id == batch.producer);
            if state.is_none() && batch.is_transactional() && may_have_restarted {
                return Ok(());
            }
            demand!(
                state.is_some_and(|state| {
                    state.producer_epoch == i32::from(batch.producer_epoch.0)
                        && (batch.is_control()
                            || state.last_sequence.plus(1) == batch.next_sequence())
                        && (!batch.is_control() || state.current_txn_start_offset < Offset(0))
                }),
                TIERED_PRODUCERS_MATCH,
                "broker {broker} has the producer state {state:?} after {batch:?}"
            );
            Ok(())
        };
        let verdict = last.range(ProducerId(0)..).try_for_each(|(_, batch)| check(batch));
        verdict.map_err(|finding| self.violation(finding, Some(before.id)))
    }
}

impl Expected<'_> {
    fn log(&self) -> &Log {
        &self.partition.committed
    }

    /// The batches that the leader had to serve throughout the request.
    fn certain(&self) -> impl Iterator<Item = &BatchInfo> {
        let whole = self.log().beyond(self.start_max).filter(|batch| batch.base >= self.start_max);
        whole.take_while(|batch| batch.end <= self.before.end)
    }

    fn check_fetch(&self, offset: Offset, response: &PartitionData) -> Verdict {
        let (code, start) = (response.error_code, response.log_start_offset);
        demand!(
            code != ErrorCode::OffsetMovedToTieredStorage
                && (code != ErrorCode::OffsetOutOfRange || offset < self.start_max)
                && (code != ErrorCode::None || start <= self.start_max),
            TIERED_READS_MATCH,
            "a fetch at {offset} gets {code:?} with the log start offset {start}"
        );
        let records = response.records.clone().unwrap_or_default();
        demand!(
            records.is_empty() || offset >= self.before.start_min,
            SAFE_RETENTION,
            "a fetch at {offset} gets deleted records"
        );
        let mut expected = self.log().beyond(offset).filter(|_| offset >= self.log().start());
        for (header, bytes) in Batches::new(&records).map_while(Result::ok) {
            let batch = BatchInfo::from(&header);
            // A fetch passes over batches without records, of which a tiered topic has only a mirror's gaps.
            let next = expected.find(|next| !next.is_gap() || next.end > batch.base);
            let is_valid = validate(bytes).is_ok();
            demand!(
                is_valid && next == Some(&batch)
                    || !self.is_disk_intact && !is_valid
                    || offset < self.log().start(),
                TIERED_READS_MATCH,
                "a fetch at {offset} gets {batch}, {}, instead of {next:?}",
                if is_valid { "which is intact" } else { "which is corrupt" }
            );
        }
        Ok(())
    }

    fn check_list_offsets(&self, time: Timestamp, found: &ListOffsetsPartitionResponse) -> Verdict {
        let ListOffsetsPartitionResponse { offset, timestamp, leader_epoch, .. } = *found;
        let first_at = |time| self.certain().find(|batch| batch.max_timestamp >= time);
        let is_first_at = |time| {
            let batch = self.log().before(offset.plus(1));
            offset >= self.before.start_min
                && timestamp >= time
                && batch.is_none_or(|it| timestamp <= it.max_timestamp && leader_epoch == it.epoch)
                && first_at(time).is_none_or(|first| offset < first.end)
        };
        let is_right = match time {
            EARLIEST => (self.before.start_min..=self.start_max).contains(&offset),
            LATEST_TIERED => offset < self.partition.tiered_end_max,
            // The record with the maximum may be uncommitted.
            MAX_TIMESTAMP if offset < Offset(0) => {
                let end = self.partition.replicas[&self.before.leader].log.end();
                end > self.before.end || self.certain().next().is_none()
            }
            MAX_TIMESTAMP => {
                is_first_at(timestamp) && first_at(Timestamp(timestamp.0 + 1)).is_none()
            }
            _ if offset < Offset(0) => first_at(time).is_none(),
            _ => is_first_at(time),
        };
        demand!(
            is_right,
            TIERED_READS_MATCH,
            "ListOffsets for {time:?} gets {found:?}, but the first such batch is {:?}",
            first_at(if time == MAX_TIMESTAMP { timestamp } else { time })
        );
        Ok(())
    }

    fn check_epoch_end(
        &self,
        model: &Model,
        epoch: LeaderEpoch,
        found: &EpochEndOffset,
    ) -> Verdict {
        let next = self.log().batches().find(|batch| batch.epoch > epoch);
        let Some(next) = next.filter(|next| next.base > self.log().start()) else { return Ok(()) };
        // A mirror learns of its source's next epoch with that batch, perhaps only after the response.
        let is_mirrored = model.is_mirrored(self.before.id, next);
        let end_min = if is_mirrored { self.before.end.min(next.base) } else { next.base };
        // A leader that cannot load its manifest knows only that the epoch ends before its local log.
        let local = self.partition.replicas[&self.before.leader].log.start();
        let end_max =
            self.start_max.max(if self.before.loaded.is_none() { local } else { next.base });
        let last = self.log().before(end_min).filter(|last| last.end > self.start_max);
        demand!(
            (end_min..=end_max.max(next.base)).contains(&found.end_offset)
                && found.leader_epoch <= epoch
                && last.is_none_or(|last| found.leader_epoch >= last.epoch),
            TIERED_READS_MATCH,
            "OffsetForLeaderEpoch for {epoch} gets {found:?}, but the next epoch starts with {next}"
        );
        Ok(())
    }
}
