//! The search for hanging transactions in `ottla cluster status`.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use client::{Admin, Cluster, admin::TRANSACTION_STATE_TOPIC, metadata_cache::Topic};
use protocol::TopicPartition;
use tokio::time::timeout;

use crate::txn::find_hanging::Hanging;

/// The hanging transactions of the partitions that have a leader. `None` if the brokers lack the
/// APIs.
///
/// # Errors
/// Why the search is incomplete, for a message.
pub(super) async fn find_hanging(
    cluster: &Cluster,
    topics: &[Arc<Topic>],
    limit: Duration,
) -> Result<Option<Vec<Hanging>>, String> {
    // The first transactional producer creates this topic.
    if !topics.iter().any(|topic| topic.name.as_str() == TRANSACTION_STATE_TOPIC) {
        return Ok(Some(Vec::new()));
    }
    let mut partitions = BTreeSet::new();
    for topic in topics {
        let online = topic.partitions.iter().filter(|(_, partition)| partition.leader.is_some());
        let at = |(&partition, _)| TopicPartition { topic: topic.name.clone(), partition };
        partitions.extend(online.map(at));
    }
    let admin = Admin::new(cluster.clone());
    let Ok(search) = timeout(limit, admin.find_hanging_transactions(&partitions)).await else {
        return Err("a partition leader or a coordinator did not respond".to_owned());
    };
    let failure = match search {
        Ok(search) => match search.unchecked.into_values().next() {
            Some(error) if search.hanging.is_empty() => error,
            _ => return Ok(Some(search.hanging.iter().map(Hanging::of).collect())),
        },
        Err(error) => error,
    };
    match failure {
        client::Error::UnsupportedVersion { .. } => Ok(None),
        error => Err(error.to_string()),
    }
}
