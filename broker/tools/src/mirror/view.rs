//! A described mirror as `ottla mirror status` prints it in JSON: with totals, with equal problems
//! grouped, and with null for the protocol's -1.

use std::collections::BTreeMap;

use protocol::api::describe_mirrors::{DescribedMirror, MirrorPartition, MirrorTopic};
use serde::Serialize;

use super::{ComparisonView, settings::BOOTSTRAP_SERVERS};
use crate::printable;

/// The most topics or partitions that one line of text names.
const NAMES_MAX: usize = 10;

#[derive(Serialize)]
pub(super) struct MirrorView {
    pub(super) mirror: String,
    pub(super) state: &'static str,
    pub(super) source: String,
    pub(super) source_cluster_id: String,
    /// Sensitive values are null.
    configs: BTreeMap<String, Option<String>>,
    #[serde(flatten)]
    pub(super) totals: Totals,
    pub(super) offsets_age_ms: Option<i64>,
    pub(super) promotion: Option<String>,
    pub(super) promotion_waits: Vec<String>,
    pub(super) problems: Vec<Problem>,
    pub(super) topics: Vec<TopicView>,
    /// That of the promotion, once the mirror has stopped.
    pub(super) comparison: ComparisonView,
}

#[derive(Serialize)]
pub(super) struct TopicView {
    pub(super) topic: String,
    pub(super) state: &'static str,
    #[serde(flatten)]
    pub(super) totals: Totals,
    pub(super) partitions: Vec<PartitionView>,
}

/// The lag covers the read-only topics, and is `None` if that of any partition is unknown.
#[derive(Serialize)]
pub(super) struct Totals {
    pub(super) lag_records: Option<i64>,
    pub(super) max_lag_records: Option<i64>,
    pub(super) max_lag_ms: Option<i64>,
    pub(super) skipped_offsets: i64,
    /// The sum of the lags that are known.
    #[serde(skip)]
    pub(super) known_lag_records: i64,
}

