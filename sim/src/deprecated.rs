//! Released names that were replaced. They keep working; new code uses the replacements.

#![allow(deprecated)]

/// The former name of [`planted_bugs`](crate::planted_bugs).
#[deprecated(note = "use `planted_bugs`")]
pub mod museum {
    pub use crate::planted_bugs::{ALL, Tier, find};

    /// The former name of [`PlantedBug`](crate::planted_bugs::PlantedBug).
    #[deprecated(note = "use `planted_bugs::PlantedBug`")]
    pub type Exhibit = crate::planted_bugs::PlantedBug;
}

/// Re-exported by `invariant`.
pub(crate) mod invariant {
    /// The former path of [`Violation`](crate::property::Violation).
    #[deprecated(note = "use `property::Violation`")]
    pub type Violation = crate::property::Violation;

    macro_rules! empty_modules {
        ($($name:ident,)+) => {$(
            /// The former place of one of the observer's checks, which have no public items.
            #[deprecated(note = "the observer runs this check; `property` describes it")]
            pub mod $name {}
        )+};
    }

    empty_modules! {
        acked_change, acked_durable, election_safety, epoch_unique, epochs, high_watermark,
        identity, isr_rules, leader_completeness, log_matching, min_isr, no_uncommitted_read,
        on_device, order, published_prefix, recovered_log, replication_quorum_superset, retention,
        same_applied, state_order, topic_ids, truncation_discipline, unclean_only_if_allowed,
        voter_memory,
    }
}

/// Re-exported by `nemesis::partition`.
pub(crate) mod nemesis_partition {
    #[deprecated(note = "use `net::NetworkPartition`")]
    pub use crate::net::NetworkPartition as Partition;
}

/// Re-exported by `workload`.
pub(crate) mod workload {
    /// The former path of [`history`](crate::history).
    #[deprecated(note = "use the top-level module `history`")]
    pub mod history {
        pub use crate::history::*;
    }
}

/// The former name of [`cluster_view`](crate::cluster_view).
#[deprecated(note = "use `cluster_view`")]
pub mod cast {
    pub use crate::cluster_view::*;

    /// The former name of [`ClusterView`](crate::cluster_view::ClusterView).
    #[deprecated(note = "use `ClusterView`")]
    pub type Cast = ClusterView;
}

/// Re-exported by `convergence`.
pub(crate) mod convergence {
    use crate::world::World;
    use anyhow::Result;

    /// The former name of `wait_for_quiescence`.
    #[deprecated(note = "use `wait_for_quiescence`")]
    pub async fn until_at_rest(world: &World) -> Result<()> {
        crate::convergence::wait_for_quiescence(world).await
    }

    /// The former name of `wait_for_convergence`.
    #[deprecated(note = "use `wait_for_convergence`")]
    pub async fn until_settled(world: &World) -> Result<()> {
        crate::convergence::wait_for_convergence(world).await
    }
}

/// The former name of [`env`](crate::env).
#[deprecated(note = "use `env`")]
pub mod door {
    pub use crate::env::*;
}

/// Re-exported by `history`.
pub(crate) mod history {
    /// The former name of [`HistoryLog`](crate::history::HistoryLog).
    #[deprecated(note = "use `HistoryLog`")]
    pub type Account = crate::history::HistoryLog;

    #[deprecated(note = "use `ClientAction`")]
    pub use crate::history::ClientAction as Act;

    /// The former name of [`ProducerMode`](crate::history::ProducerMode).
    #[deprecated(note = "use `ProducerMode`")]
    pub type Care = crate::history::ProducerMode;

    #[deprecated(note = "use `ProcessPool`")]
    pub use crate::history::ProcessPool as Lanes;

    #[deprecated(note = "use `DurabilityGuarantee`")]
    pub use crate::history::DurabilityGuarantee as Pledge;
}

/// Re-exported by `invariant`.
pub(crate) mod invariant_items {
    #[deprecated(note = "use `AckGuarantee`")]
    pub use crate::invariant::AckGuarantee as Promise;
}

