//! One scenario at 3, 30 and 100 brokers, to find costs that grow faster than the cluster. Every
//! broker has the same number of partitions in all three. `RUST_LOG=sim::scale=info` prints the
//! figures.

use std::time::Duration;

use anyhow::{Result, ensure};
use metadata::RecordBatch;
use protocol::Stored;
use tokio::time::{Instant, sleep};

use super::checks::as_violation;
use crate::{
    cluster_spec::{CONTROLLER_PORT, ClusterSpec},
    convergence,
    cpu::{self, REPORT_TARGET},
    entity::{Rng, task_rng},
    invariant::{self, AckGuarantee},
    machine::Machine,
    nemesis::{self, Fault, schedule::FaultPlan},
    property::ACKED_RECORDS_PRESENT,
    workload::{
        Flush, StopSignal,
        consume::read_everything,
        create,
        produce::{ProducerWorkload, Writer},
        small_topic,
    },
    world::World,
};

/// The partitions that each broker leads.
const PARTITIONS_PER_BROKER: usize = 10;

/// How long the cluster is measured without faults.
const STEADY_TIME: Duration = Duration::from_secs(10);

/// How long random faults are injected after the measurements.
const FAULT_TIME: Duration = Duration::from_secs(10);

/// A writer whose delivery timeout outlasts any outage.
const WRITER: Writer = Writer { delivery_timeout: Duration::from_secs(600), ..Writer::SAFE };

/// Three controllers and brokers in three racks, with automatic balancing, and with the default
/// heartbeat interval instead of the simulator's shorter one.
pub(super) fn with_brokers(brokers: i32) -> ClusterSpec {
    ClusterSpec::separate(3, brokers)
        .in_racks()
        .with("broker.heartbeat.interval.ms=2000")
        .with("ottla.balancer.enable=true")
}

pub(super) async fn failover_with_3_brokers(world: World) -> Result<()> {
    measure_and_inject_faults(world).await
}

pub(super) async fn failover_with_30_brokers(world: World) -> Result<()> {
    measure_and_inject_faults(world).await
}

pub(super) async fn failover_with_100_brokers(world: World) -> Result<()> {
    measure_and_inject_faults(world).await
}

/// Measures a steady cluster and three kinds of failover, and then injects random faults. No
/// acknowledged record may be lost.
async fn measure_and_inject_faults(world: World) -> Result<()> {
    let phase = Phase::start(&world);
    world.start().await?;
    let cluster = world.client().await?;
    let count = i32::try_from(world.spec().brokers() * PARTITIONS_PER_BROKER)?;
    let partitions = create(&cluster, small_topic("orders", count, Flush::Sometime)).await?;
    world.wait_for_metadata_propagation().await?;
    phase.report("start and topic creation");
    let stop = StopSignal::default();
    let producers = ProducerWorkload::start(&world, &partitions, &[WRITER], &stop);

    let phase = Phase::start(&world);
    sleep(STEADY_TIME).await;
    phase.report("steady state");

    let killed = world.leader(&partitions[0]).await?;
    let phase = Phase::start(&world);
    killed.kill();
    wait_until_replaced(&world, &killed).await?;
    phase.report("failover of a killed broker");
    let phase = Phase::start(&world);
    killed.start();
    world.wait_for("full ISRs", || world.view.is_fully_replicated()).await?;
    phase.report("restart of that broker");

    let frozen = world.leader(&partitions[1]).await?;
    let phase = Phase::start(&world);
    frozen.pause();
    wait_until_replaced(&world, &frozen).await?;
    phase.report("failover of a frozen broker");
    frozen.resume();
    world.wait_for("full ISRs", || world.view.is_fully_replicated()).await?;

    let controller = world.active_controller()?;
    let phase = Phase::start(&world);
    controller.kill();
    let is_replaced = || world.view.active_controller() != Some(controller.id());
    world.wait_for("another active controller", is_replaced).await?;
    phase.report("failover of the active controller");
    controller.start();
    report_snapshot(&world);

    let faults = Fault::common().filter(|_| task_rng().gen_bool(0.5)).collect();
    FaultPlan::new(faults, FAULT_TIME, Flush::Sometime).run(&world, FAULT_TIME).await?;
    nemesis::heal(&world).await?;
    stop.stop();
    convergence::wait_for_convergence(&world).await?;
    let sends = producers.finish().await?;
    convergence::wait_for_quiescence(&world).await?;
    let logs = read_everything(&world.history, &cluster, &partitions).await?;
    let acknowledged = sends.values().filter(|sent| sent.acknowledged.is_some()).count();
    ensure!(acknowledged > 100, "only {acknowledged} records were acknowledged");
    let result = invariant::records::check(&sends, &logs, &AckGuarantee::Kept);
    as_violation(ACKED_RECORDS_PRESENT, result)
}

/// Waits until a broker leads no partition, and all other brokers have published that.
async fn wait_until_replaced(world: &World, broker: &Machine) -> Result<()> {
    world.wait_for("new leaders", || !world.view.leaders().contains(&broker.id())).await?;
    let index = world.view.applied();
    let is_informed =
        |other: &Machine| other.id() == broker.id() || world.view.has_published(other.id(), index);
    world.wait_for("metadata propagation", || world.brokers().all(is_informed)).await
}

fn report_snapshot(world: &World) {
    let image = world.view.image();
    let bytes = RecordBatch::pack(&image.to_records(), image.metadata_version()).to_bytes().len();
    tracing::info!(target: REPORT_TARGET, brokers = world.spec().brokers(), bytes, "snapshot");
}

/// The counters at the start of a measured phase.
struct Phase<'a> {
    world: &'a World,
    started_at: Instant,
    cpu: Duration,
    bytes: u64,
}

impl<'a> Phase<'a> {
    fn start(world: &'a World) -> Self {
        let cpu = world.controllers().map(|controller| cpu::used_by(controller.address())).sum();
        let traffic = |broker: &Machine| world.network.bytes_to(broker.address(), CONTROLLER_PORT);
        Self { world, started_at: Instant::now(), cpu, bytes: world.brokers().map(traffic).sum() }
    }

    /// Logs the simulated time of the phase, the CPU time of all controllers, and the bytes between
    /// brokers and controllers.
    fn report(self, phase: &str) {
        let end = Self::start(self.world);
        tracing::info!(
            target: REPORT_TARGET,
            brokers = self.world.spec().brokers(),
            time_ms = self.started_at.elapsed().as_millis(),
            controller_cpu_us = end.cpu.saturating_sub(self.cpu).as_micros(),
            metadata_bytes = end.bytes - self.bytes,
            "{phase}"
        );
    }
}
