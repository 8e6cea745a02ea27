//! The plan of a restore: the topics and group offsets that a cluster's objects hold.
//!
//! The caller runs a [`Survey`], reads the objects that it finds into an [`Inventory`], and gets a [`Plan`].

mod absent;
mod audit;
mod lives;
mod schemas;
mod survey;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use protocol::{
    GroupId, LeaderEpoch, Offset, PartitionIndex, ProducerId, Timestamp, TopicId, TopicName,
    TopicPartition, Uuid,
    api::create_topics::{RestoreSource, SourcePartition},
};

pub use self::{
    audit::Audit,
    lives::{Life, Lives},
    schemas::SchemasSnapshot,
    survey::Survey,
};
use crate::{
    DeletionMarker, Directory, ListedTopic, Manifest, ObjectId, OffsetsUpload, TopicDescription,
    TopicsUpload,
};

/// The distance between the highest tiered producer id and the new cluster's first. Producers whose records were
/// never tiered have higher ids, and may still be running.
pub const PRODUCER_ID_MARGIN: i64 = 1_000_000_000;

/// A manifest that describes more partitions is damaged.
const PARTITIONS_MAX: i32 = 1_000_000;

/// These configs name the old cluster's brokers.
const DROPPED_CONFIGS: [&str; 2] =
    ["follower.replication.throttled.replicas", "leader.replication.throttled.replicas"];

/// The retention of a topic whose manifests name none. The new cluster's defaults could expire its records at once.
const BUILT_IN_RETENTION: [(&str, &str); 3] =
    [("cleanup.policy", "delete"), ("retention.bytes", "-1"), ("retention.ms", "604800000")];

/// The topics and group offsets that a restore creates.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// Ascending by name.
    pub topics: Vec<TopicPlan>,
    /// The topics that cannot be restored.
    pub damaged: Vec<DamagedTopic>,
    /// The topics that are left out because they were in the trash, unless another has their name.
    pub deleted: Vec<TopicName>,
    /// The prefixes that have segments, but no manifest, like that of a topic that was being deleted.
    pub without_manifests: Vec<String>,
    /// The groups that have offsets in `topics`.
    pub groups: BTreeMap<GroupId, BTreeMap<TopicPartition, OffsetPlan>>,
    /// The time of the old cluster's list of topics. Without a list, the next two fields are empty.
    pub topics_listed_at: Option<Timestamp>,
    /// The topics of that list of which the bucket has no readable manifest.
    pub absent: Vec<ListedTopic>,
    /// Those of `groups` that keep state in topics that do not return, with these topics.
    pub lacking_state: BTreeMap<GroupId, Vec<TopicName>>,
}

/// One topic to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicPlan {
    /// The topic's name.
    pub name: TopicName,
    /// Its id in the old cluster.
    pub old_id: TopicId,
    /// Its replication factor in the old cluster.
    pub replication_factor: i16,
    /// Its own overrides, and the retention that it had.
    pub configs: BTreeMap<String, String>,
    /// The prefix of the remote log that it continues.
    pub source: String,
    /// The prefixes whose objects it may delete.
    pub owned: Vec<String>,
    /// The other remote logs with this topic name, which are not restored.
    pub superseded: Vec<String>,
    /// The first leader epoch of all partitions.
    pub leader_epoch: LeaderEpoch,
    /// The lowest producer id that the new cluster may hand out.
    pub next_producer_id: ProducerId,
    /// By index. A partition without a manifest is `None`, and comes back empty.
    pub partitions: Vec<Option<PartitionPlan>>,
    /// Whether an earlier run has created the topic.
    pub is_restored: bool,
    /// One message for each range of records that was tiered, and does not return.
    pub losses: Vec<String>,
    /// Whether a partition ends before its manifest does, because its last segments are incomplete.
    pub is_truncated: bool,
    /// Whether the source has records.
    has_records: bool,
}

impl TopicPlan {
    /// The source for CreateTopics. It owns no object yet, so the topic of a failed restore can be deleted.
    #[must_use]
    pub fn restore_source(&self) -> RestoreSource {
        let partitions =
            (0..).map(PartitionIndex).zip(&self.partitions).filter_map(|(source_index, plan)| {
                plan.map(|PartitionPlan { start_offset, end_offset, .. }| SourcePartition {
                    source_index,
                    start_offset,
                    end_offset,
                })
            });
        RestoreSource {
            source: self.source.clone(),
            owned: Vec::new(),
            leader_epoch: self.leader_epoch,
            next_producer_id: self.next_producer_id,
            source_partitions: Some(partitions.collect()),
        }
    }