/// Re-exported by `invariant::reads`.
pub(crate) mod invariant_reads {
    use crate::workload::consume::{Logs, Reads};
    use anyhow::Result;

    /// The former name of `check_complete`.
    #[deprecated(note = "use `check_complete`")]
    pub fn are_everything(reads: &Reads, logs: &Logs) -> Result<()> {
        crate::invariant::reads::check_complete(reads, logs)
    }
}

/// Re-exported by `invariant::records`.
pub(crate) mod invariant_records {
    use crate::workload::produce::Sends;
    use anyhow::Result;
    use std::time::Duration;

    /// The former name of `check_retries_succeed`.
    #[deprecated(note = "use `check_retries_succeed`")]
    pub fn patient_writers_gave_up_nothing(sends: &Sends, longest_outage: Duration) -> Result<()> {
        crate::invariant::records::check_retries_succeed(sends, longest_outage)
    }
}

/// The former name of [`checker`](crate::checker).
#[deprecated(note = "use `checker`")]
pub mod judge {
    pub use crate::checker::*;

    /// The former name of [`AnomalyReport`](crate::checker::AnomalyReport).
    #[deprecated(note = "use `AnomalyReport`")]
    pub type Charge = AnomalyReport;

    /// The former name of [`HistoryReport`](crate::checker::HistoryReport).
    #[deprecated(note = "use `HistoryReport`")]
    pub type Testimony = HistoryReport;
}

/// Re-exported by `logs`.
pub(crate) mod logs {
    use protocol::TopicPartition;

    /// The former name of `has_loss_warning`.
    #[deprecated(note = "use `has_loss_warning`")]
    #[must_use]
    pub fn warn_of_losses(partition: &TopicPartition) -> bool {
        crate::logs::has_loss_warning(partition)
    }
}

/// Re-exported by `machine`.
pub(crate) mod machine {
    #[deprecated(note = "use `Reservation`")]
    pub use crate::machine::Reservation as Hold;
}

/// Re-exported by `nemesis`.
pub(crate) mod nemesis {
    use crate::{nemesis::FaultKind, world::World};
    use anyhow::Result;
    use std::time::Duration;

    #[deprecated(note = "use `FaultKind`")]
    pub use crate::nemesis::FaultKind as Chaos;

    /// The former name of [`SINGLE_NODE_FAULTS`](crate::nemesis::SINGLE_NODE_FAULTS).
    #[deprecated(note = "use `SINGLE_NODE_FAULTS`")]
    pub const EVERYTHING: &[FaultKind] = crate::nemesis::SINGLE_NODE_FAULTS;

    /// The former name of [`CLUSTER_FAULTS`](crate::nemesis::CLUSTER_FAULTS).
    #[deprecated(note = "use `CLUSTER_FAULTS`")]
    pub const OF_A_CLUSTER: &[FaultKind] = crate::nemesis::CLUSTER_FAULTS;

    /// The former name of `inject_sequentially`.
    #[deprecated(note = "use `inject_sequentially`")]
    pub async fn rampage(world: &World, faults: &[FaultKind], at_least: Duration) -> Result<()> {
        crate::nemesis::inject_sequentially(world, faults, at_least).await
    }
}

/// The former name of [`nemesis::schedule`](crate::nemesis::schedule).
#[deprecated(note = "use `nemesis::schedule`")]
pub mod nemesis_storm {
    pub use crate::nemesis::schedule::*;

    /// The former name of [`FaultSchedule`](crate::nemesis::schedule::FaultSchedule).
    #[deprecated(note = "use `FaultSchedule`")]
    pub type Storm = FaultSchedule;
}

/// Re-exported by `observer`.
pub(crate) mod observer {
    #[deprecated(note = "use `ExitKind`")]
    pub use crate::observer::ExitKind as Ending;
}

/// Re-exported by `scenario`.
pub(crate) mod scenario {
    use crate::run::Scenario;

