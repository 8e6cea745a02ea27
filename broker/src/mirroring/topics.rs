//! Copies the source's topics: creates new ones, adds partitions, follows configs, and keeps the local leader epochs
//! above the source's.

use std::collections::{BTreeMap, BTreeSet};

use metadata::{ClusterImage, SCHEMAS_TOPIC, Topic};
use protocol::{
    LeaderEpoch, TopicName,
    api::{
        describe_configs::{
            DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResult, RESOURCE_TOPIC,
        },
        metadata::MetadataResponseTopic,
        update_mirror::{SourceTopic, UpdateMirrorRequest},
    },
    limit,
    variation::Limit,
};

use super::{
    Mirror, Problem,
    comparison::{Comparison, Kind, listed},
    problem,
    router::Leaders,
    schema_ids, source, topic_configs,
};

/// The topics in one DescribeConfigs request, and so in one change.
const TOPICS_PER_REQUEST_MAX: Limit = limit!(100, 1..=4);

/// The controller raises the local leader epochs once the source's are this near.
const EPOCH_DISTANCE_MIN: i32 = 1000;

/// Selects the topics to compare, by name.
pub(super) type Scope<'a> = &'a (dyn Fn(&str) -> bool + Sync);

/// The result of a copy of the source's metadata.
#[derive(Default)]
pub(super) struct Copied {
    pub(super) problems: Vec<Problem>,
    /// The topics with a partition whose ISR in the source is incomplete.
    pub(super) under_replicated: Vec<TopicName>,
    /// The topics that the comparison counts as copied.
    pub(super) compared: Vec<protocol::TopicId>,
    /// For each topic, the number of its copied configs, and the keys that are left out.
    configs: BTreeMap<TopicName, (usize, Vec<String>)>,
}

/// Dead letters are users' records, although their topic is flagged as internal.
pub(super) fn has_users_records(topic: &MetadataResponseTopic) -> bool {
    let name = topic.name.as_ref().map_or("", TopicName::as_str);
    !topic.is_internal || protocol::dead_letter_topic::spelled_source(name).is_some()
}

pub(super) async fn copy(
    mirror: &Mirror,
    in_scope: Scope<'_>,
    comparison: &mut Comparison,
) -> Result<Copied, Problem> {
    let response = mirror.source.metadata(None).await?;
    let image = mirror.context.cluster.metadata.owned_image();
    let leaders = Leaders::new(&response);
    let stopped = mirror.record.stopped_patterns();
    let (mut selected, mut problems) = (Vec::new(), Vec::new());

    for topic in response.topics.iter().filter(|topic| has_users_records(topic)) {
        let Some(name) = &topic.name else { continue };
        let local = image.topics().get(name.as_str());
        if let Some(record) = local.and_then(|local| mirror.read_only_topic(&image, local.id)) {
            // Otherwise its partitions report the problem.
            if leaders.topic(name, record.source_topic_id).is_ok() {
                selected.push((name, topic));
            }
        } else if !mirror.config.selects_topic(name.as_str())
            || stopped.iter().any(|pattern| pattern.matches(name.as_str()))
        {
            continue;
        } else if local.is_some() && name.as_str() == SCHEMAS_TOPIC && image.has_registry() {
            let cause = "this cluster's registry has its own topic, so the source's is not copied";
            problems.push(of_topic(name, problem(cause, schema_ids::remedy(mirror, &image))));
        } else if local.is_some() {
            let conflict = problem(
                "this cluster has another topic of that name, so the source's is not copied",
                format!("delete the topic in this cluster, or {}", exclusion_remedy(mirror, name)),
            );
            problems.push(of_topic(name, conflict));
        } else if topic.error_code.is_none() && !topic.partitions.is_empty() {
            selected.push((name, topic));
        } else {
            problems.push(of_topic(name, source::refused("Metadata", topic.error_code)));
        }
    }

    let is_short = |topic: &MetadataResponseTopic| {
        topic.partitions.iter().any(|it| it.isr_nodes.len() < it.replica_nodes.len())
    };
    let under_replicated = selected
        .iter()
        .filter(|(_, topic)| is_short(topic))
        .map(|(name, _)| (*name).clone())
        .collect();

    let mut copied = Copied { problems, under_replicated, ..Copied::default() };
    for topics in selected.chunks(TOPICS_PER_REQUEST_MAX.get()) {
        copy_topics(mirror, &image, topics, response.brokers.len(), &mut copied).await?;
    }

    copied.compared =
        compare_topics(mirror, &response.topics, &copied.problems, in_scope, comparison);
    compare_configs(mirror, &copied, in_scope, comparison);
    Box::pin(schema_ids::compare(mirror, &response, in_scope, comparison)).await;
    Ok(copied)
}

