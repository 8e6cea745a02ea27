//! The checks of `--replace`, which takes a working topic out of service.

use std::{collections::BTreeSet, time::Duration};

use client::{Admin, Cluster};
use protocol::TopicName;
use tokio::time::timeout;

use super::Comparison;
use crate::{
    Context, Error,
    best_effort::BestEffort,
    group::lookup::groups_reading,
    output::ids_cell,
    printable::printable,
    record_count::{RecordCount, count_all},
};

/// How many groups a message names.
const GROUPS_NAMED_MAX: usize = 5;

/// Fails if the present topic would be erased, or would give way to one that stays offline.
pub(super) async fn check_topic(
    cluster: &Cluster,
    name: &TopicName,
    comparison: &Comparison,
    limit: Duration,
) -> Result<(), Error> {
    let awaited = comparison.forecast.awaited_brokers();
    if !awaited.is_empty() {
        let message = format!(
            "nothing was changed: the undeleted topic may stay offline until broker {} returns",
            ids_cell(&awaited)
        );
        return Err(Error::Cluster(message).with_tip("start that broker, or use --as"));
    }

    // A replica may be in any of its broker's directories.
    let full: BTreeSet<_> = comparison.survey.evicting.iter().map(|(broker, _)| *broker).collect();
    if full.is_empty() {
        return Ok(());
    }

    let topic = Admin::new(cluster.clone()).describe_topic(name).await?;
    let is_evicted = (topic.partitions.values())
        .any(|partition| partition.replicas.iter().all(|replica| full.contains(replica)));
    if !is_evicted {
        return Ok(());
    }

    let counts = count_all(&BestEffort::new(cluster.clone(), limit), &[topic]).await;
    let records: RecordCount = counts.into_values().sum();
    if records.is_zero() {
        return Ok(());
    }

    let message = format!(
        "nothing was changed: the present topic {}, with {records}, could be erased, because all \
         replicas of a partition are on brokers that are too full to keep deleted topics \
         (ottla.trash.volume.percent.max)",
        printable(name.as_str())
    );
    Err(Error::Cluster(message).with_tip("use --as, or delete the present topic first"))
}

/// Fails if groups are reading the present topic, unless the loss is accepted. Their members would keep
/// their positions, and overwrite the offsets that return.
pub(super) async fn check_groups(
    context: &mut Context,
    cluster: &Cluster,
    name: &TopicName,
    accepts_loss: bool,
    limit: Duration,
) -> Result<(), Error> {
    let admin = Admin::new(cluster.clone());
    let Ok(Ok(groups)) = timeout(limit, Box::pin(groups_reading(&admin, name))).await else {
        context.warn(
            "the groups could not be checked: a consumer that is reading the present topic would \
             skip or repeat records",
        );
        return Ok(());
    };
    if groups.is_empty() {
        return Ok(());
    }

    let named = groups.iter().take(GROUPS_NAMED_MAX).map(|group| printable(group.as_str()));
    let named = named.collect::<Vec<_>>().join(", ");
    let more = if groups.len() > GROUPS_NAMED_MAX { " and more" } else { "" };
    let risk = format!(
        "these groups are reading the present topic, and would keep their positions in the \
         undeleted one, which skips or repeats records: {named}{more}"
    );
    if accepts_loss {
        context.warn(risk);
        return Ok(());
    }

    Err(Error::Cluster(format!("nothing was changed: {risk}"))
        .with_tip("stop their consumers first, or add --accept-loss"))
}
