//! The reassignments in progress, for the commands that show, judge, await or cancel them.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use client::{
    Admin,
    admin::{PartitionReassignment, ReassignmentOptions, ReassignmentResults, ReassignmentTargets},
    metadata_cache::{Partition, Topic},
};
use protocol::{BrokerId, PartitionIndex, TopicName, TopicPartition};
use tokio::time::{sleep, timeout};

use crate::{Context, Error, connect::Connect, progress::Progress, wait::WaitNotes};

/// The most partitions that a controller accepts in one AlterPartitionReassignments request.
pub(crate) const PARTITIONS_PER_REQUEST_MAX: usize = 10_000;

/// How long a command that also works without an active controller waits for the list.
const LIST_TIME_MAX: Duration = Duration::from_secs(3);

/// The pause between two lists of `--wait`.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Reassignments by partition.
#[derive(Debug, Default)]
pub(crate) struct Reassignments(BTreeMap<TopicPartition, PartitionReassignment>);

impl Reassignments {
    /// The reassignments in progress; none if the cluster does not report them within `limit`. After
    /// a timeout, the request may still occupy the connection.
    pub(crate) async fn list(admin: &Admin, limit: Duration) -> Self {
        let listed = timeout(limit.min(LIST_TIME_MAX), admin.list_partition_reassignments(None));
        Self(listed.await.ok().and_then(Result::ok).unwrap_or_default())
    }

    /// Like [`Self::list`], without a request if all replicas of `topics` are in the ISR. A
    /// reassignment would then have completed.
    pub(crate) async fn of(admin: &Admin, topics: &[Arc<Topic>], limit: Duration) -> Self {
        if are_in_sync(topics) { Self::default() } else { Self::list(admin, limit).await }
    }

    /// All topics, and their reassignments. These are two requests, so a reassignment that starts or
    /// ends between them would look like a lagging replica. The topics are therefore read between
    /// two lists.
    pub(crate) async fn with_all_topics(
        admin: &Admin,
        limit: Duration,
    ) -> Result<(Vec<Arc<Topic>>, Self), client::Error> {
        let topics = admin.list_topics().await?;
        if are_in_sync(&topics) {
            return Ok((topics, Self::default()));
        }
        let again = async {
            let mut listed = admin.list_partition_reassignments(None).await?;
            let topics = admin.list_topics().await?;
            listed.extend(admin.list_partition_reassignments(None).await?);
            Ok::<_, client::Error>((topics, Self(listed)))
        };
        let again = timeout(limit.min(LIST_TIME_MAX), again).await.ok().and_then(Result::ok);
        Ok(again.unwrap_or_else(|| (topics, Self::default())))
    }

    /// A partition's reassignment, if it applies to these replicas.
    pub(crate) fn get(
        &self,
        topic: &TopicName,
        partition: PartitionIndex,
        replicas: &[BrokerId],
    ) -> Option<&PartitionReassignment> {
        let found = self.0.get(&TopicPartition { topic: topic.clone(), partition });
        found.filter(|reassignment| reassignment.replicas == replicas)
    }

    /// The replicas that a reassignment is adding to a partition.
    pub(crate) fn adding(
        &self,
        topic: &TopicName,
        index: PartitionIndex,
        partition: &Partition,
    ) -> &[BrokerId] {
        self.get(topic, index, &partition.replicas).map_or(&[], |it| &it.adding_replicas)
    }
}

fn are_in_sync(topics: &[Arc<Topic>]) -> bool {
    let mut partitions = topics.iter().flat_map(|topic| topic.partitions.values());
    partitions.all(|partition| partition.isr.len() == partition.replicas.len())
}

/// Waits until none of `partitions` is being reassigned. Only an explicit `--timeout` limits that.
pub(crate) async fn wait(
    admin: &Admin,
    partitions: &[TopicPartition],
    connect: &Connect,
    context: &mut Context,
) -> Result<(), Error> {
    let (progress, mut notes) = (Progress::spinner("reassigning"), WaitNotes::default());
    let polling = async {
        loop {
            let state = match admin.list_partition_reassignments(Some(partitions)).await {
                Ok(moving) if moving.is_empty() => return Ok(()),
                Ok(moving) => {
                    format!("{} of {} partitions are moving", moving.len(), partitions.len())
                }
                // The reassignments go on while a broker restarts or a controller is elected.
                Err(error) if error.is_retriable() => error.to_string(),
                Err(error) => return Err(error.into()),
            };
            if !context.output_is_terminal {
                notes.note(context, [state.as_str()]);
            }
            progress.set_message(state);
            sleep(POLL_INTERVAL).await;
        }
    };
    let Some(limit) = connect.timeout.explicit() else { return polling.await };
    timeout(limit, polling).await.unwrap_or_else(|_| {
        Err(Error::Cluster(format!("timed out after {} s: still moving", limit.as_secs()))
            .with_tip("the reassignments go on; `ottla cluster reassignments` shows them"))
    })
}

/// Cancels reassignments. One that has ended meanwhile has the result NO_REASSIGNMENT_IN_PROGRESS.
pub(crate) async fn cancel(
    admin: &Admin,
    moving: &BTreeMap<TopicPartition, PartitionReassignment>,
) -> Result<ReassignmentResults, Error> {
    let mut results = ReassignmentResults::new();
    for chunk in Vec::from_iter(moving.keys()).chunks(PARTITIONS_PER_REQUEST_MAX) {
        let targets: ReassignmentTargets = chunk.iter().map(|at| ((*at).clone(), None)).collect();
        let altered = admin.alter_partition_reassignments(&targets, ReassignmentOptions::default());
        results.extend(altered.await?);
    }
    Ok(results)
}

/// Broker ids as plain numbers, for output.
pub(crate) fn numbers(ids: &[BrokerId]) -> Vec<i32> {
    ids.iter().map(|id| id.0).collect()
}