fn compare_topics(
    mirror: &Mirror,
    source: &[MetadataResponseTopic],
    problems: &[Problem],
    in_scope: Scope<'_>,
    comparison: &mut Comparison,
) -> Vec<protocol::TopicId> {
    let mut compared = Vec::new();
    let (image, config) = (mirror.context.cluster.metadata.owned_image(), &mirror.config);
    let own = |name: &TopicName| {
        let topic = image.topics().get(name.as_str())?;
        Some((
            topic,
            image.mirrors().topic(topic.id).filter(|it| it.mirror_id == mirror.record.id)?,
        ))
    };

    for problem in problems {
        if let Some(name) = problem.topic.as_ref().filter(|name| in_scope(name.as_str())) {
            let kind = if own(name).is_some() { "config" } else { "topic" };
            comparison.block(format!("{kind}:{name}"), problem.clone());
        }
    }

    let (mut excluded, mut less_replicated) = (BTreeSet::new(), BTreeSet::new());
    for topic in source.iter().filter(|topic| has_users_records(topic)) {
        let Some(name) = topic.name.as_ref().filter(|name| in_scope(name.as_str())) else {
            continue;
        };
        match own(name) {
            Some((_, record)) if record.is_stopped => {}
            Some((local, _)) => {
                comparison.count(Kind::Topics, 1, 0);
                compared.push(local.id);
                let ours = local.partitions().map(|(_, it)| it.replication_factor()).min();
                let is_stated = config.replication_factor.is_some_and(|factor| factor > 0);
                if !is_stated && ours < Some(replication_factor(topic)) {
                    less_replicated.insert(name);
                }
            }
            None if !config.selects_topic(name.as_str()) => _ = excluded.insert(name),
            None => {
                comparison.count(Kind::Topics, 0, 1);
                // A problem of the topic has taken this name already, and says more.
                comparison.block(format!("topic:{name}"), problem(
                    "the source's topic has no copy; a mirror creates none that an earlier promotion or failover matches",
                    format!("copy it with another mirror, or {}", exclusion_remedy(mirror, name)),
                ));
            }
        }
    }

    comparison.count(Kind::Topics, 0, excluded.len());
    comparison.exclude(Kind::Topics, &excluded);
    let selects_any =
        source.iter().filter_map(|it| it.name.as_ref()).any(|it| config.selects_topic(it.as_str()));
    if !selects_any
        && let Some(names) =
            listed(excluded.iter().filter(|it| !config.excludes_topic(it.as_str())))
    {
        comparison.block("no-topics", problem(
            format!("mirror.topics.include matches none of the source's topics, such as {names}"),
            "it is one regular expression for the whole name: correct it with `ottla mirror alter NAME --topics REGEX`",
        ));
    }

    if let Some(names) = listed(less_replicated) {
        comparison.warn(
            "replication-factor",
            problem(
                format!("{names}: the copy has fewer replicas than the source"),
                "add replicas with `ottla topic reassign TOPIC --replication-factor COUNT`",
            ),
        );
    }
    compared
}

fn compare_configs(
    mirror: &Mirror,
    copied: &Copied,
    in_scope: Scope<'_>,
    comparison: &mut Comparison,
) {
    let mut keys = BTreeSet::new();
    comparison.count(Kind::Configs, 0, 0);
    for (_, (count, left_out)) in copied.configs.iter().filter(|(name, _)| in_scope(name.as_str()))
    {
        comparison.count(Kind::Configs, *count, left_out.len());
        keys.extend(left_out);
    }
    let (excluded, others): (Vec<_>, Vec<_>) =
        keys.into_iter().partition(|key| mirror.config.overrides_config(key));
    comparison.exclude(Kind::Configs, excluded);
    if let Some(keys) = listed(others) {
        comparison.warn(
            "other-configs",
            problem(
                format!("topics of the source set keys that a mirror does not copy: {keys}"),
                "if this cluster has such a key, and needs it, set it with `ottla topic alter`",
            ),
        );
    }
}

/// The command repeats the current exclusion, because it replaces it.
fn exclusion_remedy(mirror: &Mirror, topic: &TopicName) -> String {
    let exclusion = mirror.config.exclusion_with(&topic.as_str().replace('.', r"\."));
    format!("leave it out with `ottla mirror alter {} --exclude '{exclusion}'`", mirror.record.name)
}