    /// Whether the source has records, and the topic's retention removes or has removed all of them.
    #[must_use]
    pub fn is_expired(&self, now: Timestamp) -> bool {
        let deletes = self.configs.get("cleanup.policy").is_some_and(|it| it.contains("delete"));
        let ms = self.configs.get("retention.ms").and_then(|it| it.trim().parse::<i64>().ok());
        let newest = self.partitions.iter().flatten().filter_map(|it| it.last_timestamp).max();
        let is_empty = self.partitions.iter().flatten().all(|it| it.start_offset >= it.end_offset);
        (self.has_records && is_empty)
            || newest.zip(ms).is_some_and(|(newest, ms)| {
                deletes && (0..now.0.saturating_sub(newest.0)).contains(&ms)
            })
    }
}

/// The records with which a partition comes back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PartitionPlan {
    /// The log start offset.
    pub start_offset: Offset,
    /// The offset after the last tiered record.
    pub end_offset: Offset,
    /// The leader epoch of that record; -1 if it is unknown.
    pub last_epoch: LeaderEpoch,
    /// The largest timestamp in the last segment.
    pub last_timestamp: Option<Timestamp>,
    /// The size of the segments. It may include some that have expired.
    pub bytes: u64,
}

/// A topic with a manifest that cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamagedTopic {
    /// `None` if none of its manifests is readable.
    pub name: Option<TopicName>,
    /// The prefix of its remote log, which has the topic id.
    pub source: String,
    /// One message for each manifest, with its key.
    pub errors: Vec<String>,
}

/// One offset to commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetPlan {
    /// At most the partition's end offset.
    pub offset: Offset,
    /// The offset in the upload.
    pub uploaded_offset: Offset,
    /// The time of the upload.
    pub uploaded_at: Timestamp,
    /// -1 if it is unknown, or no restored record has it.
    pub leader_epoch: LeaderEpoch,
    /// The client's metadata.
    pub metadata: String,
}

/// The objects of the old cluster. It keeps a summary of each manifest, and not its segments.
#[derive(Clone, Debug, Default)]
pub struct Inventory {
    /// By prefix.
    logs: BTreeMap<String, Log>,
    uploads: Vec<OffsetsUpload>,
    topic_lists: Vec<(ObjectId, TopicsUpload)>,
    /// The lives that have written the manifests.
    lives: BTreeSet<Uuid>,
    producer_id_max: ProducerId,
    /// The names whose deleted topic is to be restored.
    revived: BTreeSet<TopicName>,
}

/// The manifests under one prefix.
#[derive(Clone, Debug, Default)]
struct Log {
    /// The latest description, and the time of its manifest.
    topic: Option<(TopicDescription, Timestamp)>,
    written_at: Timestamp,
    leader_epoch_max: LeaderEpoch,
    owned_origins: BTreeSet<String>,
    partitions: BTreeMap<PartitionIndex, PartitionPlan>,
    errors: Vec<String>,
    is_restored: bool,
    losses: Vec<String>,
    /// The partitions whose last segments are incomplete.
    truncated: Vec<PartitionIndex>,
    without_manifest: Vec<PartitionIndex>,
    /// Whether the restored ranges are known from the metadata, and were compared with the source.
    is_compared: bool,
    /// Whether its own manifests have records.
    has_records: bool,
    /// The leader epoch of each partition's highest manifest.
    writers: BTreeMap<PartitionIndex, LeaderEpoch>,
    /// Whether the topic was in the trash.
    is_deleted: bool,
    /// Whether the operator has named its prefix.
    is_chosen: bool,
}

/// The cluster id in the output of [`log_prefix`](crate::log_prefix).
fn cluster_of(prefix: &str) -> Option<&str> {
    Some(prefix.rsplit_once('/')?.0)
}

fn topic_id_of(prefix: &str) -> Option<TopicId> {
    prefix.rsplit('/').next()?.split('.').next()?.parse().ok()
}

