//! `acked-change-durable`: created topics exist with all acknowledged changes, and deleted topics
//! do not exist.
//!
//! Planted bugs `VoteBeforeSync`, `AppendAckBeforeSync`, `ActiveWithoutQuorumCheck` and
//! `PublishUncommittedMetadata`.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use protocol::TopicName;

use crate::workload::topics::{DescribedTopic, ExpectedTopic, TopicState, TopicStates};

/// Checks the final topics against the acknowledged changes.
///
/// # Errors
/// An acknowledged change is lost.
pub(crate) fn check(
    expectations: &TopicStates,
    topics: &BTreeMap<TopicName, DescribedTopic>,
) -> Result<()> {
    for (name, expected) in expectations {
        match expected {
            TopicState::MayExist | TopicState::MayBeDeleted => {}
            TopicState::Deleted(id) => {
                // A delayed CreateTopics request may recreate the topic, but with a new id.
                let exists = topics.get(name).is_some_and(|seen| seen.topic.id == *id);
                ensure!(!exists, "topic {name} was deleted but still exists");
            }
            TopicState::Exists(known) => {
                let seen = topics.get(name).with_context(|| format!("topic {name} is missing"))?;
                check_topic(known, seen).with_context(|| format!("topic {name}"))?;
            }
        }
    }
    Ok(())
}

fn check_topic(
    known: &ExpectedTopic,
    DescribedTopic { topic, configs }: &DescribedTopic,
) -> Result<()> {
    let (id, count) = (topic.id, topic.partitions.len());
    ensure!(
        known.id.is_none() || id == known.id,
        "the topic id changed from {:?} to {id:?}",
        known.id
    );
    ensure!(
        known.partitions.may_be(&count),
        "found {count} partitions, expected {:?}",
        known.partitions
    );
    for (key, value) in &known.configs {
        let now = configs.get(*key).cloned();
        ensure!(value.may_be(&now), "{key} is {now:?}, expected {value:?}");
    }
    Ok(())
}
