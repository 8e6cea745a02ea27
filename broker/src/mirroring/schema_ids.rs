//! Keeps the schema ids in copied records meaningful.
//!
//! They are the source's ids. Unless the mirror copies `_schemas`, its coordinator reads that topic from the source, and
//! compares each id with this cluster's registry. Leaving the topic out does not make a difference harmless.

use base::runtime::blocking;
use bytes::Bytes;
use client::Connection;
use metadata::{ClusterImage, SCHEMAS_TOPIC};
use protocol::{
    ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName, TopicPartition,
    api::{
        fetch::{FetchPartition, FetchRequest, FetchTopic},
        metadata::MetadataResponse,
        read_schemas::ReadSchemasResponse,
    },
    bug,
};
use registry::{IdDifferences, Registry};
use tokio::time::Instant;

use super::{
    Mirror, Mirrors, Problem,
    comparison::{Comparison, listed},
    fetcher::{FETCH_VERSION_BY_NAME, FETCH_VERSION_MIN},
    problem,
    response::invalid,
    router::Leaders,
    source::{Bound, Source, UNREACHABLE, failed, list_offsets, refused},
    topics::Scope,
};
use crate::coordinators::schemas::Replayed;

/// The name of the blocking difference.
const DIFFERENCE: &str = "schema-ids";

const FETCH_BYTES_MAX: i32 = 1 << 20;

/// The fetches of one comparison. The next one continues where they end.
const FETCHES_MAX: usize = 16;

/// The most that is read of the source's topic, whose schemas stay in memory.
const SOURCE_BYTES_MAX: usize = 256 << 20;

const RETRY: &str = "the mirror retries by itself";

/// The replayed part of the source's `_schemas`.
#[derive(Clone, Debug)]
pub(super) struct SourceSchemas {
    /// Another leader may have other records.
    leader_epoch: LeaderEpoch,
    bytes_read: usize,
    replayed: Replayed,
}

/// Blocks a promotion after which an id in a copied record would name no schema, or another one.
pub(super) async fn compare(
    mirror: &Mirror,
    source: &MetadataResponse,
    in_scope: Scope<'_>,
    comparison: &mut Comparison,
) {
    let image = mirror.context.cluster.metadata.owned_image();
    let name = Some(TopicName::from(SCHEMAS_TOPIC));
    let source_has_schemas = source.topics.iter().any(|topic| topic.name == name);
    let is_hidden = mirror.config.excludes_topic(SCHEMAS_TOPIC) && bug!(ExclusionHidesSchemaIds);
    if !image.has_registry() || !source_has_schemas || is_hidden {
        return;
    }

    let local = image.topics().get(SCHEMAS_TOPIC);
    let is_copied = local.is_some_and(|topic| mirror.read_only_topic(&image, topic.id).is_some());
    let found = if is_copied {
        early_promotion(mirror, &image, in_scope)
    } else {
        match id_differences(mirror, source).await {
            Ok(differences) => {
                describe(&differences).map(|cause| problem(cause, remedy(mirror, &image)))
            }
            Err(Problem { cause, remedy, .. }) => {
                Some(problem(format!("the schema ids are not compared: {cause}"), remedy))
            }
        }
    };
    if let Some(found) = found {
        comparison.block(DIFFERENCE, found);
    }
}

/// The problem of promoting `_schemas` before other topics, whose later records may have schemas that it lacks.
fn early_promotion(mirror: &Mirror, image: &ClusterImage, in_scope: Scope<'_>) -> Option<Problem> {
    if !in_scope(SCHEMAS_TOPIC) {
        return None;
    }

    let read_only = image.mirrors().topics_of(mirror.record.id).filter(|topic| !topic.is_stopped);
    let topics = read_only.filter_map(|topic| image.topics().by_id(topic.topic_id));
    let later = listed(topics.map(|topic| &topic.name).filter(|name| !in_scope(name.as_str())))?;
    Some(problem(
        format!(
            "this registry would miss the source's new schemas while the mirror still copies {later}"
        ),
        format!("promote {SCHEMAS_TOPIC} with the last topics"),
    ))
}

