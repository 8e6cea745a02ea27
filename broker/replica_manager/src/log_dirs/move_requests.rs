//! Decides AlterReplicaLogDirs: which replicas may move, and to which log directory.

use std::{collections::BTreeMap, sync::Arc};

use base::config::cordon::names_log_dir;
use metadata::ClusterImage;
use protocol::{ErrorCode, TopicPartition};

use super::{LogDirHandle, LogManager};
use crate::{Key, Partitions};

/// The reason why a replica does not move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveRefusal {
    UnknownPartition,
    UnknownLogDir,
    TargetOffline,
    TargetCordoned,
    TargetFull,
    NameCollision,
    ReplicaOffline,
    NoReplicaYet,
}

impl MoveRefusal {
    pub fn error_code(self) -> ErrorCode {
        match self {
            Self::UnknownPartition => ErrorCode::UnknownTopicOrPartition,
            Self::UnknownLogDir => ErrorCode::LogDirNotFound,
            Self::TargetCordoned | Self::NameCollision => ErrorCode::InvalidReplicaAssignment,
            Self::TargetOffline | Self::TargetFull | Self::ReplicaOffline => {
                ErrorCode::KafkaStorageError
            }
            Self::NoReplicaYet => ErrorCode::ReplicaNotAvailable,
        }
    }

    /// Empty for an unknown partition, so that a response stays proportional to its request.
    pub fn reason(self) -> &'static str {
        match self {
            Self::UnknownPartition => "",
            Self::UnknownLogDir => "the path is not one of this broker's log.dirs",
            Self::TargetOffline => "the target directory is offline",
            Self::TargetCordoned => "the target directory is cordoned (cordoned.log.dirs)",
            Self::TargetFull => {
                "the target directory lacks the free space (ottla.log.dir.free.bytes.min)"
            }
            Self::NameCollision => {
                "the target directory ignores case, and has a log whose name differs only in case"
            }
            Self::ReplicaOffline => "the replica is offline",
            Self::NoReplicaYet => {
                "this broker has no replica of the partition; one that it receives will be created \
                 in that directory"
            }
        }
    }
}

/// Checks that a directory can take `bytes` more of a moving replica. It holds for the whole move.
pub(super) fn check_target(target: &LogDirHandle, bytes: u64) -> Result<(), MoveRefusal> {
    if target.is_offline() {
        Err(MoveRefusal::TargetOffline)
    } else if target.is_cordoned() {
        Err(MoveRefusal::TargetCordoned)
    } else if !target.has_space_for(bytes) {
        Err(MoveRefusal::TargetFull)
    } else {
        Ok(())
    }
}

impl LogManager {
    /// Starts to move each replica to the directory with that path. A replica's current directory
    /// cancels its move.
    pub fn request_moves(
        &self,
        image: &ClusterImage,
        partitions: &Partitions,
        paths: BTreeMap<TopicPartition, &str>,
    ) -> Vec<(TopicPartition, Result<(), MoveRefusal>)> {
        self.moves.retain_preferred(|(topic_id, _)| image.topics().by_id(*topic_id).is_some());
        // The bytes that each moving replica has yet to write, and their sum for each directory.
        let (mut by_key, mut by_dir) = (BTreeMap::new(), vec![0_u64; self.dirs.len()]);
        for (key, request) in self.moves.all() {
            if let (Some(target), Ok(partition)) =
                (request.target, partitions.by_id(image, key.0, key.1))
            {
                let bytes = partition.size_in_bytes().saturating_sub(request.copied_bytes);
                by_dir[target] += bytes;
                by_key.insert(key, target);
            }
        }

        let mut request = |name: &TopicPartition, path| {
            let key = key_of(image, name).ok_or(MoveRefusal::UnknownPartition)?;
            let index = self.index_of_path(path)?;
            let target = &self.dirs[index];
            let partition = match partitions.by_id(image, key.0, key.1) {
                Ok(partition) if partition.is_online() => partition,
                Ok(_) | Err(ErrorCode::KafkaStorageError) => {
                    return Err(MoveRefusal::ReplicaOffline);
                }
                Err(_) => {
                    check_target(target, 0)?;
                    self.moves.prefer(key, index);
                    return Err(MoveRefusal::NoReplicaYet);
                }
            };
            if Arc::ptr_eq(partition.log_dir(), target) {
                // A switch that is under way completes, and the replica then moves back.
                self.moves.redirect(key, Some(index));
                return Ok(());
            }
            if self.locations.lock().collision(name, index).is_some() {
                return Err(MoveRefusal::NameCollision);
            }
            if by_key.get(&key) != Some(&index) {
                let bytes = by_dir[index].saturating_add(partition.size_in_bytes());
                check_target(target, bytes)?;
                by_dir[index] = bytes;
            }
            self.moves.set(key, name, Some(index));
            Ok(())
        };

        let decide = |(name, path)| {
            let result = request(&name, path);
            (name, result)
        };
        paths.into_iter().map(decide).collect()
    }

    fn index_of_path(&self, path: &str) -> Result<usize, MoveRefusal> {
        match self.dirs.iter().position(|dir| names_log_dir(path, dir.path())) {
            Some(index) => Ok(index),
            // It could not be opened at startup.
            None if self.config.log_dirs.iter().any(|dir| names_log_dir(path, dir)) => {
                Err(MoveRefusal::TargetOffline)
            }
            None => Err(MoveRefusal::UnknownLogDir),
        }
    }
}

fn key_of(image: &ClusterImage, name: &TopicPartition) -> Option<Key> {
    let topic = image.topics().get(name.topic.as_str())?;
    topic.partition(name.partition).map(|_| (topic.id, name.partition))
}
