//! Completes a promotion: makes topics writable once the source has no record, transaction or group offset that the
//! mirror lacks.
//!
//! Nothing can fence the source, so its quiet stands in for that. Each attempt starts from nothing, and only its last
//! step changes the topics. So a crash at any point costs only the attempt.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use controller::join::join_all;
use metadata::{ClusterImage, Topic, config::NamePattern};
use protocol::{
    Offset, TopicPartition,
    api::{
        copy_mirror_offsets::CopyMirrorOffsetsRequest,
        describe_mirrors::{MirrorComparison, MirrorDifference, MirrorPartition},
        update_mirror::{PromotedTopic, UpdateMirrorRequest},
    },
    bug, sometimes,
};
use tokio::time::timeout;
use tracing::info;

use super::{
    Mirror, Problem,
    comparison::{Comparison, Kind, listed},
    partition_copy::millis,
    source_ends,
};
use crate::coordinators::group::OFFSETS_TOPIC;

/// The pause after an attempt that only had to look at this cluster.
const LOCAL_PAUSE: Duration = Duration::from_millis(200);

/// The pause after an attempt that sent requests to the source.
const SOURCE_PAUSE: Duration = Duration::from_secs(1);

/// The most conditions that the status shows.
const WAITS_MAX: usize = 20;

/// The time limit of a dry run. It is below that of a client's request.
const DRY_RUN_TIME_MAX: Duration = Duration::from_secs(20);

/// The conditions that an attempt found unmet, and the time until the next.
pub(super) struct Attempt {
    pub(super) waits: Vec<String>,
    pub(super) differences: Vec<MirrorDifference>,
    pub(super) pause: Duration,
}

/// The checks of one attempt, or of a dry run.
struct Checks<'a> {
    mirror: &'a Mirror,
    pattern: NamePattern,
    accepted: &'a [String],
    comparison: Comparison,
    /// The unmet conditions, other than the comparison's.
    waits: Vec<String>,
}

pub(super) async fn attempt(mirror: &Mirror, pattern: &str) -> Attempt {
    let new = || Checks::new(mirror, pattern, &mirror.record.accepted);
    let (mut checks, mut pause) = (new(), LOCAL_PAUSE);
    checks.check_partitions(&mirror.context.cluster.metadata.owned_image()).await;
    if checks.waits.is_empty() {
        (checks, pause) = (new(), SOURCE_PAUSE);
        if let Some(image) = checks.run().await
            && checks.all_waits().is_empty()
        {
            checks.complete(&image).await;
        }
    }
    Attempt {
        waits: checks.all_waits(),
        differences: checks.comparison.to_wire().differences,
        pause,
    }
}

/// Makes the checks of an attempt. Returns the unmet conditions, and the comparison.
pub(super) async fn dry_run(
    mirror: &Mirror,
    pattern: &str,
    accepted: &[String],
) -> (Vec<String>, MirrorComparison) {
    let mut checks = Checks::new(mirror, pattern, accepted);
    if timeout(DRY_RUN_TIME_MAX, Box::pin(checks.run())).await.is_err() {
        checks
            .waits
            .push(format!("the checks have not ended within {} s", DRY_RUN_TIME_MAX.as_secs()));
    }
    (checks.all_waits(), checks.comparison.to_wire())
}

impl<'a> Checks<'a> {
    fn new(mirror: &'a Mirror, pattern: &str, accepted: &'a [String]) -> Self {
        let (pattern, comparison) = (NamePattern::new(pattern), Comparison::accepting(accepted));
        let waits = pattern.as_ref().err().into_iter().cloned().collect();
        Self { mirror, pattern: pattern.unwrap_or_default(), accepted, comparison, waits }
    }

    fn all_waits(&self) -> Vec<String> {
        let blocking: BTreeSet<_> = self.comparison.waits().collect();
        let others: BTreeSet<_> = self.waits.iter().filter(|it| !blocking.contains(*it)).collect();
        others.into_iter().chain(&blocking).take(WAITS_MAX).cloned().collect()
    }

    /// Returns the image whose topics were checked. The source confirms their ends last, after the offsets were read.
    async fn run(&mut self) -> Option<Arc<ClusterImage>> {
        let mirror = self.mirror;
        let copied =
            mirror.copy_metadata(&|name| self.pattern.matches(name), &mut self.comparison).await;
        let copied = copied.map_err(|problem| self.waits.push(describe(problem))).ok()?;
        // Those of single topics are differences.
        self.waits
            .extend(copied.problems.into_iter().filter(|it| it.topic.is_none()).map(describe));
        let image = mirror.context.cluster.metadata.owned_image();
        if copied.compared.iter().any(|id| image.topics().by_id(*id).is_none()) {
            self.waits.push("a topic was deleted during the checks".to_owned());
        }
        let (topics, ends) = self.check_partitions(&image).await;
        let are_ready = self.waits.is_empty();
        if !bug!(PromotionSkipsOffsetCopy) && !topics.is_empty() {
            sometimes!("a promotion copies the last offsets");
            self.copy_offsets(&image, &topics).await;
        }
        if !bug!(PromotionIgnoresLag) {
            match source_ends::confirm(mirror, &image, &topics, &ends, &mut self.comparison).await {
                Ok(unconfirmed) => {
                    let names = listed(
                        unconfirmed.iter().filter(|name| are_ready || ends.contains_key(name)),
                    );
                    self.waits.extend(names.map(|it| {
                        format!("{it}: the source has not confirmed the end of the copy")
                    }));
                }
                Err(problem) => self.waits.push(describe(problem)),
            }
        }
        Some(image)
    }

