//! Released names that were replaced. They keep working; new code uses the replacements.

#![allow(deprecated)]

pub(crate) mod fault_kind;
mod methods;
mod scenario_names;

pub(crate) use scenario_names::current_scenario_name;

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

#[cfg(test)]
mod tests {
    use crate::{invariant, museum, property};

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
