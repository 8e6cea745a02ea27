//! The restore of topics from the bucket, as an extension of CreateTopics.

use std::collections::BTreeSet;

use protocol::{ErrorCode, ProducerId, TopicId, api::create_topics::RestoreSource};

use super::prefixes::PrefixUses;
use crate::{
    ClusterImage, LeaderRecoveryState, MetadataRecord, Refusal,
    config::REMOTE_STORAGE_ENABLE,
    decide::producer_ids::new_range,
    generation::advance::advanced_epoch,
    record::{PartitionRecord, ProducerIdsRecord, RemoteLogRecord},
};

/// The longest prefix. With the rest of a key, it stays within the stores' limit of 1024 bytes.
const PREFIX_BYTES_MAX: usize = 512;

/// The most prefixes that a topic owns. Each restore of a restored topic adds one.
const OWNED_PREFIXES_MAX: usize = 64;

/// The highest floor of producer ids, so that no request can use them up.
const PRODUCER_ID_FLOOR_MAX: ProducerId = ProducerId(i64::MAX / 2);

/// The state shared by the restores of one request.
pub(in crate::decide) struct Restorer<'a> {
    image: &'a ClusterImage,
    cluster_id: &'a str,
    /// Computed for the first restore, and extended by each.
    uses: Option<PrefixUses>,
    next_producer_id: ProducerId,
}

impl<'a> Restorer<'a> {
    pub(in crate::decide) fn new(image: &'a ClusterImage, cluster_id: &'a str) -> Self {
        Self { image, cluster_id, uses: None, next_producer_id: image.next_producer_id() }
    }

    /// Makes a new topic continue `restore`. Returns the record that starts a new range of producer
    /// ids, unless the cluster has its own above the floor.
    pub(in crate::decide) fn restore(
        &mut self,
        restore: &RestoreSource,
        log: Option<&mut RemoteLogRecord>,
        partitions: &mut [PartitionRecord],
    ) -> Result<Option<MetadataRecord>, Refusal> {
        let Some(log) = log else {
            let message = format!("A restored topic needs {REMOTE_STORAGE_ENABLE}=true.");
            return Err(Refusal::new(ErrorCode::InvalidConfig, message));
        };
        let (image, cluster_id) = (self.image, self.cluster_id);
        let uses = self.uses.get_or_insert_with(|| PrefixUses::of(image, cluster_id));
        check_numbers(restore, partitions.len())
            .and_then(|()| check_prefixes(restore, uses, image, cluster_id))
            .map_err(|message| Refusal::new(ErrorCode::InvalidRequest, message))?;
        log.source = Some(restore.source.clone());
        log.source_partitions.clone_from(&restore.source_partitions);
        log.owned.clone_from(&restore.owned);
        log.owned.sort();
        log.owned.dedup();
        uses.add(log, cluster_id);
        for partition in partitions {
            // No replica has the records yet. The leader gets them from the bucket before it serves.
            partition.isr = vec![partition.leader];
            partition.leader_recovery_state = LeaderRecoveryState::Recovering;
            partition.leader_epoch = restore.leader_epoch;
        }

        // The source may have given out any number of ids that its bucket does not show.
        let range = new_range(self.next_producer_id, restore.next_producer_id, log.topic_id);
        Ok(range.map(|next_producer_id| {
            self.next_producer_id = next_producer_id;
            ProducerIdsRecord { next_producer_id, ..ProducerIdsRecord::default() }.into()
        }))
    }
}

impl ClusterImage {
    /// Lets a restored topic delete its source's objects, once none of its leaders still needs the source's manifest.
    pub(super) fn own_objects(
        &self,
        topic_id: TopicId,
        prefixes: &[String],
        cluster_id: &str,
    ) -> Result<Vec<MetadataRecord>, String> {
        let log = self
            .remote_logs()
            .active(topic_id)
            .filter(|log| log.source.as_ref().is_some_and(|it| prefixes.contains(it)));
        let (log, topic) = log
            .zip(self.topics().by_id(topic_id))
            .ok_or("The topic was not restored from these prefixes.")?;
        let is_restored = |(index, _)| self.recorded_log_start((topic_id, index)).is_some();
        if !topic.partitions().all(is_restored) {
            return Err(format!("The restore of topic {} is not complete.", topic.name));
        }

        let owned = Vec::from_iter(BTreeSet::from_iter(prefixes.iter().chain(&log.owned).cloned()));
        let mut others = self.clone();
        // The deleted topic of an earlier attempt needs none of the objects, unless a topic was restored from it.
        let is_source = |it: &RemoteLogRecord| {
            self.remote_logs().all_active().any(|log| log.source == Some(it.prefix(cluster_id)))
        };
        let attempts = self
            .remote_logs()
            .deleting()
            .chain(self.remote_logs().all_trashed())
            .filter(|it| it.source == log.source && it.owned.is_empty() && !is_source(it));
        attempts.chain([log]).for_each(|it| others.replay(&super::deleted(it).into()));
        check_owned(&owned, &PrefixUses::of(&others, cluster_id), self, cluster_id)?;

        Ok(vec![RemoteLogRecord { owned, ..RemoteLogRecord::clone(log) }.into()])
    }
}

