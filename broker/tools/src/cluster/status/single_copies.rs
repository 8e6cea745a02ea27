//! The topics with one copy, in a cluster whose other brokers could hold more.
//!
//! They are not among the problems. Their owner may have chosen one replica, and scripts wait for
//! `--check` between the steps of a rolling restart.

use std::sync::Arc;

use client::metadata_cache::Topic;
use serde::Serialize;

use super::counted;
use crate::printable::{printable, shell_word};

/// The replication factor to advise, if there are as many brokers.
const ADVISED_REPLICAS: usize = 3;

#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct SingleCopyTopic {
    topic: String,
    /// The command that adds replicas.
    command: String,
}

/// The topics that have a partition with one replica. A single broker has none to report.
pub(super) fn find(topics: &[Arc<Topic>], broker_count: usize) -> Vec<SingleCopyTopic> {
    if broker_count < 2 {
        return Vec::new();
    }

    let factor = broker_count.min(ADVISED_REPLICAS);
    let has_one_copy = |topic: &&Arc<Topic>| {
        topic.partitions.values().any(|partition| partition.replicas.len() == 1)
    };
    let single = topics.iter().filter(has_one_copy).map(|topic| SingleCopyTopic {
        topic: topic.name.to_string(),
        command: format!(
            "ottla topic reassign {} --replication-factor {factor}",
            shell_word(topic.name.as_str())
        ),
    });
    single.collect()
}

/// A heading, and the commands for the first `limit` topics.
pub(super) fn text(topics: &[SingleCopyTopic], limit: usize) -> String {
    let mut lines = vec![format!(
        "{} with one copy, which one failed disk would lose; to add replicas:",
        counted(topics.len(), "topic")
    )];
    lines.extend(topics.iter().take(limit).map(|topic| format!("  {}", printable(&topic.command))));
    if let more @ 1.. = topics.len().saturating_sub(limit) {
        lines.push(format!("and {more} more: raise --limit to see them"));
    }
    lines.join("\n") + "\n"
}
