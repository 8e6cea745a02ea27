//! The status of the mirrors: each broker describes its own work, and any broker merges those descriptions.

use std::{collections::BTreeMap, time::Duration};

use controller::join::join_all;
use metadata::{ClusterImage, record::MirrorRecord};
use protocol::api::describe_mirrors::{
    DescribeMirrorsRequest, DescribedMirror, MirrorComparison, MirrorPartition, MirrorTopic,
};
use replica_manager::Key;
use tokio::time::timeout;

use super::{
    Context, Mirror, Mirrors,
    comparison::{Comparison, Kind, deleted_keys},
    partition_copy::millis,
    problem,
};

/// The time limit for another broker's description. Its partitions then count as unknown.
const DESCRIBE_TIME_MAX: Duration = Duration::from_secs(2);

impl Mirrors {
    /// One mirror or all, with the partitions of the whole cluster.
    pub(crate) async fn describe(&self, name: Option<&str>) -> Vec<DescribedMirror> {
        self.context.describe(name).await
    }

    /// One mirror or all, with this broker's own problems, and the partitions that it leads.
    pub(crate) fn describe_local(&self, name: Option<&str>) -> Vec<DescribedMirror> {
        self.context.describe_local(name)
    }
}

impl Mirror {
    /// The reports of the current leaders.
    pub(super) async fn partitions(&self) -> BTreeMap<Key, MirrorPartition> {
        let described = self.context.describe(Some(&self.record.name)).await;
        let topics = described.into_iter().flat_map(|mirror| mirror.topics);
        let partitions = topics.flat_map(|MirrorTopic { topic_id, partitions, .. }| {
            partitions.into_iter().map(move |it| ((topic_id, it.partition_index), it))
        });
        partitions.filter(|(_, partition)| partition.leader_id.0 >= 0).collect()
    }
}

impl Context {
    fn describe_local(&self, name: Option<&str>) -> Vec<DescribedMirror> {
        let (image, now) = (self.cluster.metadata.owned_image(), self.env.clock.now());
        let records = image.mirrors().iter().filter(|it| name.is_none_or(|name| it.name == name));
        let describe = |record: &std::sync::Arc<MirrorRecord>| {
            let mut described = outline(&image, record, |key, is_stopped| {
                let copy = self.copies.lock().get(&key).cloned()?;
                copy.describe(&self.cluster, is_stopped, now)
            });
            described.topics.retain(|topic| !topic.partitions.is_empty());
            let running = self.running.lock().get(&record.name).cloned();
            if let Some(mirror) = running.filter(|mirror| mirror.record.id == record.id) {
                let (results, offsets) = (mirror.coordination.lock(), mirror.offsets.status());
                described.offsets_age_ms = offsets.copied_at.map_or(-1, |at| millis(at.elapsed()));
                described.problems = results
                    .problems
                    .iter()
                    .cloned()
                    .chain(offsets.problem)
                    .chain(mirror.key_check_problem.lock().clone())
                    .collect();
                described.promotion_waits.clone_from(&results.promotion_waits);
                described.comparison = MirrorComparison {
                    counts: [&results.comparison.counts[..], &offsets.comparison.counts].concat(),
                    differences: [
                        &results.promotion_differences[..],
                        &results.comparison.differences,
                        &offsets.comparison.differences,
                    ]
                    .concat(),
                };
            }
            for topic in described.topics.iter().filter(|topic| !topic.is_stopped) {
                let keys = topic.partitions.iter().map(|it| it.findings.deleted_keys).sum();
                described.problems.extend(deleted_keys(&topic.name, keys));
            }
            described
        };
        records.map(describe).collect()
    }

    pub(super) async fn describe(&self, name: Option<&str>) -> Vec<DescribedMirror> {
        let image = self.cluster.metadata.owned_image();
        let records = image.mirrors().iter().filter(|it| name.is_none_or(|name| it.name == name));
        let records: Vec<_> = records.collect();
        if records.is_empty() {
            return Vec::new();
        }
        let request = &DescribeMirrorsRequest {
            name: name.map(str::to_owned),
            is_local: true,
            ..Default::default()
        };
        let brokers = image.brokers().iter().filter(|broker| !broker.fenced);
        let reports = brokers.map(|broker| async move {
            if broker.id == self.cluster.node_id {
                return self.describe_local(name);
            }
            let response = timeout(DESCRIBE_TIME_MAX, self.channel.call(broker.id, request)).await;
            response.ok().and_then(Result::ok).map(|it| it.mirrors).unwrap_or_default()
        });
        let reports = join_all(reports.collect::<Vec<_>>()).await;
        let of = |record: &MirrorRecord| {
            let own = reports.iter().map(|it| it.iter().find(|it| it.name == record.name));
            merge(&image, record, &own.collect::<Vec<_>>())
        };
        records.into_iter().map(|record| of(record)).collect()
    }
}

