//! Lowers the groups' offsets after an undelete that has lost records. New records take the offsets of
//! the lost ones, and a group that had read those would skip them.

use std::{collections::BTreeMap, time::Duration};

use client::{Admin, Cluster};
use protocol::{GroupId, LeaderEpoch, Offset, PartitionIndex, TopicName};
use tokio::time::{sleep, timeout};

use super::{comparison::Completeness, report::Report};
use crate::{Context, cluster::counted, printable::printable, trash::RETRY_PAUSE};

/// The limit for all groups together.
const TIME_MAX: Duration = Duration::from_secs(30);

const ADVICE: &str = "an offset beyond the returned records skips new ones; see `ottla group describe` and `ottla group reset-offsets`";

/// Warns of whatever it cannot do: the topic is undeleted anyway.
pub(super) async fn lower(
    context: &mut Context,
    cluster: &Cluster,
    name: &TopicName,
    report: &Report,
) {
    let ends = returned_ends(report);
    let mut is_done = ends.len() == report.forecast.partitions_at_risk();
    if !ends.is_empty() {
        // The coordinators may learn of the undelete later than the leaders.
        sleep(RETRY_PAUSE).await;

        let admin = Admin::new(cluster.clone());
        let lowered = timeout(TIME_MAX, Box::pin(lower_all(context, &admin, name, &ends))).await;
        is_done &= matches!(lowered, Ok(Ok(())));
    }

    if !is_done {
        context.warn(format_args!("not all groups' offsets were checked: {ADVICE}"));
    }
}

/// Where the returned records end, in each partition that may lack some and has a leader.
fn returned_ends(report: &Report) -> BTreeMap<PartitionIndex, Offset> {
    let served_ends: BTreeMap<_, _> =
        report.verification.iter().flat_map(|verification| verification.end_offsets()).collect();

    let mut ends = BTreeMap::new();
    for forecast in &report.forecast.partitions {
        let Some(&served_end) = served_ends.get(&forecast.partition) else { continue };

        // The served end may include new records, so it counts only if the forecast may be too low.
        let is_exact = !report.tiered && forecast.unknown_replicas.is_empty();
        let forecast_end = match forecast.state {
            Completeness::Complete => continue,
            Completeness::NoLog => Some(0),
            Completeness::Uncertain | Completeness::Incomplete => forecast.end_offset,
        };
        let end = forecast_end.filter(|_| is_exact).unwrap_or(served_end);
        ends.insert(PartitionIndex(forecast.partition), Offset(end));
    }
    ends
}

async fn lower_all(
    context: &mut Context,
    admin: &Admin,
    name: &TopicName,
    ends: &BTreeMap<PartitionIndex, Offset>,
) -> Result<(), client::Error> {
    // A share group has no committed offsets.
    let groups = admin.list_groups().await?;
    for listed in groups.iter().filter(|listed| &*listed.group_type != "share") {
        let group = printable(listed.group_id.as_str());
        match Box::pin(lower_one(admin, &listed.group_id, name, ends)).await {
            Ok(0) => {}
            Ok(count) => context.note(format_args!(
                "lowered {} of group {group} to the end of the returned records",
                counted(count, "offset")
            )),
            Err(error) => context.warn(format_args!(
                "the offsets of group {group} were not lowered ({error}): {ADVICE}"
            )),
        }
    }
    Ok(())
}

/// Returns how many offsets it has lowered.
async fn lower_one(
    admin: &Admin,
    group: &GroupId,
    name: &TopicName,
    ends: &BTreeMap<PartitionIndex, Offset>,
) -> Result<usize, client::Error> {
    let mut lowered = BTreeMap::new();
    for (at, mut committed) in admin.list_consumer_group_offsets(group).await? {
        if let Some(&end) = ends.get(&at.partition)
            && at.topic == *name
            && committed.offset > end
        {
            (committed.offset, committed.leader_epoch) = (end, LeaderEpoch(-1));
            lowered.insert(at, committed);
        }
    }

    if !lowered.is_empty() {
        admin.alter_consumer_group_offsets(group, &lowered).await?;
    }
    Ok(lowered.len())
}
