//! Completes a promotion: makes topics writable once the source has no record, transaction or group offset that the
//! mirror lacks.
//!
//! Nothing can fence the source, so its quiet stands in for that. Each attempt starts from nothing, and only its last
//! step changes the topics. So a crash at any point costs only the attempt.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use client::Endpoint;
use controller::join::join_all;
use futures_util::future::try_join_all;
use metadata::{ClusterImage, Topic, config::NamePattern};
use protocol::{
    LeaderEpoch, Offset, TopicPartition,
    api::{
        copy_mirror_offsets::CopyMirrorOffsetsRequest,
        describe_mirrors::MirrorPartition,
        list_offsets::LATEST,
        update_mirror::{PromotedTopic, UpdateMirrorRequest},
    },
    bug, sometimes,
};
use tracing::info;

use super::{Mirror, Problem, partition_copy::millis, router::Leaders, source};
use crate::coordinators::group::OFFSETS_TOPIC;

/// The pause after an attempt that only had to look at this cluster.
const LOCAL_PAUSE: Duration = Duration::from_millis(200);

/// The pause after an attempt that sent requests to the source.
const SOURCE_PAUSE: Duration = Duration::from_secs(1);

/// The most conditions that the status shows.
const WAITS_MAX: usize = 20;

/// The conditions that an attempt found unmet, and the time until the next.
pub(super) struct Attempt {
    pub(super) waits: Vec<String>,
    pub(super) pause: Duration,
}

pub(super) async fn attempt(mirror: &Mirror, pattern: &str) -> Attempt {
    let (mut waits, pause) = match NamePattern::new(pattern) {
        Err(error) => (vec![error], SOURCE_PAUSE),
        Ok(pattern) => {
            let image = mirror.context.cluster.metadata.owned_image();
            match check_partitions(mirror, &selected(mirror, &image, &pattern)).await {
                Ok(_) => (complete(mirror, &pattern).await.err().unwrap_or_default(), SOURCE_PAUSE),
                Err(waits) => (waits, LOCAL_PAUSE),
            }
        }
    };
    waits.truncate(WAITS_MAX);
    Attempt { waits, pause }
}

async fn complete(mirror: &Mirror, pattern: &NamePattern) -> Result<(), Vec<String>> {
    let mut problems = mirror.copy_metadata().await.unwrap_or_else(|problem| vec![problem]);
    problems.retain(|it| it.topic.as_ref().is_none_or(|topic| pattern.matches(topic.as_str())));
    unless_any(problems.into_iter().map(describe).collect())?;
    let image = mirror.context.cluster.metadata.owned_image();
    let topics = selected(mirror, &image, pattern);
    let ends = check_partitions(mirror, &topics).await?;
    if !bug!(PromotionSkipsOffsetCopy) && !topics.is_empty() {
        sometimes!("a promotion copies the last offsets");
        copy_offsets(mirror, &image, &topics).await?;
    }
    if !bug!(PromotionIgnoresLag) {
        let waits = check_source(mirror, &image, &topics, &ends).await;
        unless_any(waits.unwrap_or_else(|problem| vec![describe(problem)]))?;
    }
    let promoted = topics.iter().map(|topic| PromotedTopic {
        topic_id: topic.id,
        partition_count: i32::try_from(topic.partition_count()).unwrap_or(i32::MAX),
    });
    let (name, promoted) = (&mirror.record.name, Some(promoted.collect()));
    info!(
        mirror = name,
        topics = topics.len(),
        "the source is quiet and copied; completing the promotion"
    );
    sometimes!("a promotion is about to complete");
    let request = UpdateMirrorRequest { promoted, ..UpdateMirrorRequest::default() };
    mirror.update(request).await.map(drop).map_err(|problem| vec![describe(problem)])
}

fn selected<'a>(mirror: &Mirror, image: &'a ClusterImage, pattern: &NamePattern) -> Vec<&'a Topic> {
    let records = image.mirrors().topics_of(mirror.record.id).filter(|it| !it.is_stopped);
    let topics = records.filter_map(|record| image.topics().by_id(record.topic_id));
    topics.filter(|topic| pattern.matches(topic.name.as_str())).collect()
}

fn unless_any(waits: Vec<String>) -> Result<(), Vec<String>> {
    if waits.is_empty() { Ok(()) } else { Err(waits) }
}

fn describe(Problem { topic, cause, .. }: Problem) -> String {
    topic.map_or_else(|| cause.clone(), |topic| format!("topic {topic}: {cause}"))
}

/// Returns the committed end of each partition, if all of them are ready.
async fn check_partitions(
    mirror: &Mirror,
    topics: &[&Topic],
) -> Result<BTreeMap<TopicPartition, Offset>, Vec<String>> {
    let (reports, quiet_ms) = (mirror.partitions().await, millis(mirror.config.quiet_period));
    let (mut ends, mut obstacles) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
    for topic in topics {
        for (partition, _) in topic.partitions() {
            let name = TopicPartition { topic: topic.name.clone(), partition };
            match committed_end(reports.get(&(topic.id, partition)), quiet_ms) {
                Ok(end) => drop(ends.insert(name, end)),
                Err(obstacle) => obstacles.entry(obstacle).or_default().push(name),
            }
        }
    }
    let wait = |(obstacle, mut names): (String, Vec<TopicPartition>)| {
        names.sort();
        match names.len() - 1 {
            0 => format!("{}: {obstacle}", names[0]),
            others => format!("{} and {others} more: {obstacle}", names[0]),
        }
    };
    unless_any(obstacles.into_iter().map(wait).collect()).map(|()| ends)
}

