//! The topic of `ottla produce`: its automatic creation, and its refusal of records.

use std::sync::Arc;

use client::{Admin, Cluster, metadata_cache::Topic};
use metadata::near_miss::nearest;
use protocol::{ErrorCode, TopicName};

use crate::{Context, Error, advice::explain_unknown_topic, printable};

/// The shortest name, without its digits, that is checked for a misspelling.
const CHECKED_LENGTH_MIN: usize = 4;

/// Finds the topic, or has the cluster create it and says so. The producer would keep waiting for a
/// topic that is not created. A name that looks like a misspelling of another topic's is refused.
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

    // The check is best effort: a user may not be allowed to list the topics.
    let topics = admin.list_topics().await.unwrap_or_default();
    if let Some(meant) = misspelt(name.as_str(), topics.iter().map(|topic| topic.name.as_str())) {
        let missing = Error::NotFound(format!("topic {name} does not exist"));
        let meant = printable(meant);
        return Err(missing.with_tip(format!(
            "did you mean {meant}? If not, run `ottla topic create {name}` first"
        )));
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
    context.note(created);
    Ok(topic)
}

/// The existing topic of which `name` seems to be a misspelling. Names that are short, or differ only in their digits,
/// are alike on purpose.
fn misspelt<'a>(name: &str, existing: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let without_digits = |name: &str| name.replace(|c: char| c.is_ascii_digit(), "");
    let letters = without_digits(name);
    if letters.len() < CHECKED_LENGTH_MIN {
        return None;
    }
    nearest(name, existing.filter(|other| without_digits(other) != letters))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_near_miss_counts_as_misspelt() {
        let existing = ["orders", "shard-1", "in"];
        for (name, meant) in [
            ("ordrs", Some("orders")),
            ("Orders", Some("orders")),
            ("orders", None),
            ("orders2", None),
            ("shard-2", None),
            ("on", None),
            ("payments", None),
        ] {
            assert_eq!(misspelt(name, existing.into_iter()), meant, "{name}");
        }
    }
}
