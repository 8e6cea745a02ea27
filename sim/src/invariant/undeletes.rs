//! `undelete-restores`: a topic that is back from the trash has its acknowledged records at their
//! offsets, the true outcomes of its transactions, and its group's position.
//!
//! The observer judges an election that loses records, so such a partition is not checked here.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use client::{Admin, Cluster};
use protocol::{PartitionIndex, TopicId, TopicPartition};

use crate::{
    observer::partition::PartitionId,
    workload::{
        transactions::readers::read_all,
        undeletes::{GROUP, Generation, Outcome},
    },
    world::World,
};

/// Reads and checks a generation, unless it is purged.
pub(crate) async fn check(
    world: &World,
    cluster: &Cluster,
    id: TopicId,
    expected: &Generation,
) -> Result<()> {
    let image = world.view.image();
    ensure!(!image.deleted_topics().is_restorable(id), "topic {id} is still in the trash");
    let Some(topic) = image.topics().by_id(id) else { return Ok(()) };
    let named = |partition| TopicPartition { topic: topic.name.clone(), partition };

    // An open transaction hides its records, and would pass for an aborted one.
    if !world.is_blind {
        world.observer.check_restored_transactions_ended()?;
    }

    // The undelete has announced that it aborts the transactions whose outcomes it lacks.
    let has_outcomes = !image.restorations().lacks_outcomes(id);

    for (partition, _) in topic.partitions() {
        let at = named(partition);
        let log = read_all(cluster, &at).await?;
        let values: BTreeMap<_, _> = log.into_iter().map(|it| (it.offset, it.value)).collect();
        if world.observer.has_lost_records(PartitionId { topic: id, partition }) {
            continue;
        }

        for record in expected.records.iter().filter(|record| record.partition == partition) {
            let found = values.get(&record.offset).and_then(Option::as_ref);
            let is_present = found == Some(&record.value);
            let is_right = match record.outcome {
                Outcome::NotTransactional => is_present,
                Outcome::Committed if has_outcomes => is_present,
                Outcome::Committed | Outcome::Unknown => is_present || found.is_none(),
                Outcome::Aborted => found.is_none(),
            };
            ensure!(is_right, "{at} has {found:?} for {record:?}");
        }
    }

    let first = named(PartitionIndex(0));
    let offsets = Admin::new(cluster.clone()).list_consumer_group_offsets(&GROUP.into()).await?;
    let position = offsets.get(&first).map(|committed| committed.offset);
    ensure!(
        position == expected.position
            || position.is_some_and(|position| expected.positions_in_doubt.contains(&position)),
        "the group is at {position:?} in {first}, but has committed {:?}",
        expected.position
    );
    Ok(())
}
