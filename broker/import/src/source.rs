//! Lists the source's log directories, and reads their small files. Nothing is opened for writing.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::ErrorKind,
    path::{Path, PathBuf},
    time::SystemTime,
};

use protocol::{BrokerId, Offset, TopicId, TopicPartition};
use rustix::{
    fs::{FlockOperation, fcntl_lock, flock},
    io::Errno,
};
use storage::{
    EpochEntry,
    disk::{Disk as _, OsDisk, read_file},
    formats::{self, Offsets},
    properties,
};

use crate::{Error, Problem, error::at};

/// One log directory of a broker.
#[derive(Debug, Default)]
pub(crate) struct SourceDir {
    pub(crate) path: PathBuf,
    /// `None` in directories of old ZooKeeper clusters.
    pub(crate) cluster_id: Option<String>,
    /// `directory.id`, or else the canonical path.
    pub(crate) identity: String,
    pub(crate) broker: BrokerId,
    pub(crate) was_closed_cleanly: bool,
    pub(crate) subdirectories: Vec<String>,
    pub(crate) high_watermarks: Offsets,
    recovery_points: Offsets,
    log_start_offsets: Offsets,
    cleaner_offsets: Offsets,
    /// Holds shared locks, so that no broker starts on the directory.
    _lock: Option<File>,
}

/// One partition directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Replica {
    pub(crate) path: PathBuf,
    pub(crate) broker: BrokerId,
    /// Whether the operator ruled it out. Its files are then not read.
    pub(crate) is_ignored: bool,
    pub(crate) topic_id: Option<TopicId>,
    pub(crate) was_closed_cleanly: bool,
    /// Kafka checkpoints a log start offset only if it is above the first segment's base offset.
    pub(crate) checkpointed_start: Option<Offset>,
    /// The higher of the checkpointed high watermark and recovery point.
    pub(crate) checkpointed_end: Option<Offset>,
    pub(crate) cleaner_offset: Option<Offset>,
    /// The content of `leader-epoch-checkpoint`; empty if that is missing or malformed.
    pub(crate) checkpointed_epochs: Vec<EpochEntry>,
    pub(crate) files: Files,
}

/// The files of a partition directory that the import depends on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Files {
    /// In ascending order.
    pub(crate) segments: Vec<SegmentFile>,
    pub(crate) snapshots: Vec<PathBuf>,
    pub(crate) has_swap: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SegmentFile {
    pub(crate) base_offset: Offset,
    pub(crate) size: u64,
    pub(crate) modified: SystemTime,
}

impl SourceDir {
    /// Locks and lists a log directory.
    pub(crate) fn open(path: &Path) -> Result<Self, Error> {
        let entries = OsDisk.list(path).map_err(at(path))?;
        let meta = read_meta_properties(&path.join(formats::META_PROPERTIES))?;
        let broker = meta.get("node.id").or_else(|| meta.get("broker.id"));
        let broker = broker.and_then(|id| id.parse().ok()).map(BrokerId);
        let broker = broker.ok_or_else(|| Problem::NotLogDirectory(path.to_owned()))?;
        let lock = lock(path)?;
        let checkpoint = |name| -> Result<Offsets, Error> {
            let path = path.join(name);
            // Kafka creates each checkpoint as an empty file.
            let bytes = read(&path)?.filter(|bytes| !bytes.is_empty());
            let parsed = bytes.map(|bytes| formats::parse_offsets(&path, &bytes));
            Ok(parsed.transpose()?.unwrap_or_default())
        };
        let canonical = fs::canonicalize(path).map_err(at(path))?.display().to_string();
        Ok(Self {
            path: path.to_owned(),
            cluster_id: meta.get("cluster.id").cloned(),
            identity: meta.get("directory.id").cloned().unwrap_or(canonical),
            broker,
            was_closed_cleanly: entries.iter().any(|entry| entry.name == formats::CLEAN_SHUTDOWN),
            subdirectories: entries.into_iter().filter(|it| it.is_dir).map(|it| it.name).collect(),
            high_watermarks: checkpoint(formats::HIGH_WATERMARKS)?,
            recovery_points: checkpoint(formats::RECOVERY_POINTS)?,
            log_start_offsets: checkpoint(formats::LOG_START_OFFSETS)?,
            cleaner_offsets: checkpoint(formats::CLEANER_OFFSETS)?,
            _lock: lock,
        })
    }

