//! `acked-change-durable`: topics that were created are there as they were, with all that was
//! changed since; those that were deleted are not.
//!
//! Planted bugs `VoteBeforeSync`, `AppendAckBeforeSync`, `ActiveWithoutQuorumCheck` and
//! `PublishUncommittedMetadata`.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use protocol::TopicName;

use crate::workload::topics::{Fate, Fates, Known, Seen};

/// Judges the topics that there are by what was promised of them.
///
/// # Errors
/// What is wrong.
pub fn check(fates: &Fates, topics: &BTreeMap<TopicName, Seen>) -> Result<()> {
    for (name, fate) in fates {
        match fate {
            Fate::MayExist | Fate::MayBeDeleted => {}
            Fate::Deleted(id) => {
                // A late request to create it would give it another id.
                let is_there = topics.get(name).is_some_and(|seen| seen.topic.id == *id);
                ensure!(!is_there, "topic {name} was deleted, and is there");
            }
            Fate::Exists(known) => {
                let seen = topics.get(name).with_context(|| format!("topic {name} is gone"))?;
                is_as_promised(known, seen).with_context(|| format!("topic {name}"))?;
            }
        }
    }
    Ok(())
}

fn is_as_promised(known: &Known, Seen { topic, configs }: &Seen) -> Result<()> {
    let (id, count) = (topic.id, topic.partitions.len());
    ensure!(known.id.is_none() || id == known.id, "it had the id {:?} and has {id:?}", known.id);
    ensure!(known.partitions.may_be(&count), "{count} partitions, not {:?}", known.partitions);
    for (key, value) in &known.configs {
        let now = configs.get(*key).cloned();
        ensure!(value.may_be(&now), "{key} is {now:?}, not {value:?}");
    }
    Ok(())
}