impl Inventory {
    /// Adds the highest manifest of a partition.
    pub fn add_manifest(&mut self, manifest: &Manifest) {
        self.producer_id_max = self.producer_id_max.max(manifest.producer_id_max);
        self.lives.insert(manifest.life);
        let log = self.logs.entry(manifest.prefix.clone()).or_default();
        log.add(manifest, manifest.topic.id, manifest.end_offset);
        log.writers.insert(manifest.partition, manifest.id.leader_epoch);
        log.has_records |= manifest.start_offset < manifest.end_offset;
        let epochs = manifest.epochs.iter().map(|start| start.epoch);
        log.leader_epoch_max =
            epochs.fold(log.leader_epoch_max.max(manifest.id.leader_epoch), LeaderEpoch::max);
        let owned = manifest.origins.iter().filter(|origin| origin.is_owned);
        log.owned_origins.extend(owned.map(|origin| origin.prefix.clone()));
    }

    /// Records that the highest manifest of a partition under `prefix` cannot be read.
    pub fn add_damaged(&mut self, prefix: &str, error: String) {
        self.logs.entry(prefix.to_owned()).or_default().errors.push(error);
    }

    /// Adds the highest manifest of a partition, with the ranges whose objects are missing. If there are any, the
    /// manifest must have its pages' segments in place of the pages.
    ///
    /// The partition starts after missing first segments, which retention on a full bucket deletes before it can
    /// replace the manifest. It ends before missing last ones, which a copy of a live bucket lacks.
    pub fn add_audited(&mut self, mut manifest: Manifest, missing: &[Range<Offset>]) {
        let (partition, log) =
            (manifest.partition, self.logs.entry(manifest.prefix.clone()).or_default());
        for &Range { start, end } in missing {
            let effect = if start <= manifest.start_offset {
                manifest.advance_start(end, None);
                "starts after them"
            } else if end >= manifest.end_offset {
                manifest.truncate(start, None);
                log.truncated.push(partition);
                "ends before them"
            } else {
                "fails their reads"
            };
            log.losses.push(format!(
                "partition {partition} lacks the objects of offsets {start} to {end}, and {effect}"
            ));
        }

        self.add_manifest(&manifest);
    }

    /// Adds the latest deletion marker of the log under `prefix`, after its manifests. `None` is a damaged
    /// marker, which no manifest voids.
    pub fn add_deletion(&mut self, prefix: &str, marker: Option<&DeletionMarker>) {
        let Some(log) = self.logs.get_mut(prefix) else { return };
        log.is_deleted = marker.is_none_or(|marker| {
            !log.writers.iter().any(|(partition, epoch)| marker.is_voided_by(*partition, *epoch))
        });
    }

    /// Has the plan restore the last deleted topic of this name, even if another has taken the name since.
    pub fn revive(&mut self, name: TopicName) {
        self.revived.insert(name);
    }

    /// Has the plan restore the log under `prefix`, in place of any other of its name. Call it after the manifests.
    pub fn choose(&mut self, prefix: &str) {
        if let Some(log) = self.logs.get_mut(prefix) {
            log.is_chosen = true;
        }
    }

    /// Records that a partition has segments, but no manifest.
    pub fn add_without_manifest(&mut self, Directory { prefix, partition }: Directory<'_>) {
        self.logs.entry(prefix.to_owned()).or_default().without_manifest.push(partition);
    }

    /// Records that a topic of the new cluster continues the log under `prefix`, even if it has written no manifest yet.
    /// The source may have gained records beyond the `restored` ones since, or got missing objects back.
    pub fn set_restored(&mut self, prefix: &str, restored: Option<&[SourcePartition]>) {
        let Some(log) = self.logs.get_mut(prefix) else { return };
        log.is_restored = true;
        let Some(restored) = restored else { return };
        let restored = BTreeMap::from_iter(
            restored.iter().map(|it| (it.source_index, it.start_offset..it.end_offset)),
        );
        for index in Vec::from_iter(log.partitions.keys().copied()) {
            log.compare(index, restored.get(&index).cloned().unwrap_or(Offset(0)..Offset(0)));
        }
        log.is_compared = true;
    }

    /// The time of the latest manifest of a topic that is not restored yet.
    #[must_use]
    pub fn written_at(&self) -> Option<Timestamp> {
        self.logs.values().filter(|log| !log.is_restored).map(|log| log.written_at).max()
    }