fn check_numbers(restore: &RestoreSource, partition_count: usize) -> Result<(), String> {
    let (epoch, floor) = (restore.leader_epoch, restore.next_producer_id);
    if epoch.0 < 1 || advanced_epoch(epoch.0, 1).is_none() {
        return Err(format!(
            "A restored topic cannot start at leader epoch {epoch}: it must exceed the source's \
             epochs, and leave room for elections."
        ));
    }
    if floor > PRODUCER_ID_FLOOR_MAX {
        return Err(format!("The next producer id {floor} exceeds {PRODUCER_ID_FLOOR_MAX}."));
    }
    let indexes = restore.source_partitions.iter().flatten().map(|it| i64::from(it.source_index.0));
    let end = i64::try_from(partition_count).unwrap_or(i64::MAX);
    if ![-1].into_iter().chain(indexes).chain([end]).is_sorted_by(|a, b| a < b) {
        return Err(
            "The source's partitions must be those of the topic, in ascending order.".to_owned()
        );
    }
    Ok(())
}

fn check_prefixes(
    restore: &RestoreSource,
    uses: &PrefixUses,
    image: &ClusterImage,
    cluster_id: &str,
) -> Result<(), String> {
    let source = &restore.source;
    parse_prefix(source)?;
    if uses.get(source).is_some_and(|usage| usage.is_doomed) {
        return Err(format!("Cannot restore from {source}: this cluster is deleting its objects."));
    }
    check_owned(&restore.owned, uses, image, cluster_id)
}

fn check_owned(
    owned: &[String],
    uses: &PrefixUses,
    image: &ClusterImage,
    cluster_id: &str,
) -> Result<(), String> {
    if owned.len() > OWNED_PREFIXES_MAX {
        return Err(format!("A restored topic can own at most {OWNED_PREFIXES_MAX} prefixes."));
    }
    for prefix in owned {
        let (cluster, topic_id) = parse_prefix(prefix)?;
        // An existing or undeleted topic may come to use any of its prefixes.
        let is_of_topic = cluster == cluster_id && image.exists_or_is_restorable(topic_id);
        if is_of_topic || uses.get(prefix).is_some() {
            return Err(format!(
                "Cannot own {prefix}: another topic of this cluster uses its objects."
            ));
        }
    }
    Ok(())
}

/// The cluster id and the topic id of a [`RemoteLogRecord::prefix`]. Any other text could name
/// objects that belong to no remote log, or to many.
fn parse_prefix(prefix: &str) -> Result<(&str, TopicId), String> {
    if prefix.len() > PREFIX_BYTES_MAX {
        return Err(format!("A prefix can have at most {PREFIX_BYTES_MAX} bytes."));
    }
    let parse = || {
        let (cluster, last) = prefix.rsplit_once('/')?;
        let (topic_id, generation) = last.split_once('.').unwrap_or((last, "0"));
        let (topic_id, generation) = (topic_id.parse().ok()?, generation.parse().ok()?);
        let log = RemoteLogRecord { topic_id, generation, ..RemoteLogRecord::default() };
        let is_plain = !cluster.contains(char::is_control)
            && !cluster.split('/').any(|name| matches!(name, "" | "." | ".."));
        (is_plain && generation >= 0 && log.prefix(cluster) == prefix)
            .then_some((cluster, topic_id))
    };
    parse().ok_or_else(|| {
        format!(
            "The prefix {prefix:?} is not CLUSTER_ID/TOPIC_ID or CLUSTER_ID/TOPIC_ID.GENERATION."
        )
    })
}
