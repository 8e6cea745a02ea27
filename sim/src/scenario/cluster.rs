//! Swarm tests of a cluster. Random workloads run under random faults. Then the faults are healed,
//! and the cluster must converge in time with all its guarantees intact.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Result, ensure};
use client::{Acks, ConsumerOptions};
use madsim::rand::{Rng, seq::SliceRandom, thread_rng};
use protocol::ErrorCode;
use tokio::time::sleep;

use crate::{
    convergence,
    invariant::{self, Promise},
    nemesis::{self, Chaos, OF_A_CLUSTER, storm::Storm},
    property::{
        ACKED_CHANGE_DURABLE, ACKED_RECORDS_PRESENT, METADATA_LINEARIZABLE, READS_MATCH_LOG,
        RECREATED_TOPIC_IS_CLEAN, RETRIES_SUCCEED, UNIQUE_PRODUCER_IDS, Violation,
    },
    workload::{
        Curtain, Flush,
        churn::Churning,
        consume::{Consuming, Manner, read_everything},
        create,
        gamble::Gambling,
        latest::Keeping,
        produce::{Addressing, Producing, Sends, Sent, Writer},
        producer_ids::AskingForIds,
        shared_topics::Committee,
        small_topic,
        topics::{Administrating, look},
    },
    world::World,
};

/// How long faults are injected.
const CHAOS_TIME: Duration = Duration::from_secs(60);

/// How long workloads keep running after the faults end.
const PEACE_TIME: Duration = Duration::from_secs(2);

/// Every `acks` setting, with and without idempotence. Each seed picks a subset.
const WRITERS: &[Writer] = &[
    PATIENT,
    Writer { number: 2, addressing: Addressing::Keyed, ..PATIENT },
    Writer { number: 3, is_idempotent: false, ..PATIENT },
    Writer { number: 4, acks: Acks::Leader, is_idempotent: false, ..Writer::SAFE },
    Writer { number: 5, acks: Acks::None, is_idempotent: false, ..Writer::SAFE },
];

/// An upper bound on any outage, including the time to converge.
const LONGEST_OUTAGE: Duration = Duration::from_secs(300);

/// A writer whose delivery timeout outlasts any outage, so none of its sends may fail.
const PATIENT: Writer = Writer { patience: Duration::from_secs(600), ..Writer::SAFE };

/// Committed records survive any faults that affect fewer than `min.insync.replicas` replicas.
pub(super) async fn cluster_swarm_all_faults(world: World) -> Result<()> {
    let flush =
        if thread_rng().gen_bool(0.3) { Flush::BeforeAcknowledging } else { Flush::Sometime };
    let storm = Storm::of_the_seed(OF_A_CLUSTER, flush);
    swarm(world, &storm).await
}

/// The same workloads and checks without faults.
pub(super) async fn cluster_swarm_no_faults(world: World) -> Result<()> {
    let storm = Storm::of_the_seed(OF_A_CLUSTER, Flush::Sometime);
    swarm(world, &Storm { repertoire: Vec::new(), ..storm }).await
}