    /// Adds the latest upload of a partition of `__consumer_offsets`.
    pub fn add_offsets(&mut self, upload: OffsetsUpload) {
        self.uploads.push(upload);
    }

    /// Adds a manifest of a topic that exists in the new cluster, after those of the old one. If an earlier run
    /// restored it from `old_cluster_id`, it stands in for the source's manifest, which its owner has deleted.
    pub fn add_existing(&mut self, manifest: &Manifest, old_cluster_id: &str) {
        let source = manifest.origins.last();
        let source = source.filter(|origin| cluster_of(&origin.prefix) == Some(old_cluster_id));
        let Some((source, old_id)) = source.and_then(|it| Some((it, topic_id_of(&it.prefix)?)))
        else {
            return;
        };
        let first_own = manifest.epochs.iter().find(|start| start.epoch > source.last_epoch);
        let log = self.logs.entry(source.prefix.clone()).or_default();
        let end_offset = first_own.map_or(manifest.end_offset, |it| it.start_offset);
        if !log.is_compared {
            log.compare(manifest.partition, manifest.start_offset..end_offset);
        }
        log.add(manifest, old_id, end_offset);
        log.is_restored = true;
    }

    /// Plans the topics that `is_wanted` accepts, and the chosen logs. Only with `owns_objects` may they delete the old
    /// cluster's objects.
    #[must_use]
    pub fn plan(&self, owns_objects: bool, is_wanted: impl Fn(&TopicName) -> bool) -> Plan {
        let mut plan = Plan::default();
        let mut by_name: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (source, log) in &self.logs {
            match &log.topic {
                Some((topic, _)) => {
                    by_name.entry(&topic.name).or_default().push((source, log, topic))
                }
                None if log.is_deleted => {}
                None if log.errors.is_empty() => plan.without_manifests.push(source.clone()),
                None => plan.damaged.push(log.damaged(source)),
            }
        }
        let next_producer_id =
            ProducerId(self.producer_id_max.0.max(0).saturating_add(PRODUCER_ID_MARGIN));
        for (name, mut logs) in by_name {
            if !is_wanted(name) && !logs.iter().any(|(_, log, _)| log.is_chosen) {
                continue;
            }

            let is_revived = self.revived.contains(name);
            logs.sort_by_key(|(_, log, _)| {
                (log.is_chosen, log.is_restored, log.is_deleted == is_revived, log.written_at)
            });
            let Some((source, log, topic)) = logs.pop() else { continue };
            if log.is_deleted && !is_revived && !log.is_restored && !log.is_chosen {
                plan.deleted.push(name.clone());
                continue;
            }

            if !log.errors.is_empty() {
                plan.damaged.push(log.damaged(source));
                continue;
            }
            let owned = log.owned_origins.iter().chain([source]).filter(|_| owns_objects);
            let partition = |index| log.partitions.get(&PartitionIndex(index)).copied();
            let emptied = log.without_manifest.iter().filter(|it| !log.partitions.contains_key(it));
            let emptied = emptied.map(|it| {
                format!("partition {it} has segments in the bucket, but has lost its manifest")
            });
            plan.topics.push(TopicPlan {
                name: name.clone(),
                old_id: topic.id,
                replication_factor: topic.replication_factor,
                configs: configs(topic),
                source: source.clone(),
                owned: owned.cloned().collect(),
                superseded: logs.into_iter().map(|(prefix, ..)| prefix.clone()).collect(),
                leader_epoch: LeaderEpoch(log.leader_epoch_max.0.saturating_add(1)),
                next_producer_id,
                partitions: (0..topic.partition_count).map(partition).collect(),
                is_restored: log.is_restored,
                is_truncated: !log.truncated.is_empty(),
                has_records: log.has_records,
                losses: log.losses.iter().cloned().chain(emptied).collect(),
            });
        }
        self.plan_groups(&mut plan);
        self.plan_absent(&mut plan, is_wanted);
        plan
    }

