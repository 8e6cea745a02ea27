//! Kafka's log directories, built by hand.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Output,
    time::SystemTime,
};

use protocol::{
    LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, Sequence, Timestamp,
    group_record::{CoordinatorRecord, OffsetCommitKey, OffsetCommitValue},
    records::{BatchBuilder, BatchOptions, ControlRecord, EndTransactionMarker},
};
use tempfile::TempDir;

use crate::node::ottla;

/// A time in January 2020.
pub(super) const WRITTEN_AT: Timestamp = Timestamp(1_577_836_800_000);

/// The producer of all transactions.
pub(super) const PRODUCER: ProducerId = ProducerId(7_000_000);

const CONFIGS: &str = "All configs for topic orders are:\n  \
    retention.ms=-1 sensitive=false synonyms={STATIC_BROKER_CONFIG:log.retention.ms=-1}\n";

/// A working directory with the brokers `kafka-1` and `kafka-2`, both shut down cleanly.
pub(super) struct Source(TempDir);

impl Source {
    /// Both brokers have `log` as the only segment of `orders-0`.
    pub(super) fn with_log(log: &[u8]) -> Self {
        let source = Self(tempfile::tempdir().unwrap());
        source.write("configs.txt", CONFIGS.as_bytes());
        for broker in [1, 2] {
            let meta = format!("version=1\nnode.id={broker}\ncluster.id=source\n");
            source.write(&format!("kafka-{broker}/meta.properties"), meta.as_bytes());
            source.write(&format!("kafka-{broker}/.kafka_cleanshutdown"), b"");
            source.write(&format!("kafka-{broker}/cleaner-offset-checkpoint"), b"");
            source.write_log(broker, "orders-0", log);
        }
        source
    }

    pub(super) fn path(&self, relative: &str) -> PathBuf {
        self.0.path().join(relative)
    }

    pub(super) fn write(&self, relative: &str, bytes: &[u8]) {
        let path = self.path(relative);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes).unwrap();
    }

    pub(super) fn write_log(&self, broker: i32, partition: &str, log: &[u8]) {
        self.write(&format!("kafka-{broker}/{partition}/00000000000000000000.log"), log);
    }

    /// Runs `ottla` in the working directory.
    pub(super) fn run(&self, line: &str) -> Output {
        ottla().args(line.split_whitespace()).current_dir(self.0.path()).output().unwrap()
    }

    /// Imports both brokers, and returns the exit code and the JSON output.
    pub(super) fn import(&self, flags: &str) -> (Option<i32>, serde_json::Value) {
        let line = format!("import kafka-1 kafka-2 --topic-configs configs.txt -o json {flags}");
        let Output { status, stdout, stderr } = self.run(&line);
        let json = serde_json::from_slice(&stdout);
        (status.code(), json.unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&stderr))))
    }

    /// The modification time and the content of each file and directory of the brokers.
    pub(super) fn snapshot(&self) -> BTreeMap<PathBuf, (SystemTime, Vec<u8>)> {
        fn add(path: &Path, files: &mut BTreeMap<PathBuf, (SystemTime, Vec<u8>)>) {
            let modified = path.metadata().unwrap().modified().unwrap();
            files.insert(path.to_owned(), (modified, fs::read(path).unwrap_or_default()));
            for entry in path.read_dir().into_iter().flatten() {
                add(&entry.unwrap().path(), files);
            }
        }
        let mut files = BTreeMap::new();
        ["kafka-1", "kafka-2"].iter().for_each(|broker| add(&self.path(broker), &mut files));
        files
    }
}

fn options(offset: i64, epoch: i32) -> BatchOptions {
    let (base_offset, partition_leader_epoch) = (Offset(offset), LeaderEpoch(epoch));
    BatchOptions { base_offset, partition_leader_epoch, ..BatchOptions::default() }
}

fn in_transaction(options: BatchOptions) -> BatchOptions {
    let (producer_id, producer_epoch) = (PRODUCER, ProducerEpoch(0));
    BatchOptions { producer_id, producer_epoch, transactional: true, ..options }
}

fn build(options: &BatchOptions, key: Option<&[u8]>, value: Option<&[u8]>) -> Vec<u8> {
    let mut builder = BatchBuilder::new();
    builder.append(WRITTEN_AT, key, value, &[]);
    builder.finish(options).into()
}

/// A batch of one record.
pub(super) fn record(offset: i64, epoch: i32, value: &str) -> Vec<u8> {
    build(&options(offset, epoch), None, Some(value.as_bytes()))
}

pub(super) fn transactional(offset: i64, epoch: i32, value: &str) -> Vec<u8> {
    let options = BatchOptions { base_sequence: Sequence(0), ..options(offset, epoch) };
    build(&in_transaction(options), None, Some(value.as_bytes()))
}

pub(super) fn abort_marker(offset: i64, epoch: i32) -> Vec<u8> {
    let marker = EndTransactionMarker { committed: false, coordinator_epoch: 0 };
    let options = in_transaction(options(offset, epoch));
    ControlRecord::EndTransaction(marker).to_batch(WRITTEN_AT, options).into()
}

/// The first batch of `__consumer_offsets`: a group's commit for `orders-0`.
pub(super) fn commit(group: &str, offset: i64, epoch: i32) -> Vec<u8> {
    let (topic, partition) = ("orders".into(), PartitionIndex(0));
    let value = OffsetCommitValue {
        offset: Offset(offset),
        leader_epoch: LeaderEpoch(epoch),
        commit_timestamp: WRITTEN_AT,
        ..OffsetCommitValue::default()
    };
    let key = OffsetCommitKey { group: group.into(), topic, partition };
    let (key, value) = CoordinatorRecord::OffsetCommit(key, Some(value)).to_bytes();
    build(&options(0, 0), Some(&key), value.as_deref())
}