    /// Returns the topics that are not accepted as they are, and the committed end of each partition that is ready.
    async fn check_partitions<'i>(
        &mut self,
        image: &'i ClusterImage,
    ) -> (Vec<&'i Topic>, BTreeMap<TopicPartition, Offset>) {
        let (reports, quiet_ms) =
            (self.mirror.partitions().await, millis(self.mirror.config.quiet_period));
        let (mut ends, mut obstacles) = (BTreeMap::new(), BTreeMap::<_, BTreeSet<_>>::new());
        let mut topics = selected(self.mirror, image, &self.pattern);
        topics.retain(|topic| {
            let own = topic.partitions().filter_map(|(index, _)| reports.get(&(topic.id, index)));
            self.comparison.add_topic(&topic.name, &Vec::from_iter(own))
        });
        for topic in &topics {
            for (partition, _) in topic.partitions() {
                let name = TopicPartition { topic: topic.name.clone(), partition };
                match committed_end(reports.get(&(topic.id, partition)), quiet_ms) {
                    Ok(end) => _ = ends.insert(name, end),
                    Err(obstacle) => _ = obstacles.entry(obstacle).or_default().insert(name),
                }
            }
        }
        self.waits.extend(
            obstacles
                .into_iter()
                .filter_map(|(obstacle, names)| Some(format!("{}: {obstacle}", listed(names)?))),
        );
        (topics, ends)
    }

    /// Has every group coordinator copy the offsets for these topics once more.
    async fn copy_offsets(&mut self, image: &ClusterImage, topics: &[&Topic]) {
        let Mirror { record, context, .. } = self.mirror;
        let request = &CopyMirrorOffsetsRequest {
            name: record.name.clone(),
            mirror_id: record.id,
            topics: topics.iter().map(|topic| topic.id).collect(),
            accepted: self.accepted.to_vec(),
        };
        let responses: Vec<_> =
            image.brokers().unfenced().map(|it| context.channel.call(it.id, request)).collect();
        let (mut shards, mut waits) = (BTreeSet::new(), Vec::new());
        for response in join_all(responses).await.into_iter().flatten() {
            shards.extend(response.shards);
            waits.extend(response.waits);
            self.comparison.add(&response.comparison);
        }
        let offsets_topic = image.topics().get(OFFSETS_TOPIC);
        if !offsets_topic
            .is_some_and(|it| it.partitions().all(|(index, _)| shards.contains(&index)))
        {
            self.comparison.forget(Kind::Groups);
            if waits.is_empty() {
                waits.push(
                    "not every group coordinator of this cluster has copied its offsets".to_owned(),
                );
            }
        }
        self.waits.extend(waits);
    }

    async fn complete(&mut self, image: &ClusterImage) {
        let topics = selected(self.mirror, image, &self.pattern);
        let promoted = topics.iter().map(|topic| PromotedTopic {
            topic_id: topic.id,
            partition_count: i32::try_from(topic.partition_count()).unwrap_or(i32::MAX),
        });
        let (mirror, topics, accepted) = (&self.mirror.record.name, topics.len(), self.accepted);
        info!(
            mirror,
            topics,
            ?accepted,
            "the source is quiet and copied; completing the promotion"
        );
        sometimes!("a promotion is about to complete");
        let request = UpdateMirrorRequest {
            promoted: Some(promoted.collect()),
            comparison: self.comparison.to_wire(),
            ..Default::default()
        };
        self.waits.extend(self.mirror.update(request).await.err().map(describe));
    }
}

fn selected<'a>(mirror: &Mirror, image: &'a ClusterImage, pattern: &NamePattern) -> Vec<&'a Topic> {
    let records = image.mirrors().topics_of(mirror.record.id).filter(|it| !it.is_stopped);
    let topics = records.filter_map(|record| image.topics().by_id(record.topic_id));
    topics.filter(|topic| pattern.matches(topic.name.as_str())).collect()
}

fn describe(Problem { topic, cause, .. }: Problem) -> String {
    topic.map_or_else(|| cause.clone(), |topic| format!("topic {topic}: {cause}"))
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
        None if report.awaits_key_check => "the keys are being compared with the source's".into(),
        None => return Ok(report.high_watermark),
    })
}
