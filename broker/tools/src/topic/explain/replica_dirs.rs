//! Reads the logs of offline partitions from the directories that `--replica-dir` names.

use std::{path::PathBuf, sync::Arc};

use protocol::{BrokerId, PartitionIndex, TopicId, TopicName, TopicPartition};
use storage::{MetaProperties, StoppedLog, StoppedLogDir, disk::OsDisk};
use tokio::time::Instant;

use super::facts::{EpochOffset, Log, LogSource};
use crate::Error;

/// The logs to look for.
pub(super) struct Search {
    pub(super) dirs: Vec<PathBuf>,
    pub(super) cluster_id: String,
    pub(super) topic: TopicName,
    pub(super) topic_id: TopicId,
    pub(super) partitions: Vec<PartitionIndex>,
    pub(super) deadline: Instant,
}

#[derive(Default)]
pub(super) struct Found {
    pub(super) logs: Vec<(PartitionIndex, BrokerId, Log)>,
    /// At most one for each directory.
    pub(super) notes: Vec<String>,
}

impl Search {
    /// Blocks.
    pub(super) fn run(&self) -> Result<Found, Error> {
        let mut found = Found::default();
        for dir in &self.dirs {
            let flag = format!("--replica-dir {}", dir.display());
            let invalid = |problem: String| Error::Usage(format!("{flag}: {problem}"));
            let meta = MetaProperties::read(&OsDisk, dir).map_err(|it| invalid(it.to_string()))?;
            let meta = meta.ok_or_else(|| {
                invalid("no meta.properties there".to_owned())
                    .with_tip("give one of the broker's log.dirs, not a partition's directory")
            })?;
            if meta.cluster_id != self.cluster_id {
                let (theirs, ours) = (meta.cluster_id.escape_debug(), &self.cluster_id);
                return Err(invalid(format!("it belongs to cluster {theirs}, not {ours}")));
            }
            let logs = StoppedLogDir::open(Arc::new(OsDisk), dir);
            let logs = logs.map_err(|error| invalid(error.to_string()))?;
            let (before, mut problem) = (found.logs.len(), None);
            let is_late = || Instant::now() >= self.deadline;
            for index in &self.partitions {
                let partition = TopicPartition { topic: self.topic.clone(), partition: *index };
                match logs.log(&partition, &is_late) {
                    _ if is_late() => {
                        problem = Some("not read completely; raise --timeout".to_owned());
                        break;
                    }
                    Ok(Some(log)) if log.topic_id.is_some_and(|id| id != self.topic_id) => {
                        problem = Some(format!("{partition} is of an earlier topic of that name"));
                    }
                    Ok(Some(log)) => found.logs.push((*index, meta.node_id, to_log(&log))),
                    Ok(None) => {}
                    Err(error) => problem = Some(error.to_string()),
                }
            }
            if found.logs.len() == before && !self.partitions.is_empty() {
                problem.get_or_insert_with(|| "it has none of the offline partitions".to_owned());
            }
            found.notes.extend(problem.map(|problem| format!("{flag}: {problem}")));
        }
        Ok(found)
    }
}

fn to_log(log: &StoppedLog) -> Log {
    let epochs = log.epochs.iter();
    let epochs = epochs.map(|it| EpochOffset { epoch: it.epoch.0, offset: it.start_offset.0 });
    Log {
        start: log.log_start_offset.0,
        end: log.log_end_offset.0,
        high_watermark: Some(log.high_watermark.0),
        leader_high_watermark: None,
        epochs: Some(epochs.collect()),
        source: LogSource::Directory,
    }
}
