//! A cluster with everything that a bucket holds: a tiered topic, schemas, and the offsets of idle groups.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{NewTopic, OffsetSpec, Offsets};
use futures_util::future::try_join;
use protocol::Offset;
use tokio::time::{Instant, sleep, timeout};

use super::{FAULT_TIME, STEP_TIME_MAX, Site, disturb, heal, schema_ids::SchemaIds, with_settings};
use crate::{
    cluster_spec::ClusterSpec,
    object_store::Objects,
    property::{ACKED_RECORDS_PRESENT, RESTORE_MATCHES},
    scenario::{
        checks::eventually,
        partition_fixture::{PartitionFixture, SHORT_TIMEOUT, sleep_up_to},
        tiered_storage::{tiered_topic, write_and_tier},
    },
    workload::{commit_first, transactions::readers::read_from},
    world::World,
};

/// Long enough for the brokers to upload, copy and delete twice, at their longest intervals.
pub(super) const TASK_TIME: Duration = Duration::from_secs(12);

/// A running cluster, and what its clients were told.
pub(super) struct TieredCluster {
    pub(super) world: World,
    pub(super) fixture: PartitionFixture,
    pub(super) schemas: SchemaIds,
    groups: usize,
}

impl TieredCluster {
    /// Formats and starts a cluster on a bucket that has `objects`, and gives it data in the bucket.
    pub(super) async fn start(
        site: &Site,
        (name, id_step): (&str, i32),
        shape: ClusterSpec,
        objects: &Objects,
    ) -> Result<Self> {
        let world = site.world.new_life(name, id_step, with_settings(shape.with_tiering()))?;
        world.bucket()?.preload(objects);
        let fixture = PartitionFixture::start_with(world.clone(), topic(&world)).await?;

        let mut cluster = Self { world, fixture, schemas: SchemaIds::default(), groups: 0 };
        Box::pin(cluster.work_under_faults(site)).await?;
        Box::pin(cluster.fill_bucket()).await?;
        Ok(cluster)
    }

    /// Writes records, schemas and offsets during a period of faults. Any request may fail.
    pub(super) async fn work_under_faults(&mut self, site: &Site) -> Result<()> {
        let (world, end) = (self.world.clone(), Instant::now() + FAULT_TIME);
        let clients = async {
            while Instant::now() < end {
                self.fixture.try_to_write(5, SHORT_TIMEOUT).await;
                self.schemas.try_to_register(&self.world).await?;
                let _in_doubt = timeout(SHORT_TIMEOUT, self.commit_new_group()).await;
                sleep_up_to(1_000).await;
            }
            anyhow::Ok(())
        };
        try_join(Box::pin(disturb(site, &world)), Box::pin(clients)).await.map(drop)
    }

    /// Adds a schema, a group and records, and waits until the bucket has all schemas and groups, and some of the records.
    pub(super) async fn fill_bucket(&mut self) -> Result<()> {
        self.schemas.register(&self.world).await?;
        self.commit_new_group().await?;
        write_and_tier(&mut self.fixture).await?;
        self.wait_for_uploads().await
    }

    /// Commits the only offset of a new group.
    pub(super) async fn commit_new_group(&mut self) -> Result<()> {
        self.groups += 1;
        let group = format!("group_{:05}_via_{}", self.groups, self.world.any_broker().id());
        let offsets = Offsets::from([(self.fixture.partition.clone(), Offset(1).into())]);

        commit_first(&self.fixture.cluster, &group.as_str().into(), &offsets).await?;
        self.world.observer.keep_uploads_of(&group);
        Ok(())
    }

    /// Waits until the bucket has every acknowledged schema and group.
    pub(super) async fn wait_for_uploads(&self) -> Result<()> {
        let has_all = async || -> Result<()> {
            let missing = self.world.observer.missing_upload();
            ensure!(missing.is_none(), "no upload has {missing:?}, so a restore would lack it");
            Ok(())
        };
        eventually(RESTORE_MATCHES, STEP_TIME_MAX, has_all).await
    }

    /// The offset below which a broker has left the records to the bucket.
    pub(super) fn local_start(&self) -> Result<Offset> {
        let (observer, at) = (&self.world.observer, &self.fixture.partition);
        let starts = self.world.brokers().map(|broker| observer.local_start(at, broker.id()));
        starts.max().context("the cluster has no broker")
    }

    /// Starts the nodes after a disaster, and a client that knows no epoch from before it. The registry must get its
    /// schemas back from the bucket.
    pub(super) async fn restart(&mut self) -> Result<()> {
        heal(&self.world).await?;
        self.fixture.cluster = self.world.client().await?;
        self.schemas.expect_all(&self.world).await
    }

    /// Lets the brokers do their worst, checks the records, and ends the cluster.
    pub(super) async fn finish(self) -> Result<()> {
        sleep(TASK_TIME).await;
        expect_records(&self.fixture).await?;
        self.world.lose_power();
        Ok(())
    }
}

/// A tiered topic with a replica on each broker. A broker's compression would keep its segments from filling.
pub(super) fn topic(world: &World) -> NewTopic {
    let replicas = if world.spec().is_single() { 1 } else { 3 };
    tiered_topic(world).replication_factor(replicas).config("compression.type", "producer")
}

/// Waits until a consumer that starts at the beginning gets every record that the fixture expects.
pub(super) async fn expect_records(fixture: &PartitionFixture) -> Result<()> {
    let has_all = async || -> Result<()> {
        let log = read_from(&fixture.cluster, &fixture.partition, OffsetSpec::Beginning).await?;
        fixture.expect_acked_records_in(&log)
    };
    eventually(ACKED_RECORDS_PRESENT, STEP_TIME_MAX, has_all).await
}
