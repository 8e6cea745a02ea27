//! `reads-match-log`: consumed records have no gaps and are still in the final log.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use client::ConsumerRecord;
use protocol::TopicPartition;

use crate::workload::consume::{Logs, Reads, UnexpectedRecord};

/// Checks a consumer's reads against the final logs. It applies only to runs that may lose no
/// acknowledged data, in which every record that was served must survive.
///
/// # Errors
/// The consumer got an error, an unexpected record or a wrong offset for a timestamp.
pub(crate) fn check(reads: &Reads, logs: &Logs) -> Result<()> {
    if let Some(error) = reads.errors.first() {
        anyhow::bail!("a consumer got an error: {error}");
    }
    if let Some(UnexpectedRecord { partition, offset, expected }) = reads.unexpected.first() {
        anyhow::bail!(
            "a consumer received offset {offset} of {partition}, but expected {expected:?}"
        );
    }
    if let Some((partition, offset)) = reads.while_paused.first() {
        anyhow::bail!("a consumer received offset {offset} of {partition} while it was paused");
    }
    for read in &reads.records {
        let log = log_of(logs, &read.partition);
        let stored = usize::try_from(read.offset.0).ok().and_then(|index| log.get(index));
        ensure!(
            stored.is_some_and(|record| record == read),
            "the consumed record at offset {} of {} is missing or different in the final log",
            read.offset,
            read.partition
        );
    }
    for (time, partition, offset) in &reads.found_by_time {
        let found = log_of(logs, partition).iter().find(|record| record.offset == *offset);
        ensure!(
            found.is_none_or(|record| record.timestamp >= *time),
            "the lookup of time {time:?} in {partition} returned offset {offset}, which is older"
        );
        let before = log_of(logs, partition).iter().take_while(|record| record.offset < *offset);
        if let Some(skipped) = before.into_iter().find(|record| record.timestamp >= *time) {
            anyhow::bail!(
                "the lookup of time {time:?} in {partition} returned offset {offset} instead of {}",
                skipped.offset
            );
        }
    }
    Ok(())
}

/// Checks that a consumer that read from the beginning to the end received exactly the final logs.
///
/// # Errors
/// The consumed records differ from a log.
pub(crate) fn check_complete(reads: &Reads, logs: &Logs) -> Result<()> {
    let mut seen: BTreeMap<&TopicPartition, Vec<&ConsumerRecord>> = BTreeMap::new();
    for record in &reads.records {
        seen.entry(&record.partition).or_default().push(record);
    }
    for (partition, log) in logs {
        let seen = seen.get(partition).map(Vec::as_slice).unwrap_or_default();
        ensure!(
            seen.iter().copied().eq(log),
            "a consumer received {} records of {partition} that differ from the {} in the log",
            seen.len(),
            log.len()
        );
    }
    Ok(())
}

fn log_of<'a>(logs: &'a Logs, partition: &TopicPartition) -> &'a [ConsumerRecord] {
    logs.get(partition).map(Vec::as_slice).unwrap_or_default()
}