fn describe(IdDifferences { conflicting, missing }: &IdDifferences) -> Option<String> {
    let conflicting = listed(conflicting).map(|ids| format!("has other schemas for {ids}"));
    let missing = listed(missing).map(|ids| format!("lacks {ids}"));
    let parts: Vec<_> = conflicting.into_iter().chain(missing).collect();
    (!parts.is_empty()).then(|| {
        format!(
            "copied records carry the source's schema ids, but this cluster's registry {}",
            parts.join(", and ")
        )
    })
}

/// How this cluster's registry can get the source's schemas.
pub(super) fn remedy(mirror: &Mirror, image: &ClusterImage) -> String {
    const REPLACE: &str = "move this cluster's schemas to the trash and copy the source's with \
        `ottla mirror replace-schemas NAME`";

    let local = image.topics().get(SCHEMAS_TOPIC);
    let has_other_copier = local.is_some_and(|topic| image.mirrors().is_read_only(topic.id));
    let has_ended =
        mirror.record.stopped_patterns().iter().any(|pattern| pattern.matches(SCHEMAS_TOPIC));
    let select =
        format!("select {SCHEMAS_TOPIC} with `ottla mirror alter NAME` and --topics or --exclude");

    match (mirror.config.selects_topic(SCHEMAS_TOPIC), local.is_some()) {
        _ if has_other_copier || has_ended => format!(
            "this mirror cannot copy {SCHEMAS_TOPIC}: accept the difference with `ottla mirror promote NAME \
             --accept`, and register the schemas that records need in the mode IMPORT"
        ),
        (true, true) => REPLACE.to_owned(),
        (true, false) => {
            format!("see the problem of {SCHEMAS_TOPIC} in `ottla mirror status NAME`")
        }
        (false, true) => format!("{select}; then {REPLACE}"),
        (false, false) => select,
    }
}

async fn id_differences(
    mirror: &Mirror,
    source: &MetadataResponse,
) -> Result<IdDifferences, Problem> {
    let theirs = read_source(mirror, source).await?;

    let schemas = &mirror.context.schemas;
    let is_current = schemas.catch_up(Instant::now()).await;
    let own = schemas.replayed().filter(|_| is_current).ok_or_else(|| {
        let remedy = format!("see `ottla topic explain {SCHEMAS_TOPIC}`; {RETRY}");
        problem("this cluster's registry cannot read its topic", remedy)
    })?;

    let compared = blocking::spawn(move || own.registry.id_differences(&theirs)).await;
    compared.map_err(|error| problem(error.to_string(), RETRY))
}

/// The source's registry at its high watermark.
async fn read_source(mirror: &Mirror, source: &MetadataResponse) -> Result<Registry, Problem> {
    let name = TopicPartition { topic: SCHEMAS_TOPIC.into(), partition: PartitionIndex(0) };
    let leaders = Leaders::new(source);
    let topic = leaders.topic(&name.topic, TopicId::ZERO)?;
    let partition = topic.partitions.iter().find(|found| found.partition_index == name.partition);
    let (endpoint, leader_epoch) = partition
        .and_then(|found| Some((leaders.brokers.get(&found.leader_id)?, found.leader_epoch)))
        .ok_or_else(|| {
            problem(format!("{SCHEMAS_TOPIC} has no leader in the source"), UNREACHABLE)
        })?;
    let connection = mirror.source.connection(endpoint).await?;

    let earlier = mirror.source_schemas.lock().clone().filter(|earlier| {
        (earlier.replayed.position.topic_id, earlier.leader_epoch) == (topic.topic_id, leader_epoch)
    });
    let mut read = if let Some(earlier) = earlier {
        earlier
    } else {
        let mut replayed = Replayed::empty(topic.topic_id);
        replayed.position.offset = log_start(&connection, &name, leader_epoch).await?;
        SourceSchemas { leader_epoch, bytes_read: 0, replayed }
    };

    for _ in 0..FETCHES_MAX {
        if read.bytes_read > SOURCE_BYTES_MAX {
            let cause =
                format!("the source's {SCHEMAS_TOPIC} exceeds {} MiB", SOURCE_BYTES_MAX >> 20);
            return Err(problem(cause, remedy(mirror, &mirror.context.cluster.metadata.image())));
        }

        let offset = read.replayed.position.offset;
        let fetched = fetch(&connection, &name, leader_epoch, offset).await;
        // The log may no longer have the offset, so the next comparison starts again.
        let (batches, end) = fetched.inspect_err(|_| *mirror.source_schemas.lock() = None)?;
        read.bytes_read += batches.len();

        // A quota can empty a response, so the position must not move beyond its batches.
        let response =
            ReadSchemasResponse { high_watermark: offset, batches, ..Default::default() };
        let before = read.replayed.clone();
        let applied = blocking::spawn(move || before.apply(&response)).await;
        let applied = applied.map_err(|error| problem(error.to_string(), RETRY))?;
        read.replayed = applied.map_err(|error| invalid(error.to_string()))?;
        *mirror.source_schemas.lock() = Some(read.clone());

        if read.replayed.position.offset >= end {
            return Ok(read.replayed.registry);
        }
    }
    Err(problem(format!("the source's {SCHEMAS_TOPIC} is still being read"), RETRY))
}