    /// The former name of [`COMBINED_NODES`](crate::scenario::COMBINED_NODES).
    #[deprecated(note = "use `COMBINED_NODES`")]
    pub const CLUSTER_STORIES: &[Scenario] = crate::scenario::COMBINED_NODES;

    /// The former name of [`SEPARATE_CONTROLLERS`](crate::scenario::SEPARATE_CONTROLLERS).
    #[deprecated(note = "use `SEPARATE_CONTROLLERS`")]
    pub const STORIES_WITH_CONTROLLERS_APART: &[Scenario] = crate::scenario::SEPARATE_CONTROLLERS;

    /// The former name of [`GROUPS_ON_COMBINED_NODES`](crate::scenario::GROUPS_ON_COMBINED_NODES).
    #[deprecated(note = "use `GROUPS_ON_COMBINED_NODES`")]
    pub const GROUP_STORIES: &[Scenario] = crate::scenario::GROUPS_ON_COMBINED_NODES;

    /// The former name of [`GROUPS_WITH_SEPARATE_CONTROLLERS`](crate::scenario::GROUPS_WITH_SEPARATE_CONTROLLERS).
    #[deprecated(note = "use `GROUPS_WITH_SEPARATE_CONTROLLERS`")]
    pub const GROUP_STORIES_WITH_CONTROLLERS_APART: &[Scenario] =
        crate::scenario::GROUPS_WITH_SEPARATE_CONTROLLERS;

    /// The former name of [`OFFSETS_LOG`](crate::scenario::OFFSETS_LOG).
    #[deprecated(note = "use `OFFSETS_LOG`")]
    pub const STORIES_OF_THE_OFFSETS: &[Scenario] = crate::scenario::OFFSETS_LOG;

    /// The former name of [`OFFSET_EXPIRY`](crate::scenario::OFFSET_EXPIRY).
    #[deprecated(note = "use `OFFSET_EXPIRY`")]
    pub const STORIES_OF_QUIET_GROUPS: &[Scenario] = crate::scenario::OFFSET_EXPIRY;

    /// The former name of [`FIVE_BROKERS`](crate::scenario::FIVE_BROKERS).
    #[deprecated(note = "use `FIVE_BROKERS`")]
    pub const STORIES_OF_FIVE: &[Scenario] = crate::scenario::FIVE_BROKERS;

    /// The former name of [`FIVE_CONTROLLERS`](crate::scenario::FIVE_CONTROLLERS).
    #[deprecated(note = "use `FIVE_CONTROLLERS`")]
    pub const STORIES_OF_FIVE_CONTROLLERS: &[Scenario] = crate::scenario::FIVE_CONTROLLERS;

    /// The former name of [`INITIAL_CONTROLLERS`](crate::scenario::INITIAL_CONTROLLERS).
    #[deprecated(note = "use `INITIAL_CONTROLLERS`")]
    pub const STORIES_OF_INTRODUCED_CONTROLLERS: &[Scenario] = crate::scenario::INITIAL_CONTROLLERS;

    /// The former name of [`SNAPSHOTS`](crate::scenario::SNAPSHOTS).
    #[deprecated(note = "use `SNAPSHOTS`")]
    pub const STORIES_OF_SNAPSHOTS: &[Scenario] = crate::scenario::SNAPSHOTS;

    /// The former name of [`SINGLE_NODE_FAULTS`](crate::scenario::SINGLE_NODE_FAULTS).
    #[deprecated(note = "use `SINGLE_NODE_FAULTS`")]
    pub const SINGLE_STORIES: &[Scenario] = crate::scenario::SINGLE_NODE_FAULTS;
}

/// The former name of [`cluster_spec`](crate::cluster_spec).
#[deprecated(note = "use `cluster_spec`")]
pub mod shape {
    pub use crate::cluster_spec::*;

    /// The former name of [`NodeSpec`](crate::cluster_spec::NodeSpec).
    #[deprecated(note = "use `NodeSpec`")]
    pub type NodeShape = NodeSpec;

    /// The former name of [`ClusterSpec`](crate::cluster_spec::ClusterSpec).
    #[deprecated(note = "use `ClusterSpec`")]
    pub type Shape = ClusterSpec;
}