    /// Reads a partition's directory, except for its segments and snapshots.
    pub(crate) fn replica(&self, partition: &TopicPartition) -> Result<Replica, Error> {
        let path = self.path.join(partition.to_string());
        let metadata = path.join(formats::PARTITION_METADATA);
        // Kafka writes the file late, so a crash may leave it empty.
        let topic_id = read(&metadata)?.filter(|bytes| !bytes.is_empty());
        let topic_id = topic_id.map(|bytes| formats::parse_topic_id(&metadata, &bytes));
        let epochs = read(&path.join(formats::LEADER_EPOCHS))?;
        let offset = |checkpoint: &Offsets| checkpoint.get(partition).copied();
        Ok(Replica {
            broker: self.broker,
            is_ignored: false,
            topic_id: topic_id.transpose()?.filter(|id| *id != TopicId::ZERO),
            was_closed_cleanly: self.was_closed_cleanly,
            checkpointed_start: offset(&self.log_start_offsets),
            checkpointed_end: offset(&self.high_watermarks).max(offset(&self.recovery_points)),
            cleaner_offset: offset(&self.cleaner_offsets),
            checkpointed_epochs: epochs
                .and_then(|it| formats::parse_epochs(&it))
                .unwrap_or_default(),
            files: Files::list(&path)?,
            path,
        })
    }
}

impl Replica {
    pub(crate) fn segment_path(&self, base_offset: Offset) -> PathBuf {
        self.path.join(formats::segment_file_name(base_offset, "log"))
    }
}

impl Files {
    pub(crate) fn list(path: &Path) -> Result<Self, Error> {
        let mut files = Self::default();
        for entry in OsDisk.list(path).map_err(at(path))? {
            let path = path.join(&entry.name);
            match formats::parse_segment_file_name(&entry.name) {
                Some((base_offset, "log")) => {
                    let metadata = fs::metadata(&path).map_err(at(&path))?;
                    let modified = metadata.modified().map_err(at(&path))?;
                    files.segments.push(SegmentFile {
                        base_offset,
                        size: metadata.len(),
                        modified,
                    });
                }
                Some((_, "snapshot")) => files.snapshots.push(path),
                Some((_, "log.swap")) => files.has_swap = true,
                _ => {}
            }
        }
        Ok(files)
    }
}

pub(crate) fn read(path: &Path) -> Result<Option<Vec<u8>>, Error> {
    read_file(&OsDisk, path).map_err(at(path))
}

/// The keys of a `meta.properties` of any version: ZooKeeper clusters have version 0.
fn read_meta_properties(path: &Path) -> Result<BTreeMap<String, String>, Error> {
    let text = properties::decode(&read(path)?.unwrap_or_default());
    let parsed = properties::parse(&text).unwrap_or_default();
    Ok(parsed.into_iter().map(|property| (property.key, property.value)).collect())
}

/// Takes shared locks on `.lock`, which fails while a broker runs: Kafka holds an `fcntl` lock, and
/// Ottla an `flock`. Kafka deletes the file in a clean shutdown.
pub(crate) fn lock(directory: &Path) -> Result<Option<File>, Error> {
    let path = directory.join(formats::LOCK);
    let file = match File::open(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(at(&path))?,
    };
    let shared = FlockOperation::NonBlockingLockShared;
    // Other errors mean a file system without locks. A running broker then shows as changed files.
    let is_held = |result: Result<(), Errno>| matches!(result, Err(Errno::AGAIN | Errno::ACCESS));
    if is_held(fcntl_lock(&file, shared)) || is_held(flock(&file, shared)) {
        return Err(Problem::Running(directory.to_owned()).into());
    }
    Ok(Some(file))
}
