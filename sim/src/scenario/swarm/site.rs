//! One running cluster of a swarm, with its faults and its operator.

use std::{iter::repeat_n, time::Duration};

use anyhow::Result;
use client::Cluster;
use protocol::{ApiKey, TopicPartition};

use super::{
    divergence,
    plan::{Feature, Plan},
};
use crate::{
    choices,
    entity::{Entity, Rng, Stream, task_rng},
    nemesis::{
        Fault,
        operations::{Operation, Operations, give_up_lost_replicas},
        schedule::FaultPlan,
    },
    scenario::{
        recovery,
        share_fixture::SHARE_STATE,
        transaction_fixture::{OFFSETS, TRANSACTION_STATE, create_coordinator_topics},
    },
    workload::{Flush, create, small_topic, tiered_topics::tiered_if_possible},
    world::World,
};

/// The APIs whose requests are duplicated and whose responses are lost, with the highest probability of a
/// duplicate. One of InitProducerId fences a healthy producer.
const FAULTY_APIS: [(&[ApiKey], f64); 9] = [
    (&[ApiKey::ManageCut], 0.1),
    (&[ApiKey::CallRegistry, ApiKey::ReadSchemas], 0.1),
    (&[ApiKey::Produce, ApiKey::AddPartitionsToTxn, ApiKey::AddOffsetsToTxn], 0.05),
    (&[ApiKey::InitProducerId, ApiKey::TxnOffsetCommit, ApiKey::OffsetCommit], 0.1),
    (&[ApiKey::EndTxn, ApiKey::WriteTxnMarkers, ApiKey::ConsumerGroupHeartbeat], 0.15),
    (&[ApiKey::JoinGroup, ApiKey::SyncGroup, ApiKey::Heartbeat], 0.1),
    (&[ApiKey::ShareFetch, ApiKey::ShareAcknowledge, ApiKey::ShareGroupHeartbeat], 0.1),
    (
        &[
            ApiKey::InitializeShareGroupState,
            ApiKey::ReadShareGroupState,
            ApiKey::WriteShareGroupState,
        ],
        0.1,
    ),
    (&[ApiKey::StreamsGroupHeartbeat, ApiKey::AlterPartition], 0.4),
];

/// The APIs whose requests are delayed, so that a member's session expires in the middle of its rebalance.
const DELAYED_APIS: [(ApiKey, f64); 2] = [(ApiKey::JoinGroup, 0.25), (ApiKey::SyncGroup, 0.05)];

/// The choices that change the metadata and rely on the result, which a stale store would lack.
const METADATA_CHANGES: &str = "TopicAdmin TopicChurn Retention Security StreamsGroup Balancer \
                                ChangeVoters MirrorPromotion MirrorFailover Undelete";

pub(super) struct Site {
    pub(super) plan: Plan,
    pub(super) world: World,
    pub(super) cluster: Cluster,
    pub(super) faults: FaultPlan,
    /// The topic that `Records` writes and the groups read. Empty if none of them runs.
    pub(super) partitions: Vec<TopicPartition>,
}