/// Re-exported by `workload`.
pub(crate) mod workload_items {
    #[deprecated(note = "use `StopSignal`")]
    pub use crate::workload::StopSignal as Curtain;
}

/// Re-exported by `workload::churn`.
pub(crate) mod workload_churn {
    /// The former name of [`FinalTopic`](crate::workload::churn::FinalTopic).
    #[deprecated(note = "use `FinalTopic`")]
    pub type Ashes = crate::workload::churn::FinalTopic;

    #[deprecated(note = "use `TopicChurn`")]
    pub use crate::workload::churn::TopicChurn as Churning;
}

/// Re-exported by `workload::consume`.
pub(crate) mod workload_consume {
    use anyhow::Result;
    use client::{Cluster, ConsumerRecord};
    use protocol::TopicPartition;

    #[deprecated(note = "use `ConsumerWorkload`")]
    pub use crate::workload::consume::ConsumerWorkload as Consuming;

    #[deprecated(note = "use `ReadPattern`")]
    pub use crate::workload::consume::ReadPattern as Manner;

    /// The former name of [`UnexpectedRecord`](crate::workload::consume::UnexpectedRecord).
    #[deprecated(note = "use `UnexpectedRecord`")]
    pub type Surprise = crate::workload::consume::UnexpectedRecord;

    /// The former name of `read_without_history`.
    #[deprecated(note = "use `read_without_history`")]
    pub async fn read_unnoted(
        cluster: &Cluster,
        partition: &TopicPartition,
    ) -> Result<Vec<ConsumerRecord>> {
        crate::workload::consume::read_without_history(cluster, partition).await
    }
}

/// The former name of [`workload::unclean_topic`](crate::workload::unclean_topic).
#[deprecated(note = "use `workload::unclean_topic`")]
pub mod workload_gamble {
    pub use crate::workload::unclean_topic::*;

    #[deprecated(note = "use `UncleanTopicWriter`")]
    pub use crate::workload::unclean_topic::UncleanTopicWriter as Gambling;
}

/// Re-exported by `workload::latest`.
pub(crate) mod workload_latest {
    #[deprecated(note = "use `CompactedTopicWriter`")]
    pub use crate::workload::latest::CompactedTopicWriter as Keeping;
}

/// Re-exported by `workload::members`.
pub(crate) mod workload_members {
    /// The former name of [`EventLog`](crate::workload::members::EventLog).
    #[deprecated(note = "use `EventLog`")]
    pub type Diary = crate::workload::members::EventLog;

    #[deprecated(note = "use `EventKind`")]
    pub use crate::workload::members::EventKind as News;

    /// The former name of [`GroupResult`](crate::workload::members::GroupResult).
    #[deprecated(note = "use `GroupResult`")]
    pub type Record = crate::workload::members::GroupResult;

    #[deprecated(note = "use `RebalanceProtocol`")]
    pub use crate::workload::members::RebalanceProtocol as Sharing;
}

/// Re-exported by `workload::produce`.
pub(crate) mod workload_produce {
    /// The former name of [`ProducerWorkload`](crate::workload::produce::ProducerWorkload).
    #[deprecated(note = "use `ProducerWorkload`")]
    pub type Producing = crate::workload::produce::ProducerWorkload;
}

/// Re-exported by `workload::producer_ids`.
pub(crate) mod workload_producer_ids {
    #[deprecated(note = "use `ProducerIdWorkload`")]
    pub use crate::workload::producer_ids::ProducerIdWorkload as AskingForIds;
}

/// Re-exported by `workload::shared_topics`.
pub(crate) mod workload_shared_topics {
    #[deprecated(note = "use `Outcome`")]
    pub use crate::workload::shared_topics::Outcome as Answer;

    /// The former name of [`ConcurrentAdmins`](crate::workload::shared_topics::ConcurrentAdmins).
    #[deprecated(note = "use `ConcurrentAdmins`")]
    pub type Committee = crate::workload::shared_topics::ConcurrentAdmins;

