//! Loss notices: the partitions whose elections may have lost records, kept until an operator
//! acknowledges them.
//!
//! A notice follows every lossy election. It also follows a complete comparison of the logs, which
//! is not lossy, because no replica has a record that the winner lacks: a power loss may have taken
//! the same unsynced records from all of them.
//!
//! A topic has one notice, which lists a partition once. So the size is bounded by the number of
//! partitions, however many elections there are. No election depends on a notice.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use protocol::{
    PartitionIndex, Timestamp, TopicId, TopicName,
    api::{
        acknowledge_loss_notices::AcknowledgeLossNoticesResponse,
        describe_loss_notices::{DescribeLossNoticesResponse, LossNotice},
    },
};
use rpds::RedBlackTreeMapSync as Tree;

use crate::{
    ClusterImage, Decision, MetadataRecord,
    record::{LogComparison, LossNoticeRecord, PartitionChangeRecord, RemoveLossNoticeRecord},
};

/// The unacknowledged notices of the existing topics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LossNotices {
    by_topic: Tree<TopicId, Arc<LossNoticeRecord>>,
}

impl LossNotices {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &LossNoticeRecord> {
        self.by_topic.values().map(|notice| &**notice)
    }

    pub(crate) fn add(&mut self, record: &LossNoticeRecord) {
        let mut notice = record.clone();
        if let Some(earlier) = self.by_topic.get(&record.topic_id) {
            notice.first_at = notice.first_at.min(earlier.first_at);
            notice.last_at = notice.last_at.max(earlier.last_at);

            notice.partitions.extend_from_slice(&earlier.partitions);
            notice.partitions.sort();
            notice.partitions.dedup();
        }
        self.by_topic.insert_mut(record.topic_id, Arc::new(notice));
    }

    pub(crate) fn remove(&mut self, id: TopicId) {
        self.by_topic.remove_mut(&id);
    }
}

impl ClusterImage {
    /// The notices for the elections among `records`, which were decided at the time `now` and after
    /// the index `applied`. This image already includes the records.
    #[must_use]
    pub fn raise_loss_notices(
        &self,
        records: &[MetadataRecord],
        now: Timestamp,
        applied: i64,
    ) -> Vec<MetadataRecord> {
        let mut elected: BTreeMap<TopicId, BTreeSet<PartitionIndex>> = BTreeMap::new();
        for record in records {
            if let MetadataRecord::PartitionChange(change) = record
                && may_have_lost_records(change)
                && self.topics().by_id(change.topic_id).is_some()
            {
                elected.entry(change.topic_id).or_default().insert(change.partition);
            }
        }

        let notices = elected.into_iter().map(|(topic_id, partitions)| LossNoticeRecord {
            topic_id,
            partitions: Vec::from_iter(partitions),
            first_at: now,
            last_at: now,
            revision: applied,
        });
        notices.map(MetadataRecord::from).collect()
    }

    /// The notices, each with the name of its topic.
    pub fn loss_notices(&self) -> impl Iterator<Item = (&TopicName, &LossNoticeRecord)> {
        self.loss_notices.iter().filter_map(|notice| {
            let topic = self.topics().by_id(notice.topic_id)?;
            Some((&topic.name, notice))
        })
    }

    /// The totals of the selected topics' notices, and the latest `notices_max` of them.
    #[must_use]
    pub fn describe_loss_notices(
        &self,
        is_selected: impl Fn(&TopicName) -> bool,
        notices_max: usize,
    ) -> DescribeLossNoticesResponse {
        let mut selected: Vec<_> =
            self.loss_notices().filter(|&(topic, _)| is_selected(topic)).collect();
        selected.sort_by_key(|&(topic, notice)| (Reverse(notice.last_at), topic));

        let all = || selected.iter().map(|&(_, notice)| notice);
        let listed = selected.iter().take(notices_max).map(|&(topic, notice)| LossNotice {
            topic: topic.clone(),
            partitions: notice.partitions.clone(),
            first_at: notice.first_at,
            last_at: notice.last_at,
        });
        DescribeLossNoticesResponse {
            topic_count: wire_count(selected.len()),
            partition_count: wire_count(all().map(|notice| notice.partitions.len()).sum()),
            first_at: all().map(|notice| notice.first_at).min().unwrap_or_default(),
            last_at: all().map(|notice| notice.last_at).max().unwrap_or_default(),
            revision: all().map(|notice| notice.revision).max().unwrap_or(-1),
            notices: listed.collect(),
            ..DescribeLossNoticesResponse::default()
        }
    }

    /// Removes the notices of these topics. One above `revision` stays: the operator has not seen
    /// its latest election.
    pub fn acknowledge_loss_notices(
        &self,
        topics: &BTreeSet<TopicId>,
        revision: i64,
    ) -> Decision<AcknowledgeLossNoticesResponse> {
        let mut records: Vec<MetadataRecord> = Vec::new();
        let mut partitions = 0;
        for notice in topics.iter().filter_map(|id| self.loss_notices.by_topic.get(id)) {
            if notice.revision <= revision {
                partitions += notice.partitions.len();
                records.push(RemoveLossNoticeRecord { topic_id: notice.topic_id }.into());
            }
        }

        let response = AcknowledgeLossNoticesResponse {
            topic_count: wire_count(records.len()),
            partition_count: wire_count(partitions),
            ..AcknowledgeLossNoticesResponse::default()
        };
        Decision { records, response }
    }
}

fn may_have_lost_records(change: &PartitionChangeRecord) -> bool {
    change.lossy_epoch.is_some()
        || (change.comparison == LogComparison::Complete && !change.is_lossless)
}

fn wire_count(count: usize) -> i32 {
    i32::try_from(count).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests;
