//! Methods under their former names.

use crate::{
    checker::{AnomalyReport, HistoryReport},
    cluster_spec::{ClusterSpec, NodeSpec},
    cluster_view::ClusterView,
    history::{
        ClientAction, DurabilityGuarantee, History, HistoryLog, Kind, ProcessId, ProcessPool,
    },
    machine::{Machine, Reservation},
    nemesis::{FaultKind, schedule::FaultSchedule},
    net::{Network, NetworkPartition},
    observer::Observer,
    run::Scenario,
    store::SimStores,
    workload::{
        Flush, StopSignal,
        consume::{ConsumerWorkload, Reads},
        members::Members,
        poll_recorder::PollRecorder,
    },
    world::World,
};
use anyhow::Result;
use client::{Cluster, ConsumerRecord, Error, net::Net};
use protocol::{BrokerEpoch, BrokerId, Offset, TopicName, TopicPartition};
use std::{collections::BTreeMap, net::IpAddr, sync::Arc, time::Duration};

impl HistoryReport {
    /// The former name of `findings`.
    #[deprecated(note = "use `findings`")]
    #[must_use]
    pub fn charges(&self) -> &[AnomalyReport] {
        self.findings()
    }

    /// The former name of `check`.
    #[deprecated(note = "use `check`")]
    pub fn hear(account: &HistoryLog) -> Result<Self> {
        Self::check(account)
    }
}

impl ClusterSpec {
    /// The former name of `with_initial_controllers`.
    #[deprecated(note = "use `with_initial_controllers`")]
    #[must_use]
    pub fn introducing_controllers(self) -> Self {
        self.with_initial_controllers()
    }

    /// The former name of `random`.
    #[deprecated(note = "use `random`")]
    #[must_use]
    pub fn of_the_seed() -> Self {
        Self::random()
    }
}

impl ClusterView {
    /// The former name of `wrap_observer`.
    #[deprecated(note = "use `wrap_observer`")]
    #[must_use]
    pub fn before(
        &self,
        observer: Arc<dyn broker::observer::Observer>,
    ) -> Arc<dyn broker::observer::Observer> {
        self.wrap_observer(observer)
    }

    /// The former name of `has_unapplied_entries`.
    #[deprecated(note = "use `has_unapplied_entries`")]
    #[must_use]
    pub fn is_undecided(&self, controller: BrokerId) -> bool {
        self.has_unapplied_entries(controller)
    }

    /// The former name of `active_broker_epoch`.
    #[deprecated(note = "use `active_broker_epoch`")]
    #[must_use]
    pub fn registration_in_service(&self, broker: BrokerId) -> Option<BrokerEpoch> {
        self.active_broker_epoch(broker)
    }

    /// The former name of `out_of_sync_replicas`.
    #[deprecated(note = "use `out_of_sync_replicas`")]
    #[must_use]
    pub fn stragglers(&self) -> Vec<BrokerId> {
        self.out_of_sync_replicas()
    }
}

impl HistoryLog {
    /// The former name of `set_guarantee`.
    #[deprecated(note = "use `set_guarantee`")]
    pub fn pledge(&mut self, topic: &TopicName, guarantee: DurabilityGuarantee) {
        self.set_guarantee(topic, guarantee)
    }

    /// The former name of `guarantee_of`.
    #[deprecated(note = "use `guarantee_of`")]
    #[must_use]
    pub fn pledge_of(&self, topic: &TopicName) -> DurabilityGuarantee {
        self.guarantee_of(topic)
    }

    /// The former name of `mark_read_to_end`.
    #[deprecated(note = "use `mark_read_to_end`")]
    pub fn read_to_the_end(&mut self, partitions: &[TopicPartition]) {
        self.mark_read_to_end(partitions)
    }
}

impl History {
    /// The former name of `set_guarantee`.
    #[deprecated(note = "use `set_guarantee`")]
    pub fn pledge(&self, topic: &TopicName, guarantee: DurabilityGuarantee) {
        self.set_guarantee(topic, guarantee)
    }

    /// The former name of `mark_read_to_end`.
    #[deprecated(note = "use `mark_read_to_end`")]
    pub fn read_to_the_end(&self, partitions: &[TopicPartition]) {
        self.mark_read_to_end(partitions)
    }

    /// The former name of `record`.
    #[deprecated(note = "use `record`")]
    pub fn note(&self, process: ProcessId, kind: Kind, operation: ClientAction) {
        self.record(process, kind, operation)
    }

    /// The former name of `record_completed`.
    #[deprecated(note = "use `record_completed`")]
    pub fn note_done(&self, process: ProcessId, operation: ClientAction) {
        self.record_completed(process, operation)
    }

    /// The former name of `mark_recreated`.
    #[deprecated(note = "use `mark_recreated`")]
    pub fn recreated(&self, topic: &TopicName) {
        self.mark_recreated(topic)
    }
}

