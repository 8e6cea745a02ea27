//! Narrows the swarm's choices to those that a user's own cluster has, and that its settings survive.

use anyhow::{Context, Result};

use super::{
    Part, Stage,
    plan::{Feature, Plan},
};
use crate::{
    choices, entity,
    nemesis::{Fault, Impact},
    schedule::UserCluster,
    user_config::guarantees::Durability,
    workload::{
        create, small_topic,
        tiered_topics::{tiered_if_possible, write},
    },
};

/// The choice that every plan for a user's cluster has.
pub(super) const USER_CLUSTER: &str = "UserCluster";

/// The features and operations that need no other nodes or settings than the cluster has.
pub(super) const FOR_ANY_CLUSTER: &str = "Records Transactions Pipeline ClassicGroup ConsumerGroup \
    ShareGroup ChangingQueues StreamsGroup Offsets Compaction Retention UncleanTopic TopicChurn Undelete \
    TopicAdmin HealthProbe Monitoring InvalidRequests ShadowRecovery ShortFaults LostResponses Duplicates NoBudget \
    Reassign Throttle MoveLogDir Decommission Misdirect Elect SlowDown UnregisterMovingBroker \
    RemoveLostReplica SlipSeries FollowAdvice RollBackBroker HostNames LastingFault Holds KernelFaults";

/// The features of a cluster that bring workloads, and so cannot be in every seed.
const OPTIONAL: [&str; 2] = ["Registry", "FollowerReads"];

/// The limits on a plan. There are none unless the run has a user's cluster.
pub(super) struct Limits(Option<UserCluster>);

impl Limits {
    pub(super) fn of_run() -> Self {
        Self(choices::user_cluster())
    }

    /// The choices of every seed, most important first: a later one may conflict with them.
    pub(super) fn required(&self) -> Vec<&str> {
        let Some(cluster) = &self.0 else { return Vec::new() };

        let mut required = vec![USER_CLUSTER];
        required.extend((cluster.brokers == 1).then_some("SingleNode"));
        required.extend((Durability::of(cluster) == Durability::Unclean).then_some("NoBudget"));

        let features = cluster.features.iter().map(String::as_str);
        required.extend(features.filter(|feature| !OPTIONAL.contains(feature)));
        required
    }

    /// Whether the cluster can run a plan, and the plan demands no more than the settings guarantee.
    pub(super) fn permit(&self, plan: &Plan) -> bool {
        let Some(cluster) = &self.0 else { return true };
        let required = self.required();

        let is_durable = Durability::of(cluster) == Durability::WithinBudget;
        let survives = |fault: Fault| match fault.impact() {
            _ if is_durable || plan.has(Feature::NoBudget) => true,
            Impact::SyncedLoss => false,
            Impact::UnsyncedLoss => plan.has(Feature::Journal),
            _ => true,
        };
        let is_available = |name: &str| {
            FOR_ANY_CLUSTER.split(' ').any(|listed| listed == name)
                || required.contains(&name)
                || cluster.features.iter().any(|feature| feature == name)
        };

        plan.names().all(|name| Fault::named(name).map_or_else(|| is_available(name), survives))
    }
}

/// In a seed without a fault budget, writes to a topic that has the cluster's own replication
/// settings. The other topics of such a seed override them.
pub(super) async fn write_with_defaults(part: &Part<'_>) -> Result<()> {
    if !part.plan.has(Feature::NoBudget) {
        return Ok(());
    }

    // With `retention.bytes` set, the checks allow replicas to start at different offsets.
    let topic =
        small_topic("defaults", 3, part.faults.flush).config("retention.bytes", "1000000000");
    let partitions = create(&part.cluster, tiered_if_possible(&part.world, topic)).await?;
    let writing = write(part.cluster.clone(), move || partitions.clone(), part.stop.clone());
    let writer = entity::spawn_as("writer of defaults", writing);

    part.wait_for(Stage::Healed).await;
    writer.await.context("the writer was cancelled")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::user_config::UserConfig;

    const DURABLE: &str = "node.id=1";

    fn limits(text: &str) -> Limits {
        Limits(Some(UserConfig::parse(text, Some(3), None).unwrap().into_cluster()))
    }

    fn permits(text: &str, names: &str) -> bool {
        let plan = names.split(' ').fold(Plan::default(), |plan, name| plan.with(name));
        limits(text).permit(&plan)
    }

    #[test]
    fn plan_changes_no_node_or_key_of_the_cluster() {
        for name in ["Tiering", "MoveLogDir", "Reconfigure", "ChangeVoters"] {
            assert!(!permits(DURABLE, name), "{name}");
        }
        assert!(permits("log.dirs=/a,/b", "MoveLogDir"));
    }

    #[test]
    fn few_replicas_lose_data_only_without_a_budget() {
        let few = "min.insync.replicas=1";
        assert!(permits(DURABLE, "Records Wipe PowerLoss"));
        assert!(permits(few, "Records Kill") && permits(few, "NoBudget Wipe"));
        assert!(!permits(few, "Records Wipe") && !permits(few, "Records PowerLoss"));
        assert!(permits(few, "Records Journal PowerLoss"));
        assert!(!permits("ottla.log.sync.enable=false", "Journal"));
    }

    #[test]
    fn unclean_elections_leave_no_seed_with_a_budget() {
        assert_eq!(limits(DURABLE).required(), [USER_CLUSTER, "Journal"]);
        assert!(limits("unclean.leader.election.enable=true").required().contains(&"NoBudget"));
    }
}