#[derive(Default, Serialize)]
pub(super) struct PartitionView {
    pub(super) partition: i32,
    pub(super) leader: Option<i32>,
    high_watermark: Option<i64>,
    pub(super) copied_end_offset: Option<i64>,
    pub(super) source_end_offset: Option<i64>,
    pub(super) contact_age_ms: Option<i64>,
    pub(super) lag_records: Option<i64>,
    pub(super) lag_ms: Option<i64>,
    pub(super) quiet_ms: i64,
    pub(super) open_transactions: i32,
    pub(super) aborted_transactions: i32,
    skipped_offsets: i64,
    pub(super) problem: Option<Failure>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Failure {
    pub(super) cause: String,
    pub(super) remedy: String,
}

#[derive(Serialize)]
pub(super) struct Problem {
    #[serde(flatten)]
    pub(super) failure: Failure,
    /// Topics, and partitions as `TOPIC-INDEX`. Empty for a problem of the whole mirror.
    affects: Vec<String>,
}

impl MirrorView {
    pub(super) fn of(mirror: &DescribedMirror) -> Self {
        let topics = mirror.topics.iter().map(|topic| TopicView {
            topic: topic.name.to_string(),
            state: if topic.is_stopped { "writable" } else { "read-only" },
            totals: Totals::of(std::slice::from_ref(topic)),
            partitions: topic.partitions.iter().map(PartitionView::of).collect(),
        });
        Self {
            mirror: mirror.name.clone(),
            state: match mirror {
                DescribedMirror { is_stopped: true, .. } => "stopped",
                DescribedMirror { is_paused: true, .. } => "paused",
                DescribedMirror { promotion: Some(_), .. } => "promoting",
                _ => "copying",
            },
            source: source(mirror),
            source_cluster_id: mirror.source_cluster_id.clone(),
            configs: mirror.configs.iter().map(|it| (it.name.clone(), it.value.clone())).collect(),
            totals: Totals::of(&mirror.topics),
            offsets_age_ms: known(mirror.offsets_age_ms),
            promotion: mirror.promotion.clone(),
            promotion_waits: mirror.promotion_waits.clone(),
            problems: problems(mirror),
            topics: topics.collect(),
            comparison: ComparisonView::of(if mirror.is_stopped {
                &mirror.promoted
            } else {
                &mirror.comparison
            }),
        }
    }
}

impl Totals {
    fn of(topics: &[MirrorTopic]) -> Self {
        let read_only = topics.iter().filter(|topic| !topic.is_stopped);
        let lags: Vec<_> = read_only.flat_map(|it| &it.partitions).map(PartitionView::of).collect();
        let max = |of: fn(&PartitionView) -> Option<i64>| {
            lags.iter().try_fold(0, |max: i64, partition| Some(max.max(of(partition)?)))
        };
        let known_lag_records = sum(lags.iter().filter_map(|it| it.lag_records));
        let max_lag_records = max(|it| it.lag_records);
        let partitions = topics.iter().flat_map(|topic| &topic.partitions);
        Self {
            lag_records: max_lag_records.and(Some(known_lag_records)),
            max_lag_records,
            max_lag_ms: max(|it| it.lag_ms),
            skipped_offsets: sum(partitions.map(|it| it.skipped_offsets)),
            known_lag_records,
        }
    }
}

impl PartitionView {
    pub(super) fn of(described: &MirrorPartition) -> Self {
        let partition = described.partition_index.0;
        let problem = described.problem.as_ref();
        let problem =
            problem.map(|it| Failure { cause: it.cause.clone(), remedy: it.remedy.clone() });
        if described.leader_id.0 < 0 {
            return Self { partition, problem, ..Self::default() };
        }
        Self {
            partition,
            leader: Some(described.leader_id.0),
            high_watermark: known(described.high_watermark.0),
            copied_end_offset: known(described.copied_end_offset.0),
            source_end_offset: known(described.source_end_offset.0),
            contact_age_ms: known(described.contact_age_ms),
            lag_records: known(described.lag_records),
            lag_ms: known(described.lag_ms),
            quiet_ms: described.quiet_ms,
            open_transactions: described.open_transactions,
            aborted_transactions: described.aborted_transactions,
            skipped_offsets: described.skipped_offsets,
            problem,
        }
    }
}

impl Problem {
    /// The affected topics and partitions, and the cause.
    pub(super) fn summary(&self) -> String {
        let colon = if self.affects.is_empty() { "" } else { ": " };
        format!("{}{colon}{}", names(&self.affects), printable(&self.failure.cause))
    }
}

/// The problems of a mirror and of its read-only partitions. Equal ones are grouped.
pub(super) fn problems(mirror: &DescribedMirror) -> Vec<Problem> {
    let mut problems: Vec<_> =
        mirror.problems.iter().map(|it| (it, it.topic.as_ref().map(ToString::to_string))).collect();
    for topic in mirror.topics.iter().filter(|topic| !topic.is_stopped) {
        problems.extend(topic.partitions.iter().filter_map(|it| {
            Some((it.problem.as_ref()?, Some(format!("{}-{}", topic.name, it.partition_index))))
        }));
    }
    let mut grouped = BTreeMap::<Failure, Vec<String>>::new();
    for (problem, name) in problems {
        let failure = Failure { cause: problem.cause.clone(), remedy: problem.remedy.clone() };
        grouped.entry(failure).or_default().extend(name);
    }
    grouped.into_iter().map(|(failure, affects)| Problem { failure, affects }).collect()
}

/// The source's `bootstrap.servers`.
pub(super) fn source(mirror: &DescribedMirror) -> String {
    let entry = mirror.configs.iter().find(|entry| entry.name == BOOTSTRAP_SERVERS);
    entry.and_then(|entry| entry.value.clone()).unwrap_or_default()
}

pub(super) fn known(number: i64) -> Option<i64> {
    (number >= 0).then_some(number)
}

pub(super) fn sum(numbers: impl Iterator<Item = i64>) -> i64 {
    numbers.fold(0, i64::saturating_add)
}

pub(super) fn seconds(ms: i64) -> String {
    format!("{}.{} s", ms / 1000, ms % 1000 / 100)
}

/// The first names, and the number of the others.
pub(super) fn names(names: &[String]) -> String {
    let (shown, others) = names.split_at(names.len().min(NAMES_MAX));
    match (printable(&shown.join(", ")), others.len()) {
        (shown, 0) => shown,
        (shown, others) => format!("{shown} and {others} more"),
    }
}