/// A mirror as the metadata has it, with the partitions that `partition` returns.
fn outline(
    image: &ClusterImage,
    record: &MirrorRecord,
    partition: impl Fn(Key, bool) -> Option<MirrorPartition>,
) -> DescribedMirror {
    let topics = image.mirrors().topics_of(record.id).filter_map(|mirrored| {
        let (topic, is_stopped) = (image.topics().by_id(mirrored.topic_id)?, mirrored.is_stopped);
        let partitions =
            topic.partitions().filter_map(|(index, _)| partition((topic.id, index), is_stopped));
        let (name, topic_id) = (topic.name.clone(), topic.id);
        Some(MirrorTopic { name, topic_id, is_stopped, partitions: partitions.collect() })
    });
    let mut topics: Vec<_> = topics.collect();
    topics.sort_by(|a, b| a.name.cmp(&b.name));
    DescribedMirror {
        name: record.name.clone(),
        source_cluster_id: record.source_cluster_id.clone(),
        configs: record.public_configs(),
        is_paused: record.is_paused,
        is_stopped: record.is_stopped(),
        promotion: record.promotion.clone(),
        promoted: record.promoted.clone(),
        topics,
        ..DescribedMirror::default()
    }
}

/// Merges the brokers' reports. A partition's counts only if its broker has the same leader epoch and knows of the
/// same stop.
fn merge(
    image: &ClusterImage,
    record: &MirrorRecord,
    reports: &[Option<&DescribedMirror>],
) -> DescribedMirror {
    let mut reported = BTreeMap::new();
    for topic in reports.iter().flatten().flat_map(|report| &report.topics) {
        for partition in &topic.partitions {
            let key = (topic.topic_id, partition.partition_index);
            reported.insert((key, partition.leader_epoch, topic.is_stopped), partition);
        }
    }

    let mut merged = outline(image, record, |key, is_stopped| {
        let leader_epoch = image.topics().partition(key.0, key.1)?.leader_epoch;
        let unknown = || MirrorPartition {
            partition_index: key.1,
            problem: Some(problem(
                "the partition has no leader in this cluster, or its leader has not reported",
                "if this lasts, `ottla topic explain` shows the cause",
            )),
            ..MirrorPartition::default()
        };
        Some(
            reported.get(&(key, leader_epoch, is_stopped)).map_or_else(unknown, |it| (*it).clone()),
        )
    });

    let ages = reports.iter().map(|it| it.map(|it| it.offsets_age_ms).filter(|age| *age >= 0));
    let ages = ages.collect::<Option<Vec<_>>>().unwrap_or_default();
    merged.offsets_age_ms = ages.into_iter().max().unwrap_or(-1);
    for report in reports.iter().flatten() {
        let new = report.problems.iter().filter(|it| !merged.problems.contains(it)).cloned();
        merged.problems.extend(new.collect::<Vec<_>>());
        if report.promotion == record.promotion {
            merged.promotion_waits.extend(report.promotion_waits.iter().cloned());
        }
    }

    merged.stored_differences = image.mirrors().differences(record.id).map(<[_]>::to_vec);
    if !record.is_stopped() {
        merged.comparison = compare(record, &merged, reports).to_wire();
    }
    merged
}

/// Adds up the brokers' comparisons, and that of the records.
fn compare(
    record: &MirrorRecord,
    merged: &DescribedMirror,
    reports: &[Option<&DescribedMirror>],
) -> Comparison {
    let mut comparison = Comparison::accepting(&record.accepted);
    reports.iter().flatten().for_each(|report| comparison.add(&report.comparison));
    let read_only = || merged.topics.iter().filter(|topic| !topic.is_stopped);
    for topic in read_only() {
        comparison.add_topic(&topic.name, &Vec::from_iter(&topic.partitions));
    }
    if read_only().flat_map(|topic| &topic.partitions).any(|it| it.lag_records < 0) {
        comparison.forget(Kind::Records);
    }
    if merged.offsets_age_ms < 0 {
        comparison.forget(Kind::Groups);
    }
    // The mirror is paused, or its coordinator has not reached the source since it started.
    if !comparison.has_count(Kind::Topics) {
        comparison.add_differences(merged.stored_differences.as_deref().unwrap_or_default());
    }
    comparison
}
