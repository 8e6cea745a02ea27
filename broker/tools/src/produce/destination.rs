//! The topic of `ottla produce`: its automatic creation, and its refusal of records.

use std::sync::Arc;

use client::{Admin, Cluster, metadata_cache::Topic};
use metadata::near_miss::nearest;
use protocol::{ErrorCode, TopicName};

use crate::{Context, Error, advice::explain_unknown_topic, printable};

/// Finds the topic, or has the cluster create it and says so. The producer would keep waiting for a
/// topic that is not created.
pub(super) async fn find_or_create(
    cluster: &Cluster,
    name: &TopicName,
    context: &mut Context,
) -> Result<Arc<Topic>, Error> {
    let admin = Admin::new(cluster.clone());
    match admin.describe_topic(name).await {
        Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {}
        found => return Ok(found?),
    }
    let topic = match cluster.wait_for_topic(name).await {
        Ok(topic) => topic,
        Err(error) => return Err(explain_unknown_topic(&admin, name, error).await),
    };
    let partitions = topic.partitions.len();
    let replicas = topic.partitions.values().next().map_or(0, |it| it.replicas.len());
    let plural = |count| if count == 1 { "" } else { "s" };
    let created = format!(
        "topic {name} did not exist, and was created with {partitions} partition{} and {replicas} \
         replica{}",
        plural(partitions),
        plural(replicas)
    );
    // The suggestion is best effort.
    let topics = admin.list_topics().await.unwrap_or_default();
    let others = topics.iter().filter(|it| it.name != *name).map(|it| it.name.as_str());
    match nearest(name.as_str(), others) {
        Some(other) => context.warn(format_args!("{created}; did you mean {}?", printable(other))),
        None => context.note(created),
    }
    Ok(topic)
}

/// A read-only mirror refuses records with `INVALID_TOPIC_EXCEPTION`. That code is otherwise a usage
/// error, but this topic exists, and the same command works after a promotion.
pub(super) fn explain_refusal(topic: &Topic, error: Error) -> Error {
    match error {
        Error::Client(error)
            if error.code() == Some(ErrorCode::InvalidTopicException) && !topic.is_internal =>
        {
            Error::Cluster(error.to_string())
        }
        error => error,
    }
}