impl ProcessPool {
    /// The former name of `acquire`.
    #[deprecated(note = "use `acquire`")]
    #[must_use]
    pub fn enter(&self, history: &History) -> ProcessId {
        self.acquire(history)
    }

    /// The former name of `release`.
    #[deprecated(note = "use `release`")]
    pub fn leave(&self, process: ProcessId) {
        self.release(process)
    }
}

impl Machine {
    /// The former name of `mark_disk_damaged`.
    #[deprecated(note = "use `mark_disk_damaged`")]
    pub fn disk_is_damaged(&self) {
        self.mark_disk_damaged()
    }

    /// The former name of `mark_disk_for_replacement`.
    #[deprecated(note = "use `mark_disk_for_replacement`")]
    pub fn disk_rots(&self) {
        self.mark_disk_for_replacement()
    }

    /// The former name of `fatal_error`.
    #[deprecated(note = "use `fatal_error`")]
    #[must_use]
    pub fn gave_up(&self) -> Option<String> {
        self.fatal_error()
    }

    /// The former name of `resume`.
    #[deprecated(note = "use `resume`")]
    pub fn go_on(&self) {
        self.resume()
    }

    /// The former name of `spec`.
    #[deprecated(note = "use `spec`")]
    #[must_use]
    pub fn shape(&self) -> &NodeSpec {
        self.spec()
    }

    /// The former name of `try_reserve`.
    #[deprecated(note = "use `try_reserve`")]
    #[must_use]
    pub fn take_hold(&self) -> Option<Reservation> {
        self.try_reserve()
    }

    /// The former name of `wait_for_exit_error`.
    #[deprecated(note = "use `wait_for_exit_error`")]
    pub async fn until_it_gives_up(&self) -> Result<String> {
        self.wait_for_exit_error().await
    }

    /// The former name of `wait_until_serving`.
    #[deprecated(note = "use `wait_until_serving`")]
    pub async fn until_it_serves(&self) -> Result<()> {
        self.wait_until_serving().await
    }
}

impl FaultKind {
    /// The former name of `inject`.
    #[deprecated(note = "use `inject`")]
    pub async fn strike(self, world: &World, target: &Machine) -> Result<()> {
        self.inject(world, target).await
    }

    /// The former name of `loses_data_immediately`.
    #[deprecated(note = "use `loses_data_immediately`")]
    #[must_use]
    pub fn strikes_at_once(self) -> bool {
        self.loses_data_immediately()
    }
}

impl NetworkPartition {
    /// The former name of `of_controller_requests`.
    #[deprecated(note = "use `of_controller_requests`")]
    #[must_use]
    pub fn of_questions(world: &World, broker: &Machine) -> Self {
        Self::of_controller_requests(world, broker)
    }
}

impl FaultSchedule {
    /// The former name of `random`.
    #[deprecated(note = "use `random`")]
    #[must_use]
    pub fn of_the_seed(candidates: &[FaultKind], flush: Flush) -> Self {
        Self::random(candidates, flush)
    }

    /// The former name of `run`.
    #[deprecated(note = "use `run`")]
    pub async fn rage(&self, world: &World, duration: Duration) -> Result<()> {
        self.run(world, duration).await
    }
}

impl Network {
    /// The former name of `block`.
    #[deprecated(note = "use `block`")]
    pub fn cut(&self, one: IpAddr, other: IpAddr) {
        self.block(one, other)
    }

    /// The former name of `block_port`.
    #[deprecated(note = "use `block_port`")]
    pub fn cut_from_port(&self, from: IpAddr, port: u16) {
        self.block_port(from, port)
    }

    /// The former name of `block_one_way`.
    #[deprecated(note = "use `block_one_way`")]
    pub fn cut_one_way(&self, from: IpAddr, to: IpAddr) {
        self.block_one_way(from, to)
    }

    /// The former name of `for_machine`.
    #[deprecated(note = "use `for_machine`")]
    #[must_use]
    pub fn door(&self, address: IpAddr) -> Arc<dyn Net> {
        self.for_machine(address)
    }

    /// The former name of `heal`.
    #[deprecated(note = "use `heal`")]
    pub fn mend(&self) {
        self.heal()
    }

    /// The former name of `unblock_one_way`.
    #[deprecated(note = "use `unblock_one_way`")]
    pub fn mend_one_way(&self, from: IpAddr, to: IpAddr) {
        self.unblock_one_way(from, to)
    }

    /// The former name of `unblock_port`.
    #[deprecated(note = "use `unblock_port`")]
    pub fn mend_to_port(&self, from: IpAddr, port: u16) {
        self.unblock_port(from, port)
    }
}

impl Observer {
    /// The former name of `controller_store_lost`.
    #[deprecated(note = "use `controller_store_lost`")]
    pub fn forgot(&self, controller: BrokerId) {
        self.controller_store_lost(controller)
    }
}

