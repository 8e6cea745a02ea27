//! Scenarios of retention by time on wrong wall clocks.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{Admin, Cluster, Isolation, OffsetSpec};
use protocol::{BrokerId, Offset, TopicPartition};
use tokio::time::sleep;

use super::{
    checks::eventually,
    group_fixture::require,
    partition_fixture::{reliable_options, send},
};
use crate::{
    history::DurabilityGuarantee,
    property::SAFE_RETENTION,
    workload::{Flush, create, small_topic},
    world::World,
};

const DAY_MS: i64 = 86_400_000;
pub(super) const WEEK_MS: i64 = 7 * DAY_MS;
const MONTH_MS: i64 = 30 * DAY_MS;

/// The number of records that each partition starts with.
const RECORDS: u8 = 20;

/// Several retention checks.
const CHECKS_TIME: Duration = Duration::from_secs(10);

/// One node's clock is a month ahead: from a step on each node in turn, and from a node's start. Then all
/// clocks step together. No record expires early, and those that are due still expire.
pub(super) async fn clock_that_is_ahead_expires_no_record_early(world: World) -> Result<()> {
    world.start().await?;
    let kept = Topic::create(&world, "kept", WEEK_MS, "CreateTime").await?;

    // Each node leads a partition, and one is the active controller.
    for machine in world.machines() {
        world.trace.note(format_args!("the clock of node {} steps ahead", machine.id()));
        machine.clock().skew(MONTH_MS);
        sleep(CHECKS_TIME).await;
        kept.require_all_records().await?;
        machine.clock().skew(0);
    }

    stop_all(&world).await?;
    world.any_broker().clock().skew(MONTH_MS);
    world.start().await?;
    kept.wait_for_replicas(&world).await?;
    // Long enough for the preferred leaders to return.
    sleep(3 * CHECKS_TIME).await;
    kept.require_all_records().await?;

    world.trace.note("all clocks are ahead");
    skew_all(&world, MONTH_MS);
    let short_lived = Topic::create(&world, "short-lived", 2_000, "CreateTime").await?;
    short_lived.wait_until_empty().await?;
    sleep(CHECKS_TIME).await;
    kept.require_all_records().await
}

/// The clocks start eight days behind, and are right after the restart. To the nodes, eight days have passed.
pub(super) async fn records_expire_after_a_week_without_power(world: World) -> Result<()> {
    skew_all(&world, -(WEEK_MS + DAY_MS));
    world.start().await?;
    let topic = Topic::create(&world, "orders", WEEK_MS, "LogAppendTime").await?;
    sleep(CHECKS_TIME).await;
    topic.require_all_records().await?;

    stop_all(&world).await?;
    skew_all(&world, 0);
    world.start().await?;
    topic.wait_for_replicas(&world).await?;
    topic.wait_until_empty().await
}

fn skew_all(world: &World, skew_ms: i64) {
    for machine in world.machines() {
        machine.clock().skew(skew_ms);
    }
}

pub(super) async fn stop_all(world: &World) -> Result<()> {
    for machine in world.machines() {
        machine.stop().await?;
    }

    // A stopped process is cleaned up slightly later.
    sleep(Duration::from_millis(100)).await;
    Ok(())
}

/// A topic with [`RECORDS`] records in each of three partitions. Each node is one partition's preferred leader.
struct Topic {
    cluster: Cluster,
    partitions: Vec<TopicPartition>,
}

impl Topic {
    async fn create(
        world: &World,
        name: &str,
        retention_ms: i64,
        timestamp_type: &str,
    ) -> Result<Self> {
        let assignments = [[1, 2, 3], [2, 3, 1], [3, 1, 2]].map(|ids| ids.map(BrokerId).to_vec());
        let new = small_topic(name, 3, Flush::BeforeAcknowledging)
            .partitions(None)
            .assignments(assignments)
            .config("retention.ms", retention_ms.to_string())
            .config("message.timestamp.type", timestamp_type)
            // With `retention.bytes` set, the checks allow replicas to start at different offsets.
            .config("retention.bytes", "1000000000");

        let cluster = world.client().await?;
        let partitions = create(&cluster, new).await?;
        let topic = Self { cluster, partitions };
        topic.wait_for_replicas(world).await?;

        let count = usize::from(RECORDS);
        for (index, partition) in topic.partitions.iter().enumerate() {
            world.history.set_guarantee(&partition.topic, DurabilityGuarantee::Nothing);

            let numbers = index * count..(index + 1) * count;
            let cluster = topic.cluster.clone();
            let sent = send(&world.history, cluster, partition, numbers, reliable_options()).await;
            for (_, result) in sent {
                result.context("a record was not acknowledged")?;
            }
        }
        Ok(topic)
    }

    async fn wait_for_replicas(&self, world: &World) -> Result<()> {
        for partition in &self.partitions {
            world.wait_for_isr_size(partition, 3).await?;
        }
        Ok(())
    }

    async fn require_all_records(&self) -> Result<()> {
        let starts = self.log_start_offsets().await?;
        let has_all = starts.iter().all(|start| *start == Some(Offset(0)));

        let details = format!("records have expired early: the logs start at {starts:?}");
        require(has_all, SAFE_RETENTION, &details)
    }

    async fn wait_until_empty(&self) -> Result<()> {
        let end = Some(Offset(RECORDS.into()));
        let check = async || -> Result<()> {
            let starts = self.log_start_offsets().await?;
            let is_empty = starts.iter().all(|start| *start == end);
            ensure!(is_empty, "records have not expired: the logs start at {starts:?}");
            Ok(())
        };

        eventually(SAFE_RETENTION, 2 * CHECKS_TIME, check).await
    }

    async fn log_start_offsets(&self) -> Result<Vec<Option<Offset>>> {
        let specs: BTreeMap<_, _> = self
            .partitions
            .iter()
            .map(|partition| (partition.clone(), OffsetSpec::Beginning))
            .collect();

        let admin = Admin::new(self.cluster.clone());
        let listed = admin.list_offsets(&specs, Isolation::ReadUncommitted).await?;
        Ok(listed.into_values().map(|start| start.offset).collect())
    }
}
