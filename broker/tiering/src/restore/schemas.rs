//! The choice among the snapshots of the schemas that one life has left.

use std::collections::{BTreeMap, BTreeSet};

use crate::{ObjectId, SchemasUpload, UploadDirectory};

/// A snapshot in the bucket.
#[derive(Clone, Debug)]
pub struct SchemasSnapshot {
    /// Its directory, which stands for one topic `_schemas`.
    pub directory: UploadDirectory,
    /// The id in its key.
    pub id: ObjectId,
    /// Its content, or the reason why it is unreadable.
    pub upload: Result<SchemasUpload, String>,
}

impl SchemasSnapshot {
    /// Removes the snapshot of the registry that served last. An unreadable one that may be it takes precedence.
    ///
    /// Keys order the snapshots of one topic, except for those that a later one keeps: a history that was rolled back
    /// may have had higher epochs. Only the time orders different topics.
    pub fn take_latest(snapshots: &mut Vec<Self>) -> Option<Self> {
        let mut kept = BTreeSet::new();
        for snapshot in snapshots.iter() {
            let ids = snapshot.upload.iter().flat_map(|upload| &upload.descent.kept);
            kept.extend(ids.map(|id| (&snapshot.directory, *id)));
        }

        let mut ascending: Vec<_> = snapshots.iter().enumerate().collect();
        ascending.sort_by_key(|(_, snapshot)| {
            (!kept.contains(&(&snapshot.directory, snapshot.id)), snapshot.id)
        });
        let mut latest_by_topic = BTreeMap::new();
        for (at, snapshot) in ascending {
            let time = snapshot.upload.as_ref().map_or(i64::MAX, |upload| upload.uploaded_at.0);
            latest_by_topic.insert(snapshot.directory.topic_id, (time, at));
        }

        let (_, at) = latest_by_topic.into_values().max()?;
        Some(snapshots.remove(at))
    }
}

#[cfg(test)]
mod tests {
    use protocol::{PartitionIndex, Timestamp, Uuid};

    use super::*;
    use crate::{Descent, UploadKind, test_data::id};

    /// A snapshot that keeps those of the epochs in `kept`.
    fn snapshot(topic: u8, epoch: i32, time: i64, kept: &[i32]) -> SchemasSnapshot {
        let directory = UploadDirectory {
            cluster_id: "c".to_owned(),
            kind: UploadKind::Schemas,
            topic_id: Uuid([topic; 16]),
            shard: PartitionIndex(0),
        };
        let kept = kept.iter().map(|epoch| id(*epoch, 0)).collect();
        let upload = SchemasUpload {
            uploaded_at: Timestamp(time),
            records: Vec::new(),
            descent: Descent { kept, ..Descent::default() },
        };
        SchemasSnapshot { directory, id: id(epoch, 0), upload: Ok(upload) }
    }

    fn damaged(epoch: i32) -> SchemasSnapshot {
        SchemasSnapshot { upload: Err("damaged".to_owned()), ..snapshot(1, epoch, 0, &[]) }
    }

    fn latest_epoch(mut snapshots: Vec<SchemasSnapshot>) -> i32 {
        SchemasSnapshot::take_latest(&mut snapshots).unwrap().id.leader_epoch.0
    }

    #[test]
    fn highest_key_wins_unless_another_snapshot_keeps_it() {
        assert_eq!(latest_epoch(vec![snapshot(1, 2, 20, &[]), snapshot(1, 5, 10, &[])]), 5);
        assert_eq!(latest_epoch(vec![snapshot(1, 2, 20, &[5]), snapshot(1, 5, 10, &[])]), 2);
    }

    #[test]
    fn time_orders_the_topics() {
        assert_eq!(latest_epoch(vec![snapshot(1, 2, 20, &[]), snapshot(2, 5, 10, &[2])]), 2);
    }

    #[test]
    fn damaged_snapshot_counts_only_if_it_may_be_the_latest() {
        assert_eq!(latest_epoch(vec![snapshot(1, 2, 20, &[]), damaged(5)]), 5);
        assert_eq!(latest_epoch(vec![snapshot(1, 2, 20, &[5]), damaged(5), damaged(1)]), 2);
    }
}