fn of_topic(name: &TopicName, problem: Problem) -> Problem {
    Problem { topic: Some(name.clone()), ..problem }
}

async fn copy_topics(
    mirror: &Mirror,
    image: &ClusterImage,
    topics: &[(&TopicName, &MetadataResponseTopic)],
    source_brokers: usize,
    Copied { problems, configs: counts, .. }: &mut Copied,
) -> Result<(), Problem> {
    let described = describe_configs(mirror, topics.iter().map(|(name, _)| *name)).await?;

    let mut changes = Vec::new();
    for &(name, topic) in topics {
        let local = image.topics().get(name.as_str());
        let result = described.get(name.as_str());
        let configs = match result.filter(|result| result.error_code.is_none()) {
            Some(result) => {
                let changes = topic_configs::changes(mirror, image, name, &result.configs);
                problems
                    .extend(changes.problems.into_iter().map(|problem| of_topic(name, problem)));
                counts.insert(name.clone(), (changes.copied, changes.left_out));
                changes.entries
            }
            None => {
                let code =
                    result.map_or(protocol::ErrorCode::UnknownServerError, |it| it.error_code);
                problems.push(of_topic(name, source::refused("DescribeConfigs", code)));
                // Without its cleanup policy, a new topic could keep or lose the wrong records.
                if local.is_none() {
                    continue;
                }
                Vec::new()
            }
        };

        // A single node's one replica was no choice, so the copy gets this cluster's default.
        let replication_factor = match replication_factor(topic) {
            1 if source_brokers == 1 => 0,
            factor => factor.try_into().unwrap_or(i16::MAX),
        };

        let epochs = topic.partitions.iter().map(|partition| partition.leader_epoch);
        let change = SourceTopic {
            name: name.clone(),
            source_topic_id: topic.topic_id,
            partition_count: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
            source_leader_epoch: epochs.fold(LeaderEpoch(0), LeaderEpoch::max),
            configs,
            replication_factor,
        };
        changes.extend(match local {
            Some(local) => as_change_of(image, local, change),
            None => Some(change),
        });
    }

    if changes.is_empty() {
        return Ok(());
    }

    let request = UpdateMirrorRequest { topics: changes, ..UpdateMirrorRequest::default() };
    for refused in mirror.update(request).await?.refused {
        let cause =
            format!("this cluster has refused the topic or its change: {}", refused.error_message);
        let remedy =
            "remove the cause, or change the mirror's settings with `ottla mirror alter NAME`";
        problems.push(of_topic(&refused.name, problem(cause, remedy)));
    }
    Ok(())
}

/// The smallest replica count, because a partition lists more during a reassignment.
fn replication_factor(topic: &MetadataResponseTopic) -> usize {
    let counts = topic.partitions.iter().map(|partition| partition.replica_nodes.len());
    counts.filter(|count| *count > 0).min().unwrap_or(0)
}

/// `None` if the local topic needs no change. A lagging broker of the source may list too few partitions.
fn as_change_of(image: &ClusterImage, local: &Topic, source: SourceTopic) -> Option<SourceTopic> {
    let record = image.mirrors().topic(local.id)?;
    let count = i32::try_from(local.partition_count()).unwrap_or(i32::MAX);
    let distance = record.first_local_epoch.0.saturating_sub(source.source_leader_epoch.0);
    let has_changed = source.partition_count > count
        || distance <= EPOCH_DISTANCE_MIN
        || !source.configs.is_empty();
    let partition_count = source.partition_count.max(count);
    // One of the two is zero, or they are equal. A source gets topic ids by an upgrade.
    let source_topic_id = source.source_topic_id.max(record.source_topic_id);
    (has_changed || source_topic_id != record.source_topic_id).then_some(SourceTopic {
        source_topic_id,
        partition_count,
        ..source
    })
}

async fn describe_configs(
    mirror: &Mirror,
    topics: impl Iterator<Item = &TopicName>,
) -> Result<BTreeMap<String, DescribeConfigsResult>, Problem> {
    let resource = |name: &TopicName| DescribeConfigsResource {
        resource_type: RESOURCE_TOPIC,
        resource_name: name.to_string(),
        configuration_keys: None,
    };
    let request =
        DescribeConfigsRequest { resources: topics.map(resource).collect(), ..Default::default() };
    let response = mirror.source.any().await?.call(&request).await;
    let results = response.map_err(|error| source::failed(&error))?.results;
    Ok(results.into_iter().map(|result| (result.resource_name.clone(), result)).collect())
}
