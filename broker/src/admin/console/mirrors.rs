//! `/api/mirrors`: the mirrors, and the progress of their topics or of one topic's partitions.
//!
//! Of a mirror's configs, only `bootstrap.servers` is shown. The others may hold credentials.

use std::slice;

use base::security::Operation;
use protocol::api::describe_mirrors::{
    DescribeMirrorsRequest, DescribedMirror, MirrorPartition, MirrorProblem, MirrorTopic,
};
use serde::Serialize;
use serde_json::{Value, json};
use tools::ComparisonView;

use super::{
    error::ApiError,
    listing::{Listing, Long},
    problems::Problem,
    query::Query,
    source::Source,
};
use crate::admin::mirror_progress::{Progress, known, read_only_topics};

/// The limit on the problems, and on the waits, that are listed for one mirror.
const LISTED_MAX: usize = 20;

/// A topic, or one of its partitions.
#[derive(Serialize)]
struct Row<'a> {
    mirror: &'a str,
    topic: &'a str,
    /// In a topic's row, that of its first partition.
    partition: Option<i32>,
    is_writable: bool,
    is_paused: bool,
    failed: u64,
    lag_records: Option<Long>,
    lag_ms: Option<i64>,
    open_transactions: i64,
    skipped_offsets: Long,
    /// That of the first failed partition.
    problem: Option<Value>,
}

impl<'a> Row<'a> {
    fn new(mirror: &'a DescribedMirror, topic: &'a MirrorTopic, of: &[MirrorPartition]) -> Self {
        let progress = Progress::of(of.iter().filter(|_| !topic.is_stopped));
        let skipped = of.iter().map(|it| it.skipped_offsets).fold(0, i64::saturating_add);
        Self {
            mirror: &mirror.name,
            topic: topic.name.as_str(),
            partition: of.first().map(|it| it.partition_index.0),
            is_writable: topic.is_stopped,
            is_paused: mirror.is_paused,
            failed: progress.failed,
            lag_records: progress.lag_records.map(Long),
            lag_ms: progress.lag_ms,
            open_transactions: of.iter().map(|it| i64::from(it.open_transactions)).sum(),
            skipped_offsets: Long(skipped),
            problem: of.iter().find_map(|it| it.problem.as_ref()).map(problem_json),
        }
    }
}

pub(super) async fn list(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    let listing = Listing::parse(query, &["state", "name", "records", "time"])?;
    let chosen = query.text("name").map(|it| source.topic(it, Operation::Describe)).transpose()?;
    let mut mirrors = describe(source).await;
    for mirror in &mut mirrors {
        hide_forbidden_topics(source, mirror);
    }
    let mut rows = Vec::new();
    for mirror in &mirrors {
        for topic in &mirror.topics {
            let row = |partitions| Row::new(mirror, topic, partitions);
            if chosen.is_some_and(|it| it.id == topic.topic_id) {
                rows.extend(topic.partitions.iter().map(slice::from_ref).map(row));
            } else if chosen.is_none() && listing.matches(topic.name.as_str()) {
                rows.push(row(&topic.partitions));
            }
        }
    }
    let mut body = json!(listing.page(rows, |a, b| match listing.sort {
        "name" => (a.topic, a.partition).cmp(&(b.topic, b.partition)),
        "records" => a.lag_records.cmp(&b.lag_records),
        "time" => a.lag_ms.cmp(&b.lag_ms),
        _ => (b.failed, a.is_writable).cmp(&(a.failed, b.is_writable)),
    }));
    body["mirrors"] = mirrors.iter().map(summary).collect();
    Ok(body)
}