fn committed_end(report: Option<&MirrorPartition>, quiet_ms: i64) -> Result<Offset, String> {
    let report = report.ok_or("no leader in this cluster has reported")?;
    let has_lag = report.lag_records != 0 || report.high_watermark != report.copied_end_offset;
    Err(match &report.problem {
        Some(problem) => problem.cause.clone(),
        None if report.contact_age_ms < 0 => "the leader has not reached the source yet".into(),
        None if bug!(PromotionIgnoresLag) => return Ok(report.high_watermark),
        None if has_lag => "the copy lags behind the source".into(),
        None if report.quiet_ms < quiet_ms => {
            format!("the source has not been quiet for {quiet_ms} ms; stop its producers")
        }
        None if report.open_transactions > 0 => {
            sometimes!("a promotion waits for an open transaction");
            "a transaction is open in the source; end it, or wait for its timeout".into()
        }
        None => return Ok(report.high_watermark),
    })
}

/// Has every group coordinator copy the offsets for these topics once more.
async fn copy_offsets(
    mirror: &Mirror,
    image: &ClusterImage,
    topics: &[&Topic],
) -> Result<(), Vec<String>> {
    let request = &CopyMirrorOffsetsRequest {
        name: mirror.record.name.clone(),
        mirror_id: mirror.record.id,
        topics: topics.iter().map(|topic| topic.id).collect(),
    };
    let brokers: Vec<_> = image.brokers().iter().filter(|it| !it.fenced).map(|it| it.id).collect();
    let responses = brokers.iter().map(|broker| mirror.context.channel.call(*broker, request));
    let (mut shards, mut waits) = (BTreeSet::new(), Vec::new());
    for response in join_all(responses.collect::<Vec<_>>()).await.into_iter().flatten() {
        shards.extend(response.shards);
        waits.extend(response.waits);
    }
    let offsets_topic = image.topics().get(OFFSETS_TOPIC);
    let is_complete =
        offsets_topic.is_some_and(|it| it.partitions().all(|(index, _)| shards.contains(&index)));
    if waits.is_empty() && !is_complete {
        waits.push("not every group coordinator of this cluster has copied its offsets".to_owned());
    }
    waits.sort();
    waits.dedup();
    unless_any(waits)
}

/// Compares the copies with the source once more, after the offsets were read. A deposed leader of the source may
/// have looked quiet, so every broker's metadata counts, and the highest leader epoch wins.
async fn check_source(
    mirror: &Mirror,
    image: &ClusterImage,
    topics: &[&Topic],
    ends: &BTreeMap<TopicPartition, Offset>,
) -> Result<Vec<String>, Problem> {
    let source = &mirror.source;
    let names: &Vec<_> = &topics.iter().map(|topic| topic.name.clone()).collect();
    let brokers: Vec<_> =
        source.metadata(Some(&[])).await?.brokers.iter().map(source::endpoint).collect();
    let responses = brokers.iter().map(|broker| async move {
        source.metadata_from(&source.connection(broker).await?, Some(names)).await
    });
    let mut leaders: BTreeMap<TopicPartition, (LeaderEpoch, Option<Endpoint>)> = BTreeMap::new();
    for response in &try_join_all(responses.collect::<Vec<_>>()).await? {
        let view = Leaders::new(response);
        for topic in topics {
            let id =
                image.mirrors().topic(topic.id).map(|it| it.source_topic_id).unwrap_or_default();
            let of_topic = |problem| Problem { topic: Some(topic.name.clone()), ..problem };
            for partition in &view.topic(&topic.name, id).map_err(of_topic)?.partitions {
                let name = TopicPartition {
                    topic: topic.name.clone(),
                    partition: partition.partition_index,
                };
                let leader =
                    (partition.leader_epoch, view.brokers.get(&partition.leader_id).cloned());
                let known = leaders.entry(name).or_insert_with(|| leader.clone());
                *known = leader.max(known.clone());
            }
        }
    }
    let (mut queries, mut source_ends) = (BTreeMap::<_, BTreeMap<_, _>>::new(), BTreeMap::new());
    for (name, (epoch, leader)) in &leaders {
        queries.entry(leader).or_default().insert(name.clone(), *epoch);
    }
    for (leader, partitions) in &queries {
        let Some(leader) = leader else { continue };
        source_ends.extend(
            source::list_offsets(&source.connection(leader).await?, LATEST, partitions).await?,
        );
    }
    let names: BTreeSet<_> = leaders.keys().chain(ends.keys()).collect();
    let differs = |name: &&TopicPartition| {
        ends.get(*name).is_none_or(|end| source_ends.get(*name) != Some(&Ok(*end)))
    };
    let wait = |name| format!("{name}: the source has not confirmed the end of the copy");
    Ok(names.into_iter().filter(differs).map(wait).collect())
}
