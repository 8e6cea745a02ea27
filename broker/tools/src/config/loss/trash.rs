//! The records of deleted topics that a shorter stay in the trash gives up.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use client::{
    Cluster,
    admin::{ConfigChange, Operation},
};
use controller::join::join_all;
use protocol::{
    BrokerId, Timestamp,
    api::{
        describe_configs::{SOURCE_DEFAULT, SOURCE_STATIC_BROKER},
        describe_trash::{DELETED_TOPIC, DescribeTrashRequest, TrashEntryDescription, UNVERIFIED},
    },
};
use tokio::time::timeout;

use super::describe_broker_keys;
use crate::{best_effort::BestEffort, record_count::RecordCount, trash::deleted_topics};

/// The broker key for how long a deleted topic stays in the trash.
pub(super) const RETENTION_KEY: &str = "ottla.deleted.topic.retention.ms";

/// How long an unavailable controller delays the change.
const DESCRIBE_TIME_MAX: Duration = Duration::from_secs(2);

/// Counts the records that `change` to [`RETENTION_KEY`] erases, on the brokers that respond.
pub(super) async fn count(
    cluster: &Cluster,
    requests: &BestEffort,
    change: &ConfigChange,
    now: Timestamp,
) -> RecordCount {
    let brokers: Vec<_> = cluster.brokers().into_iter().map(|broker| broker.id).collect();
    let value = match (&change.operation, brokers.first()) {
        (Operation::Set(value), _) => Some(value.clone()),
        (_, Some(id)) => value_without_override(requests, *id).await,
        (_, None) => None,
    };
    let retention_ms = value.and_then(|text| text.trim().parse::<i64>().ok());
    let Some(retention_ms) = retention_ms.filter(|ms| *ms >= 0) else {
        return RecordCount::default();
    };

    let request = DescribeTrashRequest { topic_ids: None, ..Default::default() };
    let mut calls = Vec::new();
    for id in brokers {
        calls.push(requests.call_briefly(id, &request));
    }
    let responses = join_all(calls).await.into_iter().flatten();

    let directories = responses.flat_map(|response| response.directories);
    let entries = directories.flat_map(|directory| directory.entries);
    let time = Timestamp(now.0.saturating_sub(retention_ms));
    let mut records = count_deleted_by(entries, time);

    // The entries do not show the records in the bucket.
    let topics = timeout(DESCRIBE_TIME_MAX, Box::pin(deleted_topics(cluster))).await;
    for topic in topics.ok().and_then(Result::ok).unwrap_or_default() {
        if topic.is_tiered && topic.deleted_at <= time {
            records += RecordCount::unknown(usize::try_from(topic.partition_count).unwrap_or(0));
        }
    }
    records
}

async fn value_without_override(requests: &BestEffort, id: BrokerId) -> Option<String> {
    let synonyms = describe_broker_keys(requests, id, vec![RETENTION_KEY.to_owned()]).await?;
    let mut synonyms = synonyms.into_iter();
    synonyms.find(|synonym| matches!(synonym.source, SOURCE_STATIC_BROKER | SOURCE_DEFAULT))?.value
}

/// The records of the topics that were deleted by `time`. Each partition counts with its longest copy.
fn count_deleted_by(
    entries: impl IntoIterator<Item = TrashEntryDescription>,
    time: Timestamp,
) -> RecordCount {
    let (mut longest, mut unread) = (BTreeMap::new(), BTreeSet::new());
    for entry in entries {
        if entry.class != DELETED_TOPIC || entry.trashed_at > time {
            continue;
        }

        let partition = (entry.topic_id, entry.partition_index);
        if entry.certainty == UNVERIFIED {
            unread.insert(partition);
        } else {
            let records = entry.log_end_offset.0.saturating_sub(entry.first_offset.0.max(0));
            let known = longest.entry(partition).or_insert(records);
            *known = records.max(*known);
        }
    }

    unread.retain(|partition| !longest.contains_key(partition));
    longest.into_values().map(RecordCount::exact).chain([RecordCount::unknown(unread.len())]).sum()
}

#[cfg(test)]
mod tests {
    use protocol::{Offset, PartitionIndex, api::describe_trash::POSSIBLE_LAST_COPY};

    use super::*;

    #[test]
    fn each_partition_of_an_old_deletion_counts_once() {
        let entry = |partition, end, trashed_at| TrashEntryDescription {
            class: DELETED_TOPIC,
            partition_index: PartitionIndex(partition),
            first_offset: Offset(10),
            log_end_offset: Offset(end),
            trashed_at: Timestamp(trashed_at),
            ..Default::default()
        };
        let entries = [
            entry(0, 30, 1),
            entry(0, 25, 2),
            entry(1, 15, 2),
            entry(2, 99, 3),
            TrashEntryDescription { class: POSSIBLE_LAST_COPY, ..entry(3, 99, 1) },
        ];
        assert_eq!(count_deleted_by(entries, Timestamp(2)), RecordCount::exact(25));
    }

    #[test]
    fn log_that_was_not_read_has_an_unknown_number_of_records() {
        let entry = TrashEntryDescription {
            class: DELETED_TOPIC,
            certainty: UNVERIFIED,
            trashed_at: Timestamp(1),
            ..Default::default()
        };
        assert_eq!(count_deleted_by([entry], Timestamp(2)), RecordCount::unknown(1));
    }
}