/// The overview's problems: for each mirror, its failed partitions and its first other problem.
pub(super) async fn problems(source: &Source<'_>) -> Vec<Problem> {
    if source.image.mirrors().iter().all(|it| it.is_stopped()) {
        return Vec::new();
    }
    let mut texts = Vec::new();
    for mut mirror in describe(source).await {
        let name = mirror.name.clone();
        match Progress::of_mirror(&mirror).failed {
            0 => {}
            1 => texts.push(format!("Mirror {name} has 1 failed partition")),
            failed => texts.push(format!("Mirror {name} has {failed} failed partitions")),
        }
        hide_forbidden_topics(source, &mut mirror);
        if let Some(MirrorProblem { cause, .. }) = mirror.problems.first() {
            texts.push(match mirror.problems.len() {
                1 => format!("Mirror {name} has a problem: {cause}"),
                count => format!("Mirror {name} has {count} problems, such as: {cause}"),
            });
        }
    }
    texts.into_iter().map(Problem::warning).collect()
}

async fn describe(source: &Source<'_>) -> Vec<DescribedMirror> {
    if source.image.mirrors().is_empty() {
        return Vec::new();
    }
    if source.broker.cluster.metadata.index() >= 0 {
        return Box::pin(source.broker.mirrors.describe(None)).await;
    }
    // A controller-only node runs no mirror, and neither does a broker that is still starting.
    let Some(broker) = source.image.brokers().unfenced().next() else {
        source.warn("no unfenced broker can describe the mirrors".to_owned());
        return Vec::new();
    };
    let request = DescribeMirrorsRequest::default();
    let mut responses = source.call_each(vec![(broker.id, request)]).await;
    responses.retain(|(id, it)| source.is_ok(*id, "DescribeMirrors", it.error_code));
    responses.into_iter().flat_map(|(_, response)| response.mirrors).collect()
}

/// A text that is not about one topic may name any, so the viewer must see all of the mirror's.
fn hide_forbidden_topics(source: &Source<'_>, mirror: &mut DescribedMirror) {
    let viewer = &source.viewer;
    let refused = mirror.problems.iter().filter_map(|problem| problem.topic.as_ref());
    if mirror.topics.iter().map(|it| &it.name).chain(refused).all(|it| viewer.sees_topic(it)) {
        return;
    }
    let lacks = format!("{} lacks Describe on a topic of this mirror", viewer.principal);
    mirror.topics.retain(|topic| viewer.sees_topic(&topic.name));
    for problem in &mut mirror.problems {
        if !problem.topic.as_ref().is_some_and(|topic| viewer.sees_topic(topic)) {
            let remedy = "log in as a user who may describe all of them".to_owned();
            *problem = MirrorProblem { topic: None, cause: lacks.clone(), remedy };
        }
    }
    mirror.promotion_waits = mirror.promotion.iter().map(|_| lacks.clone()).collect();
    mirror.promotion = None;
    mirror.comparison.differences.clear();
    mirror.promoted.differences.clear();
    mirror.stored_differences = None;
}

fn summary(mirror: &DescribedMirror) -> Value {
    let progress = Progress::of_mirror(mirror);
    let servers = mirror.configs.iter().find(|config| config.name == "bootstrap.servers");
    json!({
        "name": mirror.name,
        "source": servers.and_then(|config| config.value.as_ref()),
        "source_cluster_id": mirror.source_cluster_id,
        "is_paused": mirror.is_paused,
        "is_stopped": mirror.is_stopped,
        "promotion": mirror.promotion,
        "waits": Vec::from_iter(mirror.promotion_waits.iter().take(LISTED_MAX)),
        "wait_count": mirror.promotion_waits.len(),
        "problems": Vec::from_iter(mirror.problems.iter().take(LISTED_MAX).map(problem_json)),
        "comparison": ComparisonView::of(if mirror.is_stopped { &mirror.promoted } else { &mirror.comparison }),
        "problem_count": mirror.problems.len(),
        "read_only_topics": read_only_topics(mirror).count(),
        "failed": progress.failed,
        "lag_records": progress.lag_records.map(Long),
        "lag_ms": progress.lag_ms,
        "offsets_age_ms": known(mirror.offsets_age_ms),
    })
}

fn problem_json(problem: &MirrorProblem) -> Value {
    let topic = problem.topic.as_ref().map(|topic| topic.as_str());
    json!({ "topic": topic, "cause": problem.cause, "remedy": problem.remedy })
}