impl Site {
    pub(super) async fn start(world: World, plan: Plan) -> Result<Self> {
        tracing::debug!(target: "sim", "{plan:?} {:?}", world.spec());
        let flush =
            if plan.has(Feature::Journal) { Flush::BeforeAcknowledging } else { Flush::Sometime };
        // Files can be damaged in many ways, and the budget often refuses.
        let weighted = |fault: &Fault| {
            let is_damage = matches!(fault, Fault::FileDamage | Fault::DecayEverywhere);
            repeat_n(*fault, if is_damage { 3 } else { 1 })
        };
        let faults = Fault::ALL.iter().filter(|it| plan.has(it)).flat_map(weighted).collect();
        let mut faults = FaultPlan::new(faults, plan.period, flush);
        if world.spec().is_single() {
            faults.at_once_max = 1;
        }
        let time_type = if task_rng().gen_bool(0.25) { "LogAppendTime" } else { "CreateTime" };
        let mut topic = small_topic("trucks", task_rng().gen_range(1..=4), flush)
            .config("internal.segment.bytes", (6_000 << task_rng().gen_range(0..3)).to_string())
            .config("message.timestamp.type", time_type);
        if world.spec().is_single() && flush == Flush::BeforeAcknowledging {
            // A single node must keep what it has acknowledged with acks=1 too.
            topic = topic.config("flush.messages", "1");
        }

        world.observer.watch_compaction();
        if plan.has(Feature::ShadowRecovery) {
            world.observer.recover_forks();
        }
        world.observer.watch_last_copies();
        if plan.has(Feature::NoBudget) {
            world.observer.ignore_fault_budget();
        }
        world.start().await?;
        // With an empty store, a spare controller would join any quorum of this cluster id.
        let have_joined = || world.controllers().all(|it| world.view.applied_by(it.id()) > 0);
        world.wait_for("the controllers", have_joined).await?;
        let cluster = world.client().await?;
        let readers = "ClassicGroup ConsumerGroup ShareGroup ChangingQueues StreamsGroup Offsets InvalidRequests";
        let internal = [
            (
                OFFSETS,
                plan.has_any(readers)
                    || plan.has_any("Pipeline Undelete OffsetsAndSchemas")
                    || plan.has_mirror(),
            ),
            (TRANSACTION_STATE, plan.has_any("Transactions Pipeline Restore Undelete")),
            (SHARE_STATE, plan.has_any("ShareGroup ChangingQueues MirrorPromotion")),
        ];
        let internal: Vec<_> = internal.iter().filter(|it| it.1).map(|it| it.0).collect();
        create_coordinator_topics(&world, &cluster, &internal).await?;
        let partitions = match plan.has_any("Records StreamsGroup Offsets") {
            true => create(&cluster, tiered_if_possible(&world, topic)).await?,
            false => Vec::new(),
        };
        Ok(Self { plan, world, cluster, faults, partitions })
    }

    /// Injects faults and operations, and heals the faults.
    pub(super) async fn run_period(&self, duration: Duration) -> Result<()> {
        let Self { plan, world, faults, .. } = self;
        for (api, most) in FAULTY_APIS
            .into_iter()
            .flat_map(|(apis, most)| apis.iter().map(move |api| (*api, most)))
        {
            let mut rng = Stream::named(&format!("faults of {api:?}"));
            let [duplicated, lost] =
                [most, most / 2.0].map(|most| rng.gen_range(-most / 2.0..most).max(0.0));
            if plan.has(Feature::Duplicates) {
                world.network.duplicate_requests(api, duplicated);
            }
            if plan.has(Feature::LostResponses) {
                world.network.lose_responses(api, lost);
            }
        }
        if plan.has_any("Holds Duplicates LostResponses") {
            for (api, probability) in DELAYED_APIS {
                world.network.delay_requests(api, probability);
            }
        }

        choices::allow_rare_paths(!faults.faults.is_empty());
        let operations = Operations(Operation::all().filter(|it| plan.has(it)).collect());
        Box::pin(operations.run_with_faults(world, faults, duration)).await?;
        if plan.has(Feature::NoBudget) {
            Box::pin(give_up_lost_replicas(world, faults.flush)).await?;
        }
        Ok(())
    }

    /// The first period, and the disasters that the workloads must outlast.
    pub(super) async fn run_main_period(&self) -> Result<()> {
        self.run_period(self.plan.period).await?;
        if self.plan.has(Feature::Recovery) {
            let is_stale = !self.plan.has_any(METADATA_CHANGES);
            for _ in 0..task_rng().gen_range(1..=1 + u8::from(is_stale)) {
                Box::pin(recovery::lose_quorum(&self.world, &self.faults, is_stale)).await?;
            }
        }
        if self.plan.has(Feature::Divergence) {
            Entity::named("divergence").run(divergence::run(self)).await?;
        }
        Ok(())
    }
}
