//! Whether a deletion can be undone, and until when.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use client::Cluster;
use metadata::MetadataVersion;
use protocol::{
    TopicName,
    api::manage_trash::{DESCRIBE, DeletedTopicDescription, ManageTrashRequest},
};
use tokio::time::{Instant, sleep};

use crate::{
    Context, Error,
    printable::shell_word,
    time::rfc3339,
    topic::undelete::comparison::{Completeness, Forecast, PartitionForecast},
    trash::{RETRY_PAUSE, Support, manage, survey::Survey},
};

/// Up to this many deleted topics, the command checks that the brokers have kept their logs.
const CHECKED_TOPICS_MAX: usize = 20;

/// How long the brokers may take to move those logs to the trash.
const TRASH_TIME_MAX: Duration = Duration::from_secs(2);

/// How long a broker with a full volume takes to evict a log that has just entered its trash.
const EVICTION_TIME: Duration = Duration::from_millis(200);

/// How many topics a message names.
const NAMED_MAX: usize = 5;

/// What a deletion would do, as far as it is known beforehand.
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
    pub(super) async fn of(cluster: &Cluster, support: Support, name: &TopicName) -> Self {
        let reason = match support {
            Support::Nothing => "this cluster has no trash".to_owned(),
            Support::Entries => {
                format!("metadata.version is below {}", MetadataVersion::TRASH.level())
            }
            Support::DeletedTopics => {
                let name = Some(name.clone());
                let request = ManageTrashRequest { action: DESCRIBE, name, ..Default::default() };
                match manage(cluster, &request).await {
                    Ok(response) if response.retention_ms != 0 => return Self::Possible,
                    Ok(_) => "ottla.deleted.topic.retention.ms is 0".to_owned(),
                    // The deletion needs other rights, and reports its own errors.
                    Err(_) => return Self::Unknown,
                }
            }
        };
        Self::Impossible(reason)
    }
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
    limit: Duration,
) -> Result<(), Error> {
    let mut topics = find_deleted(cluster, names).await?;
    let kept: BTreeSet<_> = topics.iter().map(|topic| &topic.name).collect();
    let dropped: Vec<_> = names.iter().filter(|name| !kept.contains(name)).cloned().collect();
    if !dropped.is_empty() {
        let dropped = listed(&dropped);
        context.note(format_args!("this cannot be undone for {dropped}: it is not in the trash"));
    }

    if (1..=CHECKED_TOPICS_MAX).contains(&topics.len()) {
        let erased = without_logs(cluster, &topics, limit).await?;
        if !erased.is_empty() {
            context.warn(format_args!(
                "this cannot be undone fully for {}: a partition has no log in any broker's trash, as \
                 when a volume is at least ottla.trash.volume.percent.max full",
                listed(&erased)
            ));
        }
        topics.retain(|topic| !erased.contains(&topic.name));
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

/// The topics with a partition whose brokers all respond, and have no log of it in the trash.
async fn without_logs(
    cluster: &Cluster,
    topics: &[DeletedTopicDescription],
    limit: Duration,
) -> Result<Vec<TopicName>, Error> {
    let topic_ids: Vec<_> = topics.iter().map(|topic| topic.topic_id).collect();
    let request = ManageTrashRequest {
        action: DESCRIBE,
        topic_ids: topic_ids.clone(),
        include_details: true,
        ..Default::default()
    };
    let topics = manage(cluster, &request).await?.topics;

    let is_erased = |partition: &PartitionForecast| {
        partition.state == Completeness::NoLog && partition.unknown_replicas.is_empty()
    };
    let deadline = Instant::now() + TRASH_TIME_MAX.min(limit);
    sleep(EVICTION_TIME).await;
    loop {
        let survey = Survey::fetch(cluster, Some(topic_ids.clone()), limit).await?;
        let erased = topics.iter().filter(|topic| {
            Forecast::of(topic, &survey, &BTreeMap::new()).partitions.iter().any(is_erased)
        });
        let erased: Vec<_> = erased.map(|topic| topic.name.clone()).collect();
        if erased.is_empty() || Instant::now() >= deadline {
            return Ok(erased);
        }
        sleep(RETRY_PAUSE).await;
    }
}

fn listed(names: &[TopicName]) -> String {
    let shown: Vec<_> = names.iter().take(NAMED_MAX).map(TopicName::as_str).collect();
    match names.len().saturating_sub(NAMED_MAX) {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}
