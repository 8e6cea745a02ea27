//! `acked-change-durable`: created topics exist with all acknowledged changes, and deleted topics
//! do not exist.
//!
//! Planted bugs `VoteBeforeSync`, `AppendAckBeforeSync`, `ActiveWithoutQuorumCheck` and
//! `PublishUncommittedMetadata`.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use protocol::TopicName;

use crate::workload::topics::{Fate, Fates, Known, Seen};

/// Checks the final topics against the acknowledged changes.
///
/// # Errors
/// An acknowledged change is lost.
pub fn check(fates: &Fates, topics: &BTreeMap<TopicName, Seen>) -> Result<()> {
    for (name, fate) in fates {
        match fate {
            Fate::MayExist | Fate::MayBeDeleted => {}
            Fate::Deleted(id) => {
                // A delayed CreateTopics request may recreate the topic, but with a new id.
                let is_there = topics.get(name).is_some_and(|seen| seen.topic.id == *id);
                ensure!(!is_there, "topic {name} was deleted but still exists");
            }
            Fate::Exists(known) => {
                let seen = topics.get(name).with_context(|| format!("topic {name} is missing"))?;
                is_as_promised(known, seen).with_context(|| format!("topic {name}"))?;
            }
        }
    }
    Ok(())
}

fn is_as_promised(known: &Known, Seen { topic, configs }: &Seen) -> Result<()> {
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
