//! The setup and the final checks that all transaction scenarios share, and the fixture of the
//! directed ones: a topic, one transaction coordinator and one group coordinator.

use std::{collections::BTreeMap, slice, time::Duration};

use anyhow::{Context, Result};
use client::{
    Admin, Cluster, ConfigResource,
    admin::{ConfigChange, Election, NewLevel},
};
use metadata::Feature;
use protocol::{
    PartitionIndex, TopicPartition,
    api::find_coordinator::{FindCoordinatorRequest, KEY_GROUP, KEY_TRANSACTION},
};
use tokio::time::{sleep, timeout};

use super::{
    checks::as_violation,
    group_fixture::{require, three_brokers_with_groups},
};
use crate::{
    checker::TransactionReport,
    cluster_spec::ClusterSpec,
    convergence,
    invariant::{late_end_txn, transactions::check_fencing},
    machine::Machine,
    observer::transactions::{STATE_TOPIC, Transactions},
    property::{PRODUCER_FENCING, TRANSACTIONS_COMPLETE},
    workload::{
        Flush, create, small_topic,
        transactions::readers::{read_all, record_final_reads},
    },
    world::World,
};

/// A coordinator's topic, and the FindCoordinator request that creates it.
#[derive(Clone, Copy, Debug)]
pub(super) struct CoordinatorTopic {
    pub(super) name: &'static str,
    pub(super) key_type: i8,
    pub(super) key: &'static str,
    pub(super) segment_bytes: &'static str,
}

impl CoordinatorTopic {
    pub(super) fn first_partition(self) -> TopicPartition {
        TopicPartition { topic: self.name.into(), partition: PartitionIndex(0) }
    }
}

pub(super) const OFFSETS: CoordinatorTopic = CoordinatorTopic {
    name: "__consumer_offsets",
    key_type: KEY_GROUP,
    key: "any",
    segment_bytes: "8000",
};

pub(super) const TRANSACTION_STATE: CoordinatorTopic =
    CoordinatorTopic { name: STATE_TOPIC, key_type: KEY_TRANSACTION, ..OFFSETS };

/// The time limit of a request that is retried until it has a definite result.
pub(super) const RETRY_TIME_MAX: Duration = Duration::from_secs(120);
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// The highest epoch of a producer in the directed scenarios.
pub(super) const EPOCH_MAX: i16 = 4;

/// Three brokers with one coordinator for all transactional ids, and separate controllers.
pub(super) fn three_brokers_with_transactions() -> ClusterSpec {
    three_brokers_with_groups()
        .with("transaction.state.log.num.partitions=1")
        .with(format!("ottla.transaction.producer.epoch.max={EPOCH_MAX}"))
}

/// Has the brokers create both coordinators' topics, and makes those roll and compact often.
pub(super) async fn create_internal_topics(world: &World, cluster: &Cluster) -> Result<()> {
    create_coordinator_topics(world, cluster, &[TRANSACTION_STATE, OFFSETS]).await
}

/// Has the brokers create these topics, and makes them roll and compact often.
pub(super) async fn create_coordinator_topics(
    world: &World,
    cluster: &Cluster,
    topics: &[CoordinatorTopic],
) -> Result<()> {
    let mut changes = BTreeMap::new();
    for &CoordinatorTopic { name, key_type, key, segment_bytes } in topics {
        let coordinator_keys = vec![key.to_owned()];
        let request = FindCoordinatorRequest { key_type, coordinator_keys, ..Default::default() };
        cluster.any().await?.call(&request).await?;
        world.wait_for(name, || world.view.image().topics().get(name).is_some()).await?;
        let configs = vec![
            ConfigChange::set("internal.segment.bytes", segment_bytes),
            ConfigChange::set("min.cleanable.dirty.ratio", "0.1"),
        ];
        changes.insert(ConfigResource::Topic(name.into()), configs);
    }
    world.wait_for_metadata_propagation().await?;
    let altered = Admin::new(cluster.clone()).incremental_alter_configs(&changes, false).await?;
    altered.into_values().collect::<Result<(), _>>()?;
    world.wait_for_metadata_propagation().await
}

/// Finalizes `transaction.version` 1 or 2, whichever faults are in progress.
pub(super) async fn set_transaction_version(cluster: &Cluster, level: i16) -> Result<()> {
    let level = if level == 1 { NewLevel::SafeDowngrade(level) } else { NewLevel::Upgrade(level) };
    let levels = BTreeMap::from([(Feature::TRANSACTION_VERSION.name.to_owned(), level)]);
    let admin = Admin::new(cluster.clone());
    let updating = async {
        while admin.update_features(&levels, false).await.is_err() {
            sleep(10 * RETRY_PAUSE).await;
        }
    };
    timeout(RETRY_TIME_MAX, updating).await.context("timed out updating transaction.version")
}

