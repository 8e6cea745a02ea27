//! The topics whose records cannot be deleted: internal, compacted and mirrored ones.

use std::time::Duration;

use client::Admin;
use protocol::{ErrorCode, dead_letter_topic::spelled_source};

use super::Topics;
use crate::{Error, config::change::describe_topics, mirror, printable};

/// Fails before any record is deleted. A check that the user lacks the permission for is left to the brokers.
pub(super) async fn check(admin: &Admin, topics: &Topics, limit: Duration) -> Result<(), Error> {
    let mut internal = topics.values().filter(|topic| topic.is_internal).map(|topic| &topic.name);
    if let Some(name) = internal.find(|name| spelled_source(name.as_str()).is_none()) {
        return Err(Error::Cluster(format!("topic {name} is internal, so its records stay"))
            .with_tip("`ottla group delete` and `ottla group delete-offsets` delete offsets"));
    }
    let names: Vec<_> = topics.keys().cloned().collect();
    for (name, configs) in describe_topics(admin, &names).await? {
        let policy = configs.into_iter().flatten().find(|config| config.name == "cleanup.policy");
        let policy = policy.and_then(|config| config.value).unwrap_or_default();
        if policy.contains("compact") && !policy.contains("delete") {
            let message = format!("topic {name} has cleanup.policy=compact, so its records stay");
            return Err(Error::Cluster(message).with_tip(
                "a tombstone deletes one key; cleanup.policy=compact,delete allows this command, but \
                 also applies retention.ms",
            ));
        }
    }
    for mirror in mirror::try_describe(admin, limit).await {
        let mut read_only = mirror.topics.iter().filter(|topic| !topic.is_stopped);
        if let Some(topic) = read_only.find(|topic| topics.contains_key(&topic.name)) {
            let (topic, mirror) = (&topic.name, printable(&mirror.name));
            let message = format!("topic {topic} is read-only: mirror {mirror} copies it");
            return Err(Error::Cluster(message)
                .with_tip("delete the records in the source, or promote the mirror first"));
        }
    }
    Ok(())
}

/// Adds a tip to a broker's refusal.
pub(super) fn explain(error: client::Error) -> Error {
    match error.code() {
        Some(ErrorCode::PolicyViolation) => Error::from(error)
            .with_tip("the topic's cleanup.policy lacks `delete`, or a mirror copies the topic"),
        _ => error.into(),
    }
}
