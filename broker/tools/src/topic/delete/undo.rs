//! Whether a deletion can be undone, and until when.

use std::{collections::BTreeSet, time::Duration};

use client::Cluster;
use protocol::{
    BrokerId, DirectoryId, TopicName,
    api::manage_trash::{
        DESCRIBE, DeletedPartitionDescription, DeletedTopicDescription, ManageTrashRequest,
    },
};

use crate::{
    Context, Error,
    printable::shell_word,
    time::rfc3339,
    trash::{manage, survey::Survey},
};

/// Up to this many deleted topics, the command finds those whose volumes are too full to keep them.
const CHECKED_TOPICS_MAX: usize = 20;

/// How long a broker that does not respond delays the deletion.
const VOLUME_CHECK_TIME_MAX: Duration = Duration::from_secs(2);

/// How many topics a message names.
const NAMED_MAX: usize = 5;

/// The log directories whose volume is too full to keep deleted topics.
pub(super) type FullDirectories = BTreeSet<(BrokerId, DirectoryId)>;

/// The effect of a deletion, as far as it is known beforehand.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Undo {
    Possible,
    /// With the reason.
    Impossible(String),
    /// The trash was not described, as to a user without Describe on the cluster.
    Unknown,
}

impl Undo {
    /// `name` keeps the response small.
    pub(super) async fn of(cluster: &Cluster, has_trash: bool, name: &TopicName) -> Self {
        if !has_trash {
            return Self::Impossible("this cluster has no trash".to_owned());
        }

        let name = Some(name.clone());
        let request = ManageTrashRequest { action: DESCRIBE, name, ..Default::default() };
        match manage(cluster, &request).await {
            Ok(response) if response.retention_ms != 0 => Self::Possible,
            Ok(_) => Self::Impossible("ottla.deleted.topic.retention.ms is 0".to_owned()),
            // The deletion needs other rights, and reports its own errors.
            Err(_) => Self::Unknown,
        }
    }
}

/// Call it before the deletion: the eviction of a topic may bring its volume below the limit at once.
pub(super) async fn full_directories(cluster: &Cluster, limit: Duration) -> FullDirectories {
    let survey = Survey::fetch(cluster, Some(Vec::new()), VOLUME_CHECK_TIME_MAX.min(limit)).await;
    survey.map(|survey| survey.evicting).unwrap_or_default()
}

/// The latest deleted topic of each of these names. An internal topic may have none.
pub(super) async fn find_deleted(
    cluster: &Cluster,
    names: &[TopicName],
) -> Result<Vec<DeletedTopicDescription>, Error> {
    let name = names.first().filter(|_| names.len() == 1).cloned();
    let request = ManageTrashRequest { action: DESCRIBE, name, ..Default::default() };
    let mut topics = manage(cluster, &request).await?.topics;

    let mut wanted = BTreeSet::from_iter(names);
    topics.retain(|topic| wanted.remove(&topic.name));
    Ok(topics)
}

/// Says until when the deletion of these topics can be undone, and of which it cannot.
pub(super) async fn report(
    context: &mut Context,
    cluster: &Cluster,
    names: &[TopicName],
    full: &FullDirectories,
) -> Result<(), Error> {
    let mut topics = find_deleted(cluster, names).await?;
    let kept: BTreeSet<_> = topics.iter().map(|topic| &topic.name).collect();
    let dropped: Vec<_> = names.iter().filter(|name| !kept.contains(name)).cloned().collect();
    if !dropped.is_empty() {
        let dropped = listed(&dropped);
        context.note(format_args!("this cannot be undone for {dropped}: it is not in the trash"));
    }

    if !full.is_empty() && topics.len() > CHECKED_TOPICS_MAX {
        let brokers = BTreeSet::from_iter(full.iter().map(|(broker, _)| broker.0));
        context.warn(format_args!("the brokers {brokers:?} are too full to keep deleted topics"));
    } else if !full.is_empty() && !topics.is_empty() {
        let evicted = on_full_volumes(cluster, &topics, full).await?;
        if !evicted.is_empty() {
            context.warn(format_args!(
                "this probably cannot be undone for {}: all replicas of a partition are on volumes \
                 that are too full to keep deleted topics (ottla.trash.volume.percent.max)",
                listed(&evicted)
            ));
        }
        topics.retain(|topic| !evicted.contains(&topic.name));
    }

    if let Some(until) = topics.iter().map(|topic| topic.expires_at.0).min() {
        let name = match topics.as_slice() {
            [only] => shell_word(only.name.as_str()),
            _ => "TOPIC".to_owned(),
        };
        context.note(format_args!(
            "`ottla topic undelete {name}` undoes this until {} unless the disks fill up",
            rfc3339(until)
        ));
    }
    Ok(())
}

/// The topics with a partition whose logs are all in full directories.
async fn on_full_volumes(
    cluster: &Cluster,
    topics: &[DeletedTopicDescription],
    full: &FullDirectories,
) -> Result<Vec<TopicName>, Error> {
    let request = ManageTrashRequest {
        action: DESCRIBE,
        topic_ids: topics.iter().map(|topic| topic.topic_id).collect(),
        include_details: true,
        ..Default::default()
    };
    let mut topics = manage(cluster, &request).await?.topics;

    topics.retain(|topic| topic.partitions.iter().any(|partition| is_evicted(partition, full)));
    Ok(topics.into_iter().map(|topic| topic.name).collect())
}

/// A replica without a recorded directory may be in any of its broker's.
fn is_evicted(partition: &DeletedPartitionDescription, full: &FullDirectories) -> bool {
    partition.replicas.iter().enumerate().all(|(index, replica)| {
        let recorded = partition.directories.get(index).filter(|id| **id != DirectoryId::ZERO);
        let mut of_broker = full.iter().filter(|(broker, _)| broker == replica);
        of_broker.any(|(_, directory)| recorded.is_none_or(|recorded| recorded == directory))
    })
}

fn listed(names: &[TopicName]) -> String {
    let shown: Vec<_> = names.iter().take(NAMED_MAX).map(TopicName::as_str).collect();
    match names.len().saturating_sub(NAMED_MAX) {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use protocol::Uuid;

    use super::*;

    #[test]
    fn partition_is_evicted_only_if_all_its_directories_are_full() {
        let (recorded, other) = (Uuid([1; 16]), Uuid([2; 16]));
        let partition = DeletedPartitionDescription {
            replicas: vec![BrokerId(1), BrokerId(2)],
            directories: vec![recorded, DirectoryId::ZERO],
            ..Default::default()
        };
        let evicted_with = |full: &[(i32, DirectoryId)]| {
            let full = full.iter().map(|(broker, id)| (BrokerId(*broker), *id)).collect();
            is_evicted(&partition, &full)
        };

        assert!(evicted_with(&[(1, recorded), (2, other)]));
        assert!(!evicted_with(&[(1, other), (2, other)]));
        assert!(!evicted_with(&[(1, recorded)]));
    }
}