    fn plan_groups(&self, plan: &mut Plan) {
        let topics: BTreeMap<_, _> = plan.topics.iter().map(|it| (it.old_id, it)).collect();
        // A group is in several uploads only if `__consumer_offsets` was created again. The last one wins.
        let mut uploads = Vec::from_iter(&self.uploads);
        uploads.sort_by_key(|upload| upload.uploaded_at);
        for upload in uploads {
            for group in &upload.groups {
                let offsets = group.offsets.iter().filter_map(|committed| {
                    let topic = topics.get(&committed.topic_id)?;
                    let index = usize::try_from(committed.partition.0).ok()?;
                    let partition = topic.partitions.get(index)?.unwrap_or_default();
                    // A consumer would take an epoch of the lost tail for a truncation, or for newer metadata.
                    let has_epoch = committed.offset <= partition.end_offset
                        && committed.leader_epoch <= partition.last_epoch;
                    let offset = OffsetPlan {
                        offset: committed.offset.min(partition.end_offset),
                        uploaded_offset: committed.offset,
                        uploaded_at: upload.uploaded_at,
                        leader_epoch: if has_epoch {
                            committed.leader_epoch
                        } else {
                            LeaderEpoch(-1)
                        },
                        metadata: committed.metadata.clone(),
                    };
                    let (topic, partition) = (topic.name.clone(), committed.partition);
                    Some((TopicPartition { topic, partition }, offset))
                });
                plan.groups.entry(group.group_id.clone()).or_default().extend(offsets);
            }
        }
        plan.groups.retain(|_, offsets| !offsets.is_empty());
    }
}

impl Log {
    /// Adds the part of a manifest below `end_offset`.
    fn add(&mut self, manifest: &Manifest, topic_id: TopicId, end_offset: Offset) {
        let (count, partition) = (manifest.topic.partition_count, manifest.partition);
        if count > PARTITIONS_MAX || !(0..count).contains(&partition.0) {
            let key = manifest.directory().manifest(manifest.id);
            return self.errors.push(format!("{key} describes a topic of {count} partitions"));
        }
        // A topic never loses partitions, so their number orders descriptions better than the brokers' clocks.
        let latest = self.topic.as_ref().map(|(topic, at)| (topic.partition_count, *at));
        if latest < Some((count, manifest.written_at)) {
            let topic = TopicDescription { id: topic_id, ..manifest.topic.clone() };
            self.topic = Some((topic, manifest.written_at));
        }
        self.written_at = self.written_at.max(manifest.written_at);
        let entries = manifest.live_entries(None).filter(|entry| entry.start_offset < end_offset);
        let last_offset = Offset(end_offset.0.saturating_sub(1));
        let plan = PartitionPlan {
            start_offset: manifest.start_offset.min(end_offset),
            end_offset,
            last_epoch: manifest.epoch_for_offset(last_offset).unwrap_or_default(),
            last_timestamp: entries
                .clone()
                .map(|it| it.max_timestamp)
                .filter(|it| it.0 >= 0)
                .last(),
            bytes: entries.fold(0, |sum, entry| entry.size.saturating_add(sum)),
        };
        self.partitions.insert(partition, plan);
    }

    /// Notes the records of a source's partition that lie outside the `restored` ones.
    fn compare(&mut self, index: PartitionIndex, restored: Range<Offset>) {
        let Some(&PartitionPlan { start_offset, end_offset, .. }) = self.partitions.get(&index)
        else {
            return;
        };
        if start_offset < end_offset && (start_offset < restored.start || restored.end < end_offset)
        {
            let Range { start, end } = restored;
            self.losses.push(format!("partition {index} was restored with offsets {start} to {end}, but the source now has {start_offset} to {end_offset}"));
        }
    }

    fn damaged(&self, source: &str) -> DamagedTopic {
        let name = self.topic.as_ref().map(|(topic, _)| topic.name.clone());
        DamagedTopic { name, source: source.to_owned(), errors: self.errors.clone() }
    }
}

fn configs(topic: &TopicDescription) -> BTreeMap<String, String> {
    let kept = topic.configs.iter().filter(|it| !DROPPED_CONFIGS.contains(&it.name.as_str()));
    let mut configs =
        BTreeMap::from(BUILT_IN_RETENTION.map(|(key, value)| (key.to_owned(), value.to_owned())));
    configs.extend(kept.map(|it| (it.name.clone(), it.value.clone())));
    configs.insert("remote.storage.enable".to_owned(), "true".to_owned());
    configs
}

#[cfg(test)]
mod tests;