async fn log_start(
    connection: &Connection,
    name: &TopicPartition,
    leader_epoch: LeaderEpoch,
) -> Result<Offset, Problem> {
    let query = [(name.clone(), leader_epoch)].into();
    let start = list_offsets(connection, Bound::Start, &query).await?.remove(name);
    let start = start.unwrap_or(Err(ErrorCode::UnknownServerError));
    start.map_err(|code| refused(format!("ListOffsets of {SCHEMAS_TOPIC}"), code))
}

/// The batches from `fetch_offset` on, and the high watermark. It does not wait, because the connection is shared.
async fn fetch(
    connection: &Connection,
    name: &TopicPartition,
    current_leader_epoch: LeaderEpoch,
    fetch_offset: Offset,
) -> Result<(Bytes, Offset), Problem> {
    let partitions = vec![FetchPartition {
        partition: name.partition,
        current_leader_epoch,
        fetch_offset,
        partition_max_bytes: FETCH_BYTES_MAX,
        ..Default::default()
    }];
    let request = FetchRequest {
        max_wait_ms: 0,
        max_bytes: FETCH_BYTES_MAX,
        session_epoch: -1,
        topics: vec![FetchTopic { topic: name.topic.clone(), partitions, ..Default::default() }],
        ..Default::default()
    };
    let version =
        connection.version_within::<FetchRequest>(FETCH_VERSION_MIN..=FETCH_VERSION_BY_NAME);
    let response = connection.call_at(&request, version.map_err(|error| failed(&error))?).await;
    let mut response = response.map_err(|error| failed(&error))?;

    let code = match response.responses.pop().and_then(|mut topic| topic.partitions.pop()) {
        Some(data) if data.error_code.is_none() => {
            return Ok((data.records.unwrap_or_default(), data.high_watermark));
        }
        Some(data) => data.error_code,
        None if response.error_code.is_none() => ErrorCode::ThrottlingQuotaExceeded,
        None => response.error_code,
    };
    Err(refused(format!("Fetch of {SCHEMAS_TOPIC}"), code))
}

impl Mirrors {
    /// Checks that the source of a mirror has a `_schemas` that can replace this cluster's.
    pub(crate) async fn check_source_schemas(&self, name: &str) -> Result<(), (ErrorCode, String)> {
        let context = &self.context;
        if context.read_barrier.wait(Instant::now()).await.is_err() {
            let message = "This broker's metadata is not current.".to_owned();
            return Err((ErrorCode::RequestTimedOut, message));
        }

        // The controller refuses a mirror that does not exist, or has ended.
        let image = context.cluster.metadata.owned_image();
        let Some(record) = image.mirrors().get(name).filter(|record| !record.is_stopped()) else {
            return Ok(());
        };

        let refusal = |reason: String| {
            (ErrorCode::InvalidRequest, format!("{SCHEMAS_TOPIC} is not replaced: {reason}."))
        };
        let source = Source::new(context, &record.config(), Some(record.source_cluster_id.clone()));
        let topics = [TopicName::from(SCHEMAS_TOPIC)];
        let response = source.metadata(Some(&topics)).await;
        let response = response.map_err(|Problem { cause, .. }| refusal(cause))?;
        match Leaders::new(&response).topic(&topics[0], TopicId::ZERO) {
            Ok(_) => Ok(()),
            Err(_) => {
                Err(refusal("the source has no such topic that the mirror's user may read".into()))
            }
        }
    }
}
