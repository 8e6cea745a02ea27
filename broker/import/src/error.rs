//! The reasons why an import is refused, each with its remedy, and the failures of one.

use std::{
    io,
    path::{Path, PathBuf},
};

use protocol::{BrokerId, Offset, ProducerId, TopicId, TopicName, TopicPartition};

/// Why an import did not finish.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The checks found these problems.
    #[error("the import is refused")]
    Refused(Vec<Problem>),
    /// A file operation failed.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// A file is malformed, or a copied log cannot be indexed.
    #[error(transparent)]
    Storage(#[from] storage::Error),
    /// The source or a target changed after it was checked.
    #[error("{} changed during the import", .0.display())]
    Changed(PathBuf),
    /// [`Progress::cancel`](crate::Progress::cancel) was called.
    #[error("interrupted")]
    Interrupted,
}

impl From<Problem> for Error {
    fn from(problem: Problem) -> Self {
        Self::Refused(vec![problem])
    }
}

/// Adds the path to an I/O error.
pub(crate) fn at(path: &Path) -> impl Fn(io::Error) -> Error {
    move |source| Error::Io { path: path.to_owned(), source }
}

/// A reason to refuse an import. The message names the subject, and ends with the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)] // Each message documents its variant.
pub enum Problem {
    #[error("{0}")]
    Cluster(String),
    #[error(
        "{} has no meta.properties: name each directory of each broker's log.dirs",
        .0.display()
    )]
    NotLogDirectory(PathBuf),
    #[error("{} is locked by a running broker: stop every broker of the source", .0.display())]
    Running(PathBuf),
    #[error(
        "{} and {} belong to different clusters: name the directories of one cluster",
        .0.display(), .1.display()
    )]
    DifferentClusters(PathBuf, PathBuf),
    #[error("{} and {} are the same log directory: name it once", .0.display(), .1.display())]
    DuplicateDirectory(PathBuf, PathBuf),
    #[error("the source has no topics: name the log directories of the brokers")]
    NoTopics,
    #[error("{flag} {value} matches nothing in the source: correct it, or leave it out")]
    Unmatched { flag: &'static str, value: String },
    #[error(
        "{partition} has no replica in the source (such partitions of the topic: {count}): \
         add the missing log directories, or pass --exclude-topic {}",
        partition.topic
    )]
    MissingPartition { partition: TopicPartition, count: usize },
    #[error(
        "{partition} has no directory on broker {broker}, which --topics lists as in sync: add \
         that broker's log directories, or describe the topics again after it has left the ISR"
    )]
    MissingReplica { partition: TopicPartition, broker: BrokerId },
    #[error(
        "group {group:?} is in {partition}, so that topic has more than the {count} partitions in \
         the source: add the missing log directories, or confirm the count with --topics"
    )]
    MissingOffsetsPartition { group: String, partition: TopicPartition, count: usize },
    #[error(
        "{} has topic id {found}, but topic {topic} has id {expected} in {known_from}, so one of \
         them is left from a deleted topic: pass --ignore-replica with the stale directory",
        path.display()
    )]
    StaleReplica {
        topic: TopicName,
        path: PathBuf,
        found: TopicId,
        expected: TopicId,
        known_from: String,
    },
    #[error(
        "topics {0} and {1} have the same topic id, so one is a copy of the other's directories: \
         pass --exclude-topic with the copy"
    )]
    DuplicateTopicId(TopicName, TopicName),
    #[error(
        "{subject} is in the source, but not in {flag}: describe all topics, as a user who may \
         see them all, or pass --exclude-topic {topic}"
    )]
    Undescribed { topic: TopicName, subject: String, flag: &'static str },
    #[error(
        "topic {0} uses tiered storage, so the log directories lack its older records: copy it \
         with `ottla mirror`, and pass --exclude-topic {0}"
    )]
    Tiered(TopicName),
    #[error("topic {topic}: {reason}: correct the value in --topic-configs")]
    InvalidConfig { topic: TopicName, reason: String },
    #[error(
        "topic {topic} inherits {key} from Kafka's brokers, whose value is unknown, and \
         {consequence}: describe the topics with `kafka-configs.sh --all`, or add {key} to the \
         topic in --topic-configs"
    )]
    UnknownDefault { topic: TopicName, key: &'static str, consequence: String },
    #[error(
        "{partition}: {} is corrupt at byte {position} ({reason}): if another replica is intact, \
         pass --ignore-replica with this file's directory; otherwise restore the file",
        path.display()
    )]
    Corrupt { partition: TopicPartition, path: PathBuf, position: u64, reason: String },
    #[error(
        "{partition}: {} has records in message format v{magic}, which Ottla does not read: copy \
         the topic with MirrorMaker 2, and pass --exclude-topic {}",
        path.display(), partition.topic
    )]
    OldFormat { partition: TopicPartition, path: PathBuf, magic: u8 },
    #[error(
        "{partition}: {} was stopped while it replaced a compacted segment: start and stop that \
         broker, or pass --ignore-replica with this directory",
        path.display()
    )]
    InterruptedCleaning { partition: TopicPartition, path: PathBuf },
    #[error(
        "{partition}: {} lacks the segment with offsets {from} to {to}: copy the directory again, \
         or pass --ignore-replica with it",
        path.display()
    )]
    MissingSegment { partition: TopicPartition, path: PathBuf, from: Offset, to: Offset },
    #[error(
        "{partition} ends at offset {end}, but the checkpoints of broker {broker} show that it \
         reached {reached}: add the missing log directories or copy them again, or start Kafka so \
         that it recovers, and stop it"
    )]
    MissingRecords { partition: TopicPartition, end: Offset, broker: BrokerId, reached: Offset },
    #[error(
        "{partition}: the replicas {} and {} diverge at offset {offset}: start Kafka, wait until \
         all replicas are in sync, and stop it; or pass --ignore-replica with the one to discard",
        first.display(), second.display()
    )]
    Diverged { partition: TopicPartition, first: PathBuf, second: PathBuf, offset: Offset },
    #[error(
        "{partition} has an open transaction of producer {producer} from offset {first_offset}: \
         start Kafka, let it end or time out, or abort it with kafka-transactions.sh, and stop Kafka"
    )]
    OpenTransaction { partition: TopicPartition, producer: ProducerId, first_offset: Offset },
    #[error(
        "{partition} has an open transaction of transactional id {id:?}, in state {state}: start \
         Kafka, let it end or time out, and stop Kafka"
    )]
    UnfinishedTransaction { partition: TopicPartition, id: String, state: &'static str },
    #[error(
        "{partition}: the record at offset {offset} cannot be decoded ({reason}): pass \
         --exclude-topic {} to import without that topic",
        partition.topic
    )]
    Undecodable { partition: TopicPartition, offset: Offset, reason: String },
    #[error(
        "{partition} has a {what} so high that no higher ones remain: pass --exclude-topic {}",
        partition.topic
    )]
    Exhausted { partition: TopicPartition, what: &'static str },
    #[error(
        "{} and {} overlap: give each node directories of its own, outside the source; with \
         nodes on several machines, select the local ones with --node",
        .0.display(), .1.display()
    )]
    Overlap(PathBuf, PathBuf),
    #[error(
        "{} is not empty: the import creates a new cluster, so move its files away, or change \
         log.dirs",
        .0.display()
    )]
    NotEmpty(PathBuf),
    #[error(
        "the file system of {} has {} MiB free, and the import needs {} MiB: add space, or lower \
         --replication-factor",
        path.display(), free >> 20, needed.div_ceil(1 << 20)
    )]
    NoSpace { path: PathBuf, free: u64, needed: u64 },
}

/// The problems and notes that the checks have collected.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) problems: Vec<Problem>,
    /// Facts that do not stop the import, but that the operator should know.
    pub(crate) notes: Vec<String>,
}

impl Findings {
    /// Fails if there is a problem.
    pub(crate) fn refuse(&mut self) -> Result<(), Error> {
        match self.problems.is_empty() {
            true => Ok(()),
            false => Err(Error::Refused(std::mem::take(&mut self.problems))),
        }
    }

    /// Collects the problems of a refusal, so that one run reports all of them.
    pub(crate) fn collect<T>(&mut self, result: Result<T, Error>) -> Result<Option<T>, Error> {
        match result {
            Ok(value) => Ok(Some(value)),
            Err(Error::Refused(problems)) => {
                self.problems.extend(problems);
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}
