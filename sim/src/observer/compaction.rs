//! `compaction-keeps-latest`, checked on the disk: each cleaned segment, and each log that is opened,
//! must have the [normal form](normal_form) of the committed log.
//!
//! A mirror's logs are not checked, since their source may compact them before they are copied.

mod normal_form;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, ops::Range};

use broker::observer::{Event, ReplicaId};
use bytes::Bytes;
use protocol::{
    Offset,
    records::{BatchHeader, Batches},
};

pub(super) use self::normal_form::DecodedBatch;
use self::normal_form::{NormalForm, OldestValues};
use super::{
    Observer,
    disk::Segment,
    model::{CheckResult, Model},
    partition::PartitionId,
};
use crate::property::Verdict;

/// The records of the compacted partitions.
#[derive(Debug, Default)]
pub(super) struct CompactedLogs {
    is_watched: bool,
    forms: BTreeMap<PartitionId, NormalForm>,
    rounds: BTreeMap<ReplicaId, Round>,
}

/// A replica's cleaning round. It rewrites the log from its start, so each event reads only one segment.
#[derive(Debug)]
struct Round {
    end: Offset,
    values: OldestValues,
}

impl Observer {
    /// Turns the check on. The scenario may give up damaged records only if it ignores the fault budget.
    pub(crate) fn watch_compaction(&self) {
        self.model().compacted_logs.is_watched = true;
    }

    /// The offset of each key's committed value, if a compacted log ended at `end`. `None` if a batch is unknown.
    pub(crate) fn values_at(
        &self,
        id: PartitionId,
        end: Offset,
    ) -> Option<BTreeMap<Bytes, Offset>> {
        let model = self.model();
        model.compacted_logs.forms.get(&id)?.values_at(&model.partitions.get(&id)?.committed, end)
    }
}

impl Model {
    /// Checks a replica's disk after an event that the model has applied.
    pub(super) fn check_compaction(&mut self, id: ReplicaId, event: &Event<'_>) -> CheckResult {
        let partition_id = PartitionId::of(id);
        if !self.watches_compaction(partition_id) {
            return Ok(());
        }

        let verdict = match *event {
            Event::Appended { header, as_leader: true, .. } => {
                self.learn_appended(id, header);
                Ok(())
            }
            // Damage that no scrub has seen may return from the trash, but the cleaner stops at it.
            Event::Opened { .. } if self.is_disk_intact(id.broker) => self.check_opened_log(id),
            Event::Compacted { end_offset } if self.is_disk_intact_or_repaired(id.broker) => {
                self.check_cleaned_segment(id, end_offset)
            }
            _ => Ok(()),
        };
        verdict.map_err(|finding| self.violation(finding, Some(partition_id)))
    }

    /// Whether a partition's records are known, and none may have been given up as damaged.
    pub(super) fn watches_compaction(&mut self, id: PartitionId) -> bool {
        if self.ignores_fault_budget
            && self.machines.keys().any(|broker| !self.is_disk_intact(*broker))
        {
            self.compacted_logs.is_watched = false;
        }

        let topic = self.topics.get(&id.topic);
        self.compacted_logs.is_watched
            && topic.is_some_and(|topic| topic.is_compacted && topic.mirror.is_none())
    }

    /// Checks the batches that a replica's log has in `offsets`, with no earlier ones.
    pub(super) fn check_normal_form(
        &mut self,
        id: ReplicaId,
        offsets: Range<Offset>,
        batches: &[DecodedBatch],
    ) -> Verdict {
        self.check_range(id, offsets, batches, &mut OldestValues::new())
    }

    fn learn_appended(&mut self, id: ReplicaId, appended: &BatchHeader) {
        let offsets = appended.base_offset..appended.next_offset();
        let segments = self.segments_of(id, &offsets).unwrap_or_default();
        let batches = segments.iter().flat_map(|segment| Batches::new(&segment.bytes));
        let found = batches.map_while(Result::ok).find(|(header, _)| header == appended);

        if let Some(batch) = found.and_then(|(_, bytes)| DecodedBatch::decode(bytes)) {
            self.compacted_logs.forms.entry(PartitionId::of(id)).or_default().learn(&batch);
        }
    }

    fn check_opened_log(&mut self, id: ReplicaId) -> Verdict {
        let offsets = Offset(0)..Offset(i64::MAX);
        let Some(segments) = self.segments_of(id, &offsets) else { return Ok(()) };
        let batches: Vec<_> = segments.iter().flat_map(decode).collect();

        // A process may have died before it reported an append.
        let form = self.compacted_logs.forms.entry(PartitionId::of(id)).or_default();
        batches.iter().for_each(|batch| form.learn(batch));

        self.compacted_logs.rounds.remove(&id);
        self.check_normal_form(id, offsets, &batches)
    }

    fn check_cleaned_segment(&mut self, id: ReplicaId, end: Offset) -> Verdict {
        let round = self.compacted_logs.rounds.remove(&id);
        let segments = self.segments_of(id, &(end.plus(-1)..end)).unwrap_or_default();
        let Some(segment) = segments.first() else { return Ok(()) };

        let continued = round.filter(|round| round.end == segment.base_offset);
        let mut values = continued.map(|round| round.values).unwrap_or_default();
        let batches: Vec<_> = decode(segment).collect();
        self.check_range(id, segment.base_offset..end, &batches, &mut values)?;

        self.compacted_logs.rounds.insert(id, Round { end, values });
        Ok(())
    }

    /// Checks the part of `offsets` that is not deleted, and in which the replica has the committed log.
    fn check_range(
        &mut self,
        id: ReplicaId,
        offsets: Range<Offset>,
        batches: &[DecodedBatch],
        values: &mut OldestValues,
    ) -> Verdict {
        let partition_id = PartitionId::of(id);
        let Some(partition) = self.partitions.get(&partition_id) else { return Ok(()) };
        let Some(replica) = partition.replicas.get(&id.broker) else { return Ok(()) };

        let log_start = replica.log.start().max(partition.local_start_max);
        let common_end = replica.log.common_end(&partition.committed);
        values.retain(|_, offset| *offset >= log_start);
        let offsets = offsets.start.max(log_start)..offsets.end.min(common_end);

        let form = self.compacted_logs.forms.entry(partition_id).or_default();
        form.check(partition, offsets, batches, values).map_err(|mut finding| {
            finding.details = format!("broker {} {}", id.broker, finding.details);
            finding
        })
    }

    fn segments_of(&self, id: ReplicaId, offsets: &Range<Offset>) -> Option<Vec<Segment>> {
        let directory = self.name(PartitionId::of(id))?.to_string();
        self.last_copies.disks.get(&id.broker)?.segments_in(&directory, id.topic, offsets)
    }
}

fn decode(segment: &Segment) -> impl Iterator<Item = DecodedBatch> {
    let batches = Batches::new(&segment.bytes).map_while(Result::ok);
    batches.filter_map(|(_, bytes)| DecodedBatch::decode(bytes))
}
