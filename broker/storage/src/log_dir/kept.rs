//! Kept logs: logs that are set aside, because metadata from a disaster recovery does not know them.
//!
//! A kept log's directory has the suffix `-kept`, and one more file, with its name and offsets: the
//! checkpoints list logs by name, and another log may take that name.

use std::path::PathBuf;

use protocol::{LeaderEpoch, Offset, PartitionIndex, TopicId, TopicPartition, Uuid};

use super::{DELETED, LogDir, unique_name};
use crate::{
    Error,
    disk::{read_file, replace_file},
    properties,
};

const KEPT: &str = "-kept";
const DESCRIPTION: &str = "kept.properties";

/// A log that is set aside.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeptLog {
    /// The log's directory.
    pub path: PathBuf,
    /// The log's partition.
    pub partition: TopicPartition,
    /// The id of its topic.
    pub topic_id: TopicId,
    /// `None` if the log could not be opened when it was set aside.
    pub extent: Option<LogExtent>,
}

/// The offsets of a closed log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogExtent {
    /// The first offset.
    pub log_start_offset: Offset,
    /// The offset after the last record.
    pub log_end_offset: Offset,
    /// The high watermark.
    pub high_watermark: Offset,
    /// The leader epoch of the last record; -1 if there is none.
    pub last_epoch: LeaderEpoch,
    /// The first offset of that epoch in the log.
    pub last_epoch_start: Offset,
}

impl KeptLog {
    fn format(&self) -> String {
        let (topic, index) =
            (properties::escape(self.partition.topic.as_str()), self.partition.partition);
        let mut text =
            format!("version=1\ntopic={topic}\npartition={index}\ntopic.id={}\n", self.topic_id);
        if let Some(extent) = self.extent {
            text += &format!(
                "log.start.offset={}\nlog.end.offset={}\nhigh.watermark={}\nlast.epoch={}\n\
                 last.epoch.start={}\n",
                extent.log_start_offset,
                extent.log_end_offset,
                extent.high_watermark,
                extent.last_epoch,
                extent.last_epoch_start
            );
        }
        text
    }

    fn parse(path: PathBuf, text: &str) -> Option<Self> {
        let properties = properties::parse(text).ok()?;
        let value = |key: &str| Some(properties.iter().find(|it| it.key == key)?.value.as_str());
        let offset = |key: &str| value(key)?.parse().ok().map(Offset);
        value("version").filter(|version| *version == "1")?;
        let extent = || {
            Some(LogExtent {
                log_start_offset: offset("log.start.offset")?,
                log_end_offset: offset("log.end.offset")?,
                high_watermark: offset("high.watermark")?,
                last_epoch: LeaderEpoch(value("last.epoch")?.parse().ok()?),
                last_epoch_start: offset("last.epoch.start")?,
            })
        };
        let index = PartitionIndex(value("partition")?.parse().ok()?);
        let partition = TopicPartition { topic: value("topic")?.into(), partition: index };
        Some(Self { path, partition, topic_id: value("topic.id")?.parse().ok()?, extent: extent() })
    }
}