    /// The former name of [`Operation`](crate::workload::shared_topics::Operation).
    #[deprecated(note = "use `Operation`")]
    pub type Question = crate::workload::shared_topics::Operation;

    /// The former name of [`Operations`](crate::workload::shared_topics::Operations).
    #[deprecated(note = "use `Operations`")]
    pub type Questions = crate::workload::shared_topics::Operations;
}

/// Re-exported by `workload::topics`.
pub(crate) mod workload_topics {
    use crate::workload::topics::DescribedTopic;
    use anyhow::Result;
    use client::Cluster;
    use protocol::TopicName;
    use std::collections::BTreeMap;

    #[deprecated(note = "use `TopicAdminWorkload`")]
    pub use crate::workload::topics::TopicAdminWorkload as Administrating;

    /// The former name of [`PossibleValues`](crate::workload::topics::PossibleValues).
    #[deprecated(note = "use `PossibleValues`")]
    pub type Changed<T> = crate::workload::topics::PossibleValues<T>;

    #[deprecated(note = "use `TopicState`")]
    pub use crate::workload::topics::TopicState as Fate;

    /// The former name of [`TopicStates`](crate::workload::topics::TopicStates).
    #[deprecated(note = "use `TopicStates`")]
    pub type Fates = crate::workload::topics::TopicStates;

    /// The former name of [`ExpectedTopic`](crate::workload::topics::ExpectedTopic).
    #[deprecated(note = "use `ExpectedTopic`")]
    pub type Known = crate::workload::topics::ExpectedTopic;

    /// The former name of [`DescribedTopic`](crate::workload::topics::DescribedTopic).
    #[deprecated(note = "use `DescribedTopic`")]
    pub type Seen = DescribedTopic;

    /// The former name of `describe_all`.
    #[deprecated(note = "use `describe_all`")]
    pub async fn look(cluster: &Cluster) -> Result<BTreeMap<TopicName, DescribedTopic>> {
        crate::workload::topics::describe_all(cluster).await
    }
}

/// The former name of [`workload::poll_recorder`](crate::workload::poll_recorder).
#[deprecated(note = "use `workload::poll_recorder`")]
pub mod workload_witness {
    pub use crate::workload::poll_recorder::*;

    /// The former name of [`PollRecorder`](crate::workload::poll_recorder::PollRecorder).
    #[deprecated(note = "use `PollRecorder`")]
    pub type Witness = PollRecorder;
}

