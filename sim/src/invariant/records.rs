//! `acked-records-present`: acknowledged records are in the final log, once and in order, and the
//! log holds only records that were sent.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use client::{ConsumerRecord, ProducerRecord};
use protocol::{Offset, TopicPartition, records::TimestampType};

use super::AckGuarantee;
use crate::workload::{
    consume::Logs,
    produce::{Acknowledged, RecordId, Sends, Sent},
};

/// Checks the final logs against the records that were sent.
///
/// # Errors
/// A record is missing, altered, duplicated, out of order or was never sent.
pub(crate) fn check(sends: &Sends, logs: &Logs, guarantee: &AckGuarantee) -> Result<()> {
    let mut seen = BTreeSet::new();
    for (partition, log) in logs {
        check_dense_offsets(log).with_context(|| partition.to_string())?;
        check_all_were_sent(sends, partition, log).with_context(|| partition.to_string())?;
        check_idempotent_records(sends, log, &mut seen).with_context(|| partition.to_string())?;
    }
    match guarantee {
        AckGuarantee::Kept => check_acknowledged_records(sends, logs, |_| true),
        AckGuarantee::KeptWhilePowered(clean_stops) => {
            let is_durable = |acknowledged: &Acknowledged| {
                let power_cycle = acknowledged.power_losses;
                let stopped = power_cycle.and_then(|power_losses| clean_stops.get(&power_losses));
                stopped.is_some_and(|stopped| acknowledged.at <= *stopped)
            };
            check_acknowledged_records(sends, logs, is_durable)?;
            check_only_suffix_lost(sends, logs)
        }
    }
}

fn check_dense_offsets(log: &[ConsumerRecord]) -> Result<()> {
    for (expected, record) in (0..).zip(log) {
        ensure!(
            record.offset == Offset(expected),
            "found offset {}, expected {expected}",
            record.offset
        );
    }
    Ok(())
}

fn check_all_were_sent(
    sends: &Sends,
    partition: &TopicPartition,
    log: &[ConsumerRecord],
) -> Result<()> {
    for record in log {
        let sent = id_of(record).and_then(|id| sends.get(&id));
        ensure!(
            sent.is_some_and(|sent| matches_sent(sent, partition, record)),
            "the record at offset {} was never sent: {record:?}",
            record.offset
        );
    }
    Ok(())
}

/// Whether a stored record is unaltered and in the right partition.
fn matches_sent(sent: &Sent, partition: &TopicPartition, stored: &ConsumerRecord) -> bool {
    let ack = sent.acknowledged.as_ref();
    let belongs_here = sent.partition.as_ref().is_none_or(|belongs| belongs == partition);
    // With LogAppendTime, each duplicate of a record has its own timestamp.
    let is_for_this_copy = |ack: &&Acknowledged| {
        stored.timestamp_type == TimestampType::CreateTime || ack.offset == Some(stored.offset)
    };
    let ack = ack.filter(is_for_this_copy);
    let timestamp_differs = ack.is_some_and(|ack| ack.timestamp != stored.timestamp);
    let same = |record: &ProducerRecord| {
        (&record.key, &record.value, &record.headers)
            == (&stored.key, &stored.value, &stored.headers)
    };
    belongs_here && !timestamp_differs && same(&sent.record)
}

/// Checks that each record appears once across all partitions, and in send order within a
/// partition.
fn check_idempotent_records(
    sends: &Sends,
    log: &[ConsumerRecord],
    seen: &mut BTreeSet<RecordId>,
) -> Result<()> {
    let mut last: BTreeMap<u32, RecordId> = BTreeMap::new();
    for record in log {
        let Some(id) = id_of(record) else { continue };
        if !sends[&id].writer.is_idempotent {
            continue;
        }
        ensure!(seen.insert(id), "{id} is duplicated at offset {}", record.offset);
        if let Some(before) = last.insert(id.writer, id) {
            ensure!(before < id, "{id} at offset {} comes after {before}", record.offset);
        }
    }
    Ok(())
}

/// Checks that each record is at its acknowledged offset, or anywhere if the response had no
/// offset.
fn check_acknowledged_records(
    sends: &Sends,
    logs: &Logs,
    is_guaranteed: impl Fn(&Acknowledged) -> bool,
) -> Result<()> {
    let present = all_ids(logs);
    for (id, sent) in sends {
        let acknowledged = sent.acknowledged.as_ref().filter(|guarantee| is_guaranteed(guarantee));
        let Some(acknowledged) = acknowledged else { continue };
        let partition = &acknowledged.partition;
        match acknowledged.offset {
            Some(offset) => {
                let found = id_at(logs, partition, offset);
                ensure!(
                    found == Some(*id),
                    "{id} was acknowledged at offset {offset} of {partition}, which holds {}",
                    found.map_or_else(|| "nothing".to_owned(), |found| found.to_string())
                );
            }
            // acks=0 guarantees nothing.
            None if sent.writer.acks == client::Acks::None => {}
            None => ensure!(present.contains(id), "{id} was acknowledged but is missing"),
        }
    }
    Ok(())
}

/// Checks that, of the records acknowledged between two power losses, only a suffix is lost.
fn check_only_suffix_lost(sends: &Sends, logs: &Logs) -> Result<()> {
    let mut by_power_cycle: BTreeMap<(&TopicPartition, u32), BTreeMap<Offset, RecordId>> =
        BTreeMap::new();
    for (id, sent) in sends {
        if let Some(Acknowledged {
            partition,
            offset: Some(offset),
            power_losses: Some(power_losses),
            ..
        }) = &sent.acknowledged
        {
            by_power_cycle.entry((partition, *power_losses)).or_default().insert(*offset, *id);
        }
    }
    for ((partition, _), acknowledged) in by_power_cycle {
        let mut lost = None;
        for (offset, id) in acknowledged {
            if id_at(logs, partition, offset) != Some(id) {
                lost = lost.or(Some((offset, id)));
            } else if let Some((lost_offset, lost)) = lost {
                anyhow::bail!(
                    "{partition}: a power loss lost {lost} at {lost_offset} but kept {id} at \
                     {offset}"
                );
            }
        }
    }
    Ok(())
}

fn id_at(logs: &Logs, partition: &TopicPartition, offset: Offset) -> Option<RecordId> {
    id_of(logs.get(partition)?.get(usize::try_from(offset.0).ok()?)?)
}

fn all_ids(logs: &Logs) -> BTreeSet<RecordId> {
    logs.values().flatten().filter_map(id_of).collect()
}

fn id_of(record: &ConsumerRecord) -> Option<RecordId> {
    RecordId::of(record.value.as_deref()?)
}

/// `retries-succeed`: a producer whose delivery timeout exceeds the longest outage gets every
/// record acknowledged. A broker that does not recognize a retry blocks the producer forever
/// (planted bug `OnlyLastProducerBatchCached`).
///
/// It applies only to runs that may lose no acknowledged data, since producer state may be lost
/// with the data.
///
/// # Errors
/// Such a producer failed to deliver a record.
pub(crate) fn check_retries_succeed(sends: &Sends, longest_outage: Duration) -> Result<()> {
    for (id, sent) in sends.iter().filter(|(_, sent)| sent.writer.delivery_timeout > longest_outage)
    {
        ensure!(sent.acknowledged.is_some(), "{id} was never acknowledged");
    }
    Ok(())
}