async fn swarm(world: World, storm: &Storm) -> Result<()> {
    tracing::debug!(target: "sim", "{:?}", world.shape());
    world.start().await?;
    let cluster = world.client().await?;
    let count = thread_rng().gen_range(1..5);
    let topic = small_topic("orders", count, storm.flush);
    let topic = match thread_rng().gen_bool(0.25) {
        true => topic.config("message.timestamp.type", "LogAppendTime"),
        false => topic,
    };
    let partitions = create(&cluster, topic).await?;
    let curtain = Curtain::default();
    let mut writers = WRITERS.to_vec();
    writers.shuffle(&mut thread_rng());
    writers.truncate(thread_rng().gen_range(2..=WRITERS.len()));
    if writers.iter().all(|writer| writer.acks != Acks::All) {
        writers.push(WRITERS[0]);
    }
    let producing = Producing::start(&world, &partitions, &writers, &curtain);
    let options = ConsumerOptions::default();
    let manner = if thread_rng().gen_bool(0.5) { Manner::Straight } else { Manner::Wandering };
    let consuming = Consuming::start(&world, &partitions, manner, options, &curtain);
    let churning = thread_rng().gen_bool(0.5).then(|| Churning::start(&world, &curtain));
    let gambling = if thread_rng().gen_bool(0.5) {
        Some(Gambling::start(&cluster, &curtain).await?)
    } else {
        None
    };
    let keeping = if thread_rng().gen_bool(0.5) {
        Some(Keeping::start(&cluster, storm.flush, &curtain).await?)
    } else {
        None
    };
    let administrating =
        thread_rng().gen_bool(0.75).then(|| Administrating::start(&world, &curtain));
    let committee = if thread_rng().gen_bool(0.5) {
        Some(Committee::start(&world, &curtain).await?)
    } else {
        None
    };
    let asking = AskingForIds::start(&world, &curtain);

    storm.rage(&world, CHAOS_TIME).await?;
    nemesis::heal(&world).await?;
    convergence::until_settled(&world).await?;
    sleep(PEACE_TIME).await;
    curtain.fall();

    let sends = producing.finish().await?;
    let mut reads = consuming.finish().await?;
    let ids = asking.finish().await?;
    if let Some(gambling) = gambling {
        gambling.finish().await?;
    }
    if let Some(keeping) = keeping {
        let (written, there) = keeping.finish(&cluster).await?;
        invariant::latest_values::check(&written, &there)?;
    }
    if let Some(committee) = committee {
        named(METADATA_LINEARIZABLE, invariant::shared_topics::check(&committee.finish().await?))?;
    }
    let fates = match administrating {
        Some(administrating) => Some(administrating.finish().await?),
        None => None,
    };
    let ashes = match churning {
        Some(churning) => Some(churning.finish().await?),
        None => None,
    };
    convergence::until_at_rest(&world).await?;
    let logs = read_everything(&world.history, &cluster, &partitions).await?;
    if let Some(fates) = fates {
        named(ACKED_CHANGE_DURABLE, invariant::topics::check(&fates, &look(&cluster).await?))?;
    }

    let acknowledged = sends.values().filter(|sent| sent.acknowledged.is_some()).count();
    let there: usize = logs.values().map(Vec::len).sum();
    world.trace.note(format_args!(
        "{acknowledged} of {} records acknowledged, {there} in the logs",
        sends.len()
    ));
    if let Some(ashes) = ashes {
        named(RECREATED_TOPIC_IS_CLEAN, ashes.check())?;
    }
    let sends = only_safe(sends);
    named(ACKED_RECORDS_PRESENT, invariant::records::check(&sends, &logs, &Promise::Kept))?;
    let gave_up = invariant::records::patient_writers_gave_up_nothing(&sends, LONGEST_OUTAGE);
    named(RETRIES_SUCCEED, gave_up)?;
    if storm.repertoire.contains(&Chaos::BitRot) {
        // A corrupt record must not be delivered, so these errors are expected.
        let is_of_damage = |error: &client::Error| {
            let is_told = error.code() == Some(ErrorCode::CorruptMessage);
            is_told || matches!(error, client::Error::Corrupt { .. })
        };
        reads.errors.retain(|error| !is_of_damage(error));
    }
    named(READS_MATCH_LOG, invariant::reads::check(&reads, &logs))?;
    named(UNIQUE_PRODUCER_IDS, invariant::producer_ids::check(&ids))?;
    ensure!(acknowledged > 100, "only {acknowledged} records were acknowledged");
    Ok(())
}

/// Turns the failure of a check on workload results into a violation of `property`.
pub(super) fn named(property: &'static str, judged: Result<()>) -> Result<()> {
    judged.map_err(|error| {
        Violation { property, partition: None, details: format!("{error:#}") }.into()
    })
}

/// Clears the acknowledgements of writers without acks=all, which guarantee no durability.
fn only_safe(sends: Sends) -> Sends {
    let weaken = |(id, mut sent): (_, Sent)| {
        if sent.writer.acks != Acks::All {
            sent.acknowledged = None;
        }
        (id, sent)
    };
    sends.into_iter().map(weaken).collect::<BTreeMap<_, _>>()
}