/// Methods under their former names.
mod methods {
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
        pub async fn finish_at_the_end(
            self,
            ends: &BTreeMap<TopicPartition, Offset>,
        ) -> Result<Reads> {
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
        pub async fn until_leads(
            &self,
            partition: &TopicPartition,
            machine: &Machine,
        ) -> Result<()> {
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
}

/// The former and the current name of every renamed scenario.
const SCENARIO_NAMES: &[(&str, &str)] = &[
    ("a_cluster_keeps_its_word_under_everything", "cluster_swarm_all_faults"),
    ("a_cluster_keeps_its_word_in_calm_weather", "cluster_swarm_no_faults"),
    ("consumer_groups_keep_their_word_under_everything", "group_swarm_all_faults"),
    ("consumer_groups_keep_their_word_in_calm_weather", "group_swarm_no_faults"),
    ("what_all_replicas_have_survives_the_leaders_crash", "acked_records_survive_leader_crash"),
    (
        "what_all_replicas_have_survives_the_leaders_isolation",
        "acked_records_survive_leader_isolation",
    ),
    (
        "what_all_replicas_have_survives_the_power_loss_of_one",
        "acked_records_survive_one_power_loss",
    ),
    ("a_leader_that_was_deposed_cannot_acknowledge", "deposed_leader_cannot_acknowledge"),
    (
        "a_leader_that_was_deposed_denies_nothing_that_its_successor_has",
        "deposed_leader_does_not_report_out_of_range",
    ),
    ("a_producer_leaves_a_deposed_leader_that_does_not_know_it", "producer_leaves_isolated_leader"),
    (
        "what_hangs_at_a_lost_leader_is_acknowledged_by_the_next",
        "in_flight_batches_are_deduplicated_after_failover",
    ),
    ("leadership_that_moves_twice_leaves_equal_logs", "double_failover_leaves_equal_logs"),
    (
        "whoever_led_in_between_keeps_nothing_that_only_it_had",
        "interim_leader_truncates_unreplicated_records",
    ),
    ("a_rolling_restart_loses_nothing", "rolling_restart_loses_nothing"),
    (
        "the_controllers_death_in_the_middle_of_a_change_is_survived",
        "controller_failover_during_metadata_change",
    ),
    (
        "what_was_synced_first_survives_the_power_loss_of_everybody",
        "synced_records_survive_cluster_power_loss",
    ),
    (
        "without_syncs_the_power_loss_of_everybody_takes_only_an_unsynced_end",
        "cluster_power_loss_loses_only_unsynced_tail",
    ),
    (
        "a_rolling_restart_into_a_higher_metadata_version_and_back_loses_nothing",
        "metadata_version_upgrade_and_downgrade",
    ),
    (
        "what_a_leader_alone_acknowledged_is_lost_only_from_the_next_epoch_on",
        "acks_1_loss_begins_at_next_leader_epoch",
    ),
    ("a_follower_whose_disk_was_full_follows_again", "follower_recovers_from_full_disk"),
    (
        "without_unclean_elections_a_partition_waits_and_loses_nothing",
        "partition_stays_offline_without_unclean_election",
    ),
    (
        "with_an_unclean_election_a_partition_is_available_and_its_loss_is_told_exactly",
        "unclean_election_logs_lost_records",
    ),
    (
        "a_follower_keeps_what_is_above_its_own_high_watermark",
        "follower_keeps_records_above_its_high_watermark",
    ),
    (
        "a_registration_that_is_over_cannot_join_the_in_sync_replicas",
        "stale_broker_epoch_cannot_join_isr",
    ),
    (
        "a_replica_that_was_refused_is_not_let_in_by_the_same_request",
        "replayed_alter_partition_does_not_expand_isr",
    ),
    (
        "who_led_without_a_word_still_knows_whose_the_records_before_are",
        "empty_leader_epoch_does_not_claim_earlier_records",
    ),
    (
        "an_eligible_replica_leads_when_the_last_one_in_sync_has_lost_its_memory",
        "elr_replica_leads_after_last_isr_member_loses_data",
    ),
    (
        "a_follower_that_is_left_alone_shows_what_was_acknowledged_just_before",
        "last_follower_serves_recently_acked_records",
    ),
    (
        "what_waits_while_too_few_are_in_sync_is_not_acknowledged",
        "pending_produce_is_not_acked_below_min_isr",
    ),
    (
        "a_lower_minimum_acknowledges_nothing_where_nobody_leads_any_more",
        "lowered_min_isr_acks_nothing_on_deposed_leader",
    ),
    (
        "a_controller_without_followers_neither_commits_nor_keeps_its_brokers",
        "controller_without_quorum_loses_its_brokers",
    ),
    (
        "a_controller_that_no_broker_reaches_lets_another_one_be_active",
        "unreachable_controller_resigns",
    ),
    (
        "a_configuration_that_was_changed_through_one_broker_is_told_by_all",
        "config_change_is_visible_on_all_brokers",
    ),
    ("a_controller_that_cannot_write_gives_up", "controller_exits_on_store_failure"),
    (
        "a_device_that_was_mended_in_time_ends_no_controller",
        "healing_cancels_pending_store_failure",
    ),
    (
        "a_voter_that_comes_back_makes_nobody_active_beside_its_leader",
        "restarted_voter_respects_leader_lease",
    ),
    ("a_topic_that_is_created_again_brings_nothing_back", "recreated_topic_has_no_old_records"),
    (
        "deleted_records_are_gone_with_the_next_leader_too_and_no_others",
        "delete_records_survives_failover",
    ),
    (
        "whoever_ends_where_the_log_begins_by_now_follows_again",
        "follower_ending_at_log_start_offset_rejoins",
    ),
    (
        "a_connection_that_fell_silent_keeps_no_replica_out_for_long",
        "half_open_controller_connection_does_not_block_isr_expansion",
    ),
    (
        "a_broker_that_stood_still_before_it_registered_comes_into_service",
        "broker_paused_before_registration_starts",
    ),
    (
        "a_last_leader_with_a_new_disk_gives_way_to_who_has_a_log",
        "last_known_leader_with_empty_disk_is_not_elected",
    ),
    (
        "a_compacted_log_still_tells_where_every_epoch_began",
        "compaction_keeps_leader_epoch_boundaries",
    ),
    (
        "a_record_stays_when_what_replaced_it_is_lost",
        "compacted_record_returns_after_unclean_election",
    ),
    ("a_deleted_key_stays_deleted_though_a_replica_was_away", "tombstone_outlives_offline_replica"),
    (
        "who_was_elected_uncleanly_has_the_only_copy_until_others_are_in_sync",
        "unclean_leader_holds_only_copy_until_isr_expands",
    ),
    (
        "replicas_that_were_elected_uncleanly_by_turns_find_where_their_logs_part",
        "alternating_unclean_leaders_truncate_twice",
    ),
    (
        "who_is_elected_again_voids_its_rivals_records_also_where_it_has_deleted_its_own",
        "reelected_unclean_leader_with_deleted_prefix",
    ),
    (
        "a_replica_keeps_nothing_that_it_cannot_compare",
        "follower_discards_log_if_divergence_point_is_deleted",
    ),
    (
        "a_replica_whose_log_retention_has_emptied_follows_from_where_the_logs_part",
        "follower_emptied_by_retention_truncates_after_unclean_election",
    ),
    (
        "a_replica_that_began_behind_what_was_deleted_begins_again_with_another_leader",
        "wiped_follower_restarts_log_after_unclean_election",
    ),
    (
        "a_replica_that_found_no_room_begins_when_there_is_some",
        "log_creation_is_retried_after_full_disk",
    ),
    (
        "a_young_log_keeps_its_beginning_when_the_power_fails",
        "new_log_keeps_first_segment_after_power_loss",
    ),
    (
        "a_leader_that_hears_late_of_its_partition_takes_the_first_batch_first",
        "late_leader_keeps_first_batches_in_order",
    ),
    ("a_committed_offset_survives_its_coordinator", "committed_offset_survives_coordinator_crash"),
    (
        "a_topic_that_is_created_again_is_read_from_its_beginning",
        "recreated_topic_has_no_committed_offsets",
    ),
    (
        "a_deposed_coordinator_neither_commits_nor_tells_what_was_so_once",
        "deposed_coordinator_stops_serving_offsets",
    ),
    ("a_member_that_was_given_up_cannot_commit", "expired_member_cannot_commit"),
    ("a_static_members_new_process_fences_the_old_one", "static_member_restart_fences_old_process"),
    ("a_storm_of_rebalances_ends_when_the_members_stay", "group_stabilizes_after_member_churn"),
    (
        "a_partition_has_one_owner_at_a_time_among_members_that_are_well",
        "partition_has_one_owner_across_rebalances",
    ),
    (
        "a_member_is_given_all_of_a_topic_that_is_created_again",
        "member_reads_recreated_topic_from_start",
    ),
    (
        "a_coordinator_deposed_while_it_reads_says_so",
        "coordinator_deposed_while_loading_returns_not_coordinator",
    ),
    (
        "a_coordinator_that_goes_on_after_a_pause_tells_nothing_old",
        "paused_coordinator_serves_no_stale_offsets",
    ),
    (
        "a_new_coordinator_tells_nothing_before_it_knows_everything",
        "new_coordinator_loads_before_serving",
    ),
    (
        "groups_in_every_state_go_on_with_their_next_coordinator",
        "groups_in_every_state_survive_coordinator_failover",
    ),
    (
        "coordinators_tell_what_is_in_their_log_after_its_end_was_cut_off",
        "coordinator_matches_offsets_log_after_truncation",
    ),
    (
        "coordinators_tell_what_is_in_their_log_after_an_unclean_election",
        "coordinator_matches_offsets_log_after_unclean_election",
    ),
    (
        "coordinators_tell_what_is_in_their_log_after_its_topic_was_created_again",
        "coordinator_matches_offsets_log_after_recreation",
    ),
    ("the_offsets_of_a_group_with_members_do_not_expire", "offsets_of_active_group_do_not_expire"),
    (
        "what_all_replicas_have_survives_the_power_loss_of_all_but_one_of_the_minimum",
        "acked_records_survive_power_loss_of_fewer_than_min_isr",
    ),
    (
        "a_controller_that_too_few_follow_gives_way_to_a_quorum",
        "minority_controller_yields_to_quorum",
    ),
    (
        "a_controller_that_lost_its_disk_makes_nobody_active_who_lacks_what_it_had",
        "wiped_voter_does_not_elect_stale_controller",
    ),
    (
        "who_was_away_for_long_is_given_a_snapshot_while_clients_are_served",
        "lagging_node_catches_up_from_snapshot",
    ),
    ("acknowledged_records_survive_kills_and_power_loss", "single_node_swarm_synced"),
    ("acknowledged_records_survive_kills_without_any_sync", "single_node_swarm_unsynced_kills"),
    ("a_power_loss_takes_no_more_than_the_unsynced_end", "single_node_swarm_unsynced_power_loss"),
    ("our_client_rides_through_kills_and_power_loss", "client_survives_kills_and_power_loss"),
    ("a_crash_during_recovery_loses_nothing", "crash_during_recovery_loses_nothing"),
    (
        "a_crash_while_formatting_is_overcome_by_the_next_start",
        "crash_during_format_is_recoverable",
    ),
    (
        "a_log_directory_that_was_there_already_survives_a_power_loss",
        "existing_log_dir_survives_power_loss",
    ),
    ("a_full_disk_refuses_produce_and_serves_reads", "full_disk_rejects_produce_and_serves_fetch"),
    ("a_failed_fsync_ends_all_acknowledging", "failed_fsync_stops_acknowledgements"),
    (
        "the_next_process_builds_on_nothing_that_a_failed_fsync_has_lost",
        "restart_after_failed_fsync_ignores_page_cache",
    ),
    ("a_flipped_bit_is_never_served", "corrupt_batch_is_never_served"),
    (
        "a_batch_whose_offset_is_damaged_is_not_served_after_a_restart",
        "corrupt_base_offset_is_not_served_after_restart",
    ),
];

/// Translates the former name of a scenario. Any other name is returned unchanged.
pub(crate) fn current_scenario_name(name: &str) -> &str {
    SCENARIO_NAMES.iter().find(|(former, _)| *former == name).map_or(name, |(_, current)| current)
}

#[cfg(test)]
mod tests {
    use super::SCENARIO_NAMES;
    use crate::{invariant, museum, property, scenario};

    #[test]
    fn former_scenario_names_select_the_renamed_scenarios() {
        for (former, current) in SCENARIO_NAMES {
            assert_eq!(scenario::pick(Some(former), 0).unwrap().name, *current);
        }
    }

    #[test]
    fn released_fields_and_methods_return_codes() {
        let exhibit: &museum::Exhibit = museum::find("r4").unwrap();
        assert_eq!((exhibit.id().as_str(), exhibit.properties), ("R4", &["L8", "L1"][..]));
        assert_eq!(exhibit.name(), "LastReplicaCommitsAlone");
        assert_eq!(exhibit.property_names(), ["high-watermark-bounds", "acked-durable"]);

        let property = property::LOG_MATCHING;
        let violation = invariant::Violation { property, partition: None, details: String::new() };
        assert_eq!((violation.property, violation.name()), ("L2", "log-matching"));
    }
}