/// Completes the history with the evidence of late EndTxn requests and the final reads, and checks
/// it. No transaction may be open. Returns the number of anomalies that the evidence explains.
pub(super) async fn check_history(
    world: &World,
    cluster: &Cluster,
    partitions: &[TopicPartition],
) -> Result<usize> {
    let deliveries = world.network.end_txn_deliveries();
    let decisions = world.observer.decisions();
    world.history.transactions(|log| {
        let evidence = late_end_txn::evidence(&log.attempts, &deliveries, &decisions);
        world.trace.note(format_args!(
            "{} of {} transactions committed, {} ended by a late EndTxn",
            log.committed().count(),
            log.attempts.len(),
            evidence.len()
        ));
        evidence.into_iter().for_each(|event| log.events.push(event));
    });
    record_final_reads(&world.history, cluster, partitions).await?;
    as_violation(PRODUCER_FENCING, world.history.transactions(|log| check_fencing(log)))?;
    let report = world.history.transactions(|log| TransactionReport::check(log));
    report.violation.map_or(Ok(report.excused), |violation| Err(violation.into()))
}

/// A running cluster for a directed scenario.
#[derive(Clone, Debug)]
pub(super) struct TransactionFixture {
    pub(super) world: World,
    pub(super) cluster: Cluster,
    /// A partition whose leader is not the transaction coordinator, so that the requests between
    /// the two cross the network.
    pub(super) partition: TopicPartition,
    /// Another partition of the same topic.
    pub(super) other_partition: TopicPartition,
    /// The only partition of `__transaction_state`.
    pub(super) state_partition: TopicPartition,
    /// The only partition of `__consumer_offsets`.
    pub(super) offsets_partition: TopicPartition,
}

impl TransactionFixture {
    pub(super) async fn start(world: World) -> Result<Self> {
        world.start().await?;
        let cluster = world.client().await?;
        create_internal_topics(&world, &cluster).await?;
        let (state_partition, offsets_partition) =
            (TRANSACTION_STATE.first_partition(), OFFSETS.first_partition());
        let mut partitions = create(&cluster, small_topic("orders", 3, Flush::Sometime)).await?;
        world.wait_for_metadata_propagation().await?;
        let coordinator = world.view.leader_of(&state_partition);
        let remote = partitions.iter().position(|at| world.view.leader_of(at) != coordinator);
        let partition = partitions.remove(remote.context("the coordinator leads every partition")?);
        let other_partition = partitions.remove(0);
        Ok(Self { world, cluster, partition, other_partition, state_partition, offsets_partition })
    }

    /// Kills the leader of a partition, and restarts it once another broker leads.
    pub(super) async fn fail_over(&self, at: &TopicPartition) -> Result<()> {
        let leader = self.world.leader(at).await?;
        leader.kill();
        self.world.wait_for_new_leader(at, leader.id()).await?;
        leader.start();
        leader.wait_until_serving().await?;
        self.world.wait_for("full replication", || self.world.view.is_fully_replicated()).await
    }

    /// Moves the leadership of a partition back to its preferred replica.
    pub(super) async fn elect_preferred_leader(
        &self,
        at: &TopicPartition,
        preferred: &Machine,
    ) -> Result<()> {
        self.world.wait_for_metadata_propagation().await?;
        let (admin, only) = (Admin::new(self.cluster.clone()), slice::from_ref(at));
        admin.elect_leaders(Election::Preferred, Some(only)).await?;
        self.world.wait_for_leadership(at, preferred).await
    }

    /// Waits until every transaction is complete.
    pub(super) async fn wait_until_complete(&self) -> Result<()> {
        let is_complete =
            || self.world.observer.transactions(Transactions::check_all_ended).is_ok();
        let result = self.world.wait_for("all transactions to complete", is_complete).await;
        as_violation(TRANSACTIONS_COMPLETE, result)
    }

    /// Waits until every transaction is complete, and checks the partition's committed values.
    pub(super) async fn expect_values(
        &self,
        property: &'static str,
        expected: &[&str],
    ) -> Result<()> {
        self.wait_until_complete().await?;
        convergence::wait_for_transactions(&self.world, &self.cluster).await?;
        let records = read_all(&self.cluster, &self.partition).await?;
        let values = records.iter().filter_map(|record| record.value.as_deref());
        let values: Vec<_> = values.map(String::from_utf8_lossy).collect();
        let details = format!("expected the values {expected:?}, but read {values:?}");
        require(values == expected, property, &details)
    }
}
