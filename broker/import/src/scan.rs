//! Reads the replicas of one partition side by side, and replays the internal topics.

use bytes::Bytes;
use protocol::{
    ProducerId, TopicPartition,
    records::{Batch, Record},
};
use storage::{formats, read_marker};

use crate::{
    Error, Problem, Progress,
    batch_reader::BatchReader,
    replica_choice::{self, ChosenLog, Comparison},
    source::{self, Replica},
};

/// The most that a batch of an internal topic may decompress to.
const DECOMPRESSED_BYTES_MAX: usize = 256 << 20;

/// Verifies and compares all replicas of a partition, reading each once.
pub(crate) fn scan_partition(
    partition: &TopicPartition,
    replicas: &[Replica],
    progress: &Progress,
) -> Result<ChosenLog, Error> {
    if let Some(replica) = replicas.iter().find(|replica| replica.files.has_swap) {
        let (partition, path) = (partition.clone(), replica.path.clone());
        return Err(Problem::InterruptedCleaning { partition, path }.into());
    }
    let mut readers: Vec<_> =
        replicas.iter().map(|replica| BatchReader::new(partition, replica, progress)).collect();
    let mut heads = readers.iter_mut().map(BatchReader::next).collect::<Result<Vec<_>, _>>()?;
    let mut comparison = Comparison::default();
    loop {
        let present = heads.iter().enumerate().filter_map(|(index, head)| Some((index, (*head)?)));
        let Some((index, header)) = present.min_by_key(|(_, header)| header.base_offset) else {
            break;
        };
        if let Some(other) = comparison.add(index, &header) {
            let pair = [&replicas[other], &replicas[index]];
            return Err(replica_choice::diverged(partition, pair, header.base_offset).into());
        }
        heads[index] = readers[index].next()?;
    }
    let summaries = readers.into_iter().map(BatchReader::into_summary);
    let summaries: Vec<_> = replicas.iter().zip(summaries).collect();
    let mut chosen = replica_choice::choose(partition, &summaries)?;
    // A snapshot also knows the producers whose batches are deleted.
    for path in replicas.iter().flat_map(|replica| &replica.files.snapshots) {
        let entries = source::read(path)?.and_then(|bytes| formats::parse_snapshot(&bytes));
        let ids = entries.iter().flatten().map(|entry| entry.producer_id);
        chosen.summary.producer_id_max = ids.fold(chosen.summary.producer_id_max, Ord::max);
    }
    Ok(chosen)
}

/// An entry of an internal topic's log.
#[derive(Debug)]
pub(crate) enum LogEntry {
    /// A record, with its producer if it is in a transaction.
    Record(Record, Option<ProducerId>),
    Marker {
        producer: ProducerId,
        committed: bool,
    },
}

/// Passes the entries of a scanned log to `apply`, which returns why it cannot decode one.
pub(crate) fn replay(
    partition: &TopicPartition,
    log: &ChosenLog,
    progress: &Progress,
    mut apply: impl FnMut(LogEntry) -> Result<(), String>,
) -> Result<(), Error> {
    let mut reader = BatchReader::new(partition, &log.replica, progress).keeping_batches();
    while let Some(header) = reader.next()? {
        let undecodable =
            |offset, reason| Problem::Undecodable { partition: partition.clone(), offset, reason };
        let malformed = |error: &dyn ToString| undecodable(header.base_offset, error.to_string());
        let producer = header.producer_id;
        if header.attributes.is_control() {
            let marker = read_marker(&header, reader.bytes()).map_err(|error| malformed(&error))?;
            if let Some(marker) = marker {
                let entry = LogEntry::Marker { producer, committed: marker.committed };
                apply(entry).map_err(|reason| malformed(&reason))?;
            }
            continue;
        }
        let bytes = Bytes::copy_from_slice(reader.bytes());
        let batch = Batch::decode_validated(header, &bytes, DECOMPRESSED_BYTES_MAX);
        for record in batch.map_err(|error| malformed(&error))?.owned_records() {
            let record = record.map_err(|error| malformed(&error))?;
            let offset = record.offset;
            let producer = header.attributes.is_transactional().then_some(producer);
            apply(LogEntry::Record(record, producer))
                .map_err(|reason| undecodable(offset, reason))?;
        }
    }
    Ok(())
}