impl Scenario {
    /// The former name of `run`.
    #[deprecated(note = "use `run`")]
    pub async fn play(&self, world: World) -> Result<()> {
        self.run(world).await
    }

    /// The former name of `spec`.
    #[deprecated(note = "use `spec`")]
    #[must_use]
    pub fn shape(&self) -> ClusterSpec {
        self.spec()
    }
}

impl SimStores {
    /// The former name of `cancel_failures`.
    #[deprecated(note = "use `cancel_failures`")]
    pub fn mend(&self) {
        self.cancel_failures()
    }
}

impl StopSignal {
    /// The former name of `stop`.
    #[deprecated(note = "use `stop`")]
    pub fn fall(&self) {
        self.stop()
    }

    /// The former name of `is_stopped`.
    #[deprecated(note = "use `is_stopped`")]
    #[must_use]
    pub fn has_fallen(&self) -> bool {
        self.is_stopped()
    }
}

impl ConsumerWorkload {
    /// The former name of `finish_at`.
    #[deprecated(note = "use `finish_at`")]
    pub async fn finish_at_the_end(self, ends: &BTreeMap<TopicPartition, Offset>) -> Result<Reads> {
        self.finish_at(ends).await
    }
}

impl Members {
    /// The former name of `wait_for_consumption`.
    #[deprecated(note = "use `wait_for_consumption`")]
    pub async fn until_they_have_read(
        &self,
        ends: &BTreeMap<TopicPartition, Offset>,
    ) -> Result<()> {
        self.wait_for_consumption(ends).await
    }
}

impl PollRecorder {
    /// The former name of `start_new_process`.
    #[deprecated(note = "use `start_new_process`")]
    pub fn begins_elsewhere(&self) {
        self.start_new_process()
    }

    /// The former name of `record`.
    #[deprecated(note = "use `record`")]
    pub async fn of(
        &self,
        poll: impl Future<Output = Result<Vec<ConsumerRecord>, Error>>,
    ) -> Result<Vec<ConsumerRecord>, Error> {
        self.record(poll).await
    }
}

impl World {
    /// The former name of `client_without_retries`.
    #[deprecated(note = "use `client_without_retries`")]
    pub async fn hasty_client(&self) -> Result<Cluster> {
        self.client_without_retries().await
    }

    /// The former name of `single_machine`.
    #[deprecated(note = "use `single_machine`")]
    #[must_use]
    pub fn lone(&self) -> &Machine {
        self.single_machine()
    }

    /// The former name of `spec`.
    #[deprecated(note = "use `spec`")]
    #[must_use]
    pub fn shape(&self) -> &ClusterSpec {
        self.spec()
    }

    /// The former name of `wait_until_all_serve`.
    #[deprecated(note = "use `wait_until_all_serve`")]
    pub async fn until_all_serve(&self) -> Result<()> {
        self.wait_until_all_serve().await
    }

    /// The former name of `isolate_from`.
    #[deprecated(note = "use `isolate_from`")]
    #[must_use]
    pub fn cut<'a>(
        &self,
        machine: &Machine,
        others: impl IntoIterator<Item = &'a Machine>,
    ) -> NetworkPartition {
        self.isolate_from(machine, others)
    }

    /// The former name of `wait_for`.
    #[deprecated(note = "use `wait_for`")]
    pub async fn until(&self, what: &str, condition: impl Fn() -> bool) -> Result<()> {
        self.wait_for(what, condition).await
    }

    /// The former name of `wait_until_committed_on`.
    #[deprecated(note = "use `wait_until_committed_on`")]
    pub async fn until_all_is_committed_on(
        &self,
        broker: &Machine,
        partition: &TopicPartition,
    ) -> Result<()> {
        self.wait_until_committed_on(broker, partition).await
    }

    /// The former name of `wait_for_metadata_propagation`.
    #[deprecated(note = "use `wait_for_metadata_propagation`")]
    pub async fn until_everybody_knows(&self) -> Result<()> {
        self.wait_for_metadata_propagation().await
    }

    /// The former name of `wait_for_isr_size`.
    #[deprecated(note = "use `wait_for_isr_size`")]
    pub async fn until_in_sync(&self, partition: &TopicPartition, count: usize) -> Result<()> {
        self.wait_for_isr_size(partition, count).await
    }

    /// The former name of `wait_for_leadership`.
    #[deprecated(note = "use `wait_for_leadership`")]
    pub async fn until_leads(&self, partition: &TopicPartition, machine: &Machine) -> Result<()> {
        self.wait_for_leadership(partition, machine).await
    }

    /// The former name of `wait_for_new_leader`.
    #[deprecated(note = "use `wait_for_new_leader`")]
    pub async fn until_led_by_another(
        &self,
        partition: &TopicPartition,
        previous: BrokerId,
    ) -> Result<Machine> {
        self.wait_for_new_leader(partition, previous).await
    }
}