impl LogDir {
    /// Sets a closed log aside, durably. `unique` distinguishes it from other logs of that name.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn keep_log(
        &self,
        partition: &TopicPartition,
        topic_id: TopicId,
        extent: Option<LogExtent>,
        unique: Uuid,
    ) -> Result<KeptLog, Error> {
        self.before_write()?;
        self.replay_journal(partition)?;
        let path = self.path.join(unique_name(partition, unique, KEPT));
        let kept = KeptLog { path, partition: partition.clone(), topic_id, extent };
        let file = self.log_path(partition).join(DESCRIPTION);
        self.check(&file, replace_file(self.disk(), &file, kept.format().as_bytes()))?;
        self.rename_log_dir(partition, &kept.path)?;
        // The rename may have skipped its sync, but this one must not be undone.
        self.sync_entries()?;
        Ok(kept)
    }

    /// Lists the kept logs. One whose description is missing or damaged is an [`Error::Malformed`].
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn kept_logs(&self) -> Result<Vec<Result<KeptLog, Error>>, Error> {
        self.ensure_online()?;
        let mut logs = Vec::new();
        for entry in self.check(&self.path, self.disk().list(&self.path))? {
            if entry.is_dir && entry.name.ends_with(KEPT) {
                let dir = self.path.join(entry.name);
                let path = dir.join(DESCRIPTION);
                let bytes = self.check(&path, read_file(self.disk(), &path))?.unwrap_or_default();
                let reason = "it does not describe a kept log".to_owned();
                let log = KeptLog::parse(dir, &properties::decode(&bytes));
                logs.push(log.ok_or(Error::Malformed { path, reason }));
            }
        }
        Ok(logs)
    }

    /// Moves a kept log back, durably. No other log may have its name.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn restore_log(&self, log: &KeptLog) -> Result<(), Error> {
        let KeptLog { path, partition, extent, .. } = log;
        self.before_write()?;
        for checkpoint in self.checkpoints() {
            self.check(checkpoint.path(), checkpoint.remove(self.disk(), partition))?;
        }
        if let Some(extent) = extent {
            self.set_recovery_point(partition, extent.log_end_offset);
            self.set_log_start_offset(partition, extent.log_start_offset);
            self.set_high_watermark(partition, extent.high_watermark);
            self.checkpoint()?;
            self.checkpoint_high_watermarks()?;
        }
        self.check(path, self.disk().rename(path, &self.log_path(partition)))?;
        self.sync_entries()?;
        self.remove_if_exists(&self.log_path(partition).join(DESCRIPTION)).map(drop)
    }

    /// Deletes a kept log, unless it was removed by hand.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn delete_kept_log(&self, log: &KeptLog, unique: Uuid) -> Result<(), Error> {
        self.ensure_online()?;
        if !self.check(&log.path, self.disk().exists(&log.path))? {
            return Ok(());
        }
        let deleted = self.path.join(unique_name(&log.partition, unique, DELETED));
        self.check(&log.path, self.disk().rename(&log.path, &deleted))?;
        self.sync_entries()?;
        self.check(&deleted, self.disk().remove_dir_all(&deleted))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use protocol::Timestamp;

    use super::*;
    use crate::{LogConfig, disk::OsDisk};

    #[test]
    fn kept_log_frees_its_name_and_returns_with_its_offsets() {
        let root = tempfile::tempdir().unwrap();
        let dir = LogDir::open(Arc::new(OsDisk), root.path()).unwrap();
        // The name of a kept directory has no room for this topic's.
        let topic = "t".repeat(249).as_str().into();
        let partition = TopicPartition { topic, partition: PartitionIndex(3) };
        let keep = |id, extent| {
            drop(dir.create_log(&partition, Some(id), LogConfig::default(), Timestamp(0)).unwrap());
            dir.keep_log(&partition, id, extent, id).unwrap()
        };
        let kept_logs =
            || dir.kept_logs().unwrap().into_iter().map(Result::unwrap).collect::<Vec<_>>();
        let extent = LogExtent { high_watermark: Offset(7), ..LogExtent::default() };
        let logs = [keep(Uuid([1; 16]), Some(extent)), keep(Uuid([2; 16]), None)];
        assert_eq!(dir.partitions().unwrap(), []);
        assert_eq!(kept_logs(), logs);

        dir.restore_log(&logs[0]).unwrap();
        dir.delete_kept_log(&logs[1], Uuid::ZERO).unwrap();
        assert_eq!(dir.topic_id(&partition).unwrap(), Some(Uuid([1; 16])));
        assert_eq!(dir.durable_high_watermark(&partition), Some(Offset(7)));
        assert_eq!(kept_logs(), []);
    }
}
