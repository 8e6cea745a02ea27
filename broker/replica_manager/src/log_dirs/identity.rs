//! Finds the topic that a log belongs to. Its name is no evidence: a deleted topic may have had the
//! same one, and a file system may ignore case.

use std::path::Path;

use base::runtime::log::warn;
use protocol::{TopicId, TopicPartition, bug};
use storage::{LogDir, disk::Disk, formats};

use super::{LogDirHandle, LogManager};

/// The topic that a log's files name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Identity {
    Topic(TopicId),
    /// It has neither an id nor a segment, as after a crash during its creation.
    Blank,
    /// It has segments, but no readable id.
    Unknown,
}

/// Whether the file system takes names that differ only in case for the same. Writes nothing, so it
/// works on a full disk. Blocks.
pub(super) fn ignores_case(disk: &dyn Disk, dir: &LogDir) -> bool {
    disk.exists(&dir.path().join(formats::LOCK.to_ascii_uppercase())).unwrap_or(false)
}

impl LogManager {
    /// Identifies a closed log. `expected` is the topic that has its name, and `former` are those that
    /// had it. A missing or damaged `partition.metadata` is rewritten if the log's checksums name one
    /// of them. Blocks.
    pub(super) fn identify(
        &self,
        handle: &LogDirHandle,
        name: &TopicPartition,
        expected: Option<TopicId>,
        former: impl Iterator<Item = TopicId>,
    ) -> Result<Identity, storage::Error> {
        let recorded = match handle.dir.topic_id(name) {
            Err(storage::Error::Malformed { .. }) => None,
            read => read?,
        };
        if let Some(expected) = expected
            && recorded.is_some()
            && bug!(LogOpenedByTopicName)
        {
            return Ok(Identity::Topic(expected));
        }

        if let Some(expected) = expected
            && recorded.is_none()
            && bug!(LogWithoutIdAdoptedByName)
            && self.has_segments(&handle.log_path(name))?
        {
            return Ok(Identity::Topic(expected));
        }

        // The file has no checksum, so an unexpected id may be a damaged one.
        for candidate in expected.into_iter().chain(former) {
            if recorded == Some(candidate) {
                return Ok(Identity::Topic(candidate));
            }
            if handle.dir.restore_topic_id(name, candidate)? {
                warn!(partition = %name, "restored a damaged partition.metadata");
                return Ok(Identity::Topic(candidate));
            }
        }

        Ok(match recorded {
            Some(id) => Identity::Topic(id),
            None if self.has_segments(&handle.log_path(name))? => Identity::Unknown,
            None => Identity::Blank,
        })
    }

    fn has_segments(&self, path: &Path) -> Result<bool, storage::Error> {
        let io_error = |source| storage::Error::Io { path: path.to_owned(), source };
        let files = self.env.disk.list(path).map_err(io_error)?;
        Ok(files.iter().any(|file| file.name.ends_with(".log")))
    }
}

/// The error for a sole replica's log that nothing identifies. Only the operator can know its topic.
pub(super) fn unidentified_error(path: &Path, topic_id: TopicId) -> storage::Error {
    storage::Error::Malformed {
        path: path.join(formats::PARTITION_METADATA),
        reason: format!(
            "missing or damaged, so the log may be that of a deleted topic with the same name; if it \
             is this topic's, write the lines `version: 0` and `topic_id: {topic_id}` to the file, or \
             else move the directory away; then restart the broker"
        ),
    }
}
