//! The parts of a migration that its promotion must compare: ACLs, deleted keys, share groups, records above a stuck
//! high watermark, and an operator's changes in the target. The operator accepts no difference.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    time::Duration,
};

use anyhow::{Result, ensure};
use bytes::Bytes;
use client::{Admin, Cluster, Offsets, Producer, ProducerOptions, ProducerRecord};
use futures_util::future::join;
use protocol::{
    ErrorCode, Offset, PartitionIndex, Timestamp, TopicPartition,
    acl::{Access, Acl, CLUSTER_NAME, Operation, Permission, ResourceType},
    api::produce::ProduceRequest,
    records::BatchOptions,
};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::{Feature, Plan, Site};
use crate::{
    entity::{self, Rng, task_rng},
    env::true_time,
    machine::Machine,
    property::{ACLS_ENFORCED, MIRROR_SKIPS_NO_RECORD, PROMOTION_LOSES_NOTHING},
    scenario::{
        group_fixture::require,
        mirror_checks::{PRODUCE_VERSION, offsets_of},
        raw_producer::{call_leader, produce_error, produce_request},
        share_fixture::SHARE_STATE,
        transaction_fixture::create_coordinator_topics,
    },
    workload::{
        StopSignal, consume::read_without_history, create, mirror::Mirror, small_topic,
        source_changes::JOURNAL, tiered_topics::REQUEST_TIMEOUT,
    },
    world::World,
};

/// A compacted topic whose tombstones expire within a fault. A deleted key is never written again.
const PROFILES: &str = "profiles";
/// A topic that needs all its replicas for a commit.
const STRICT: &str = "strict";
const STRICT_RECORDS: i64 = 5;

/// A share group whose start moves in the source.
const WORKERS: &str = "workers";
/// Two groups that stand still in the source. The operator rewinds the first in the target, and deletes the second.
const MOVED: [&str; 2] = ["replayed", "retired"];

/// The principal of the random ACLs, and their resources. Only some are topics yet.
const APPLICATION: &str = "User:application";
const NAMES: [&str; 6] = ["*", "j", JOURNAL, "payroll", "payroll-june", "__secret"];
const OPERATIONS: [Operation; 3] = [Operation::Read, Operation::Write, Operation::All];
const RESOURCES: [ResourceType; 2] = [ResourceType::Topic, ResourceType::Group];

fn first_of(topic: &str) -> TopicPartition {
    TopicPartition { topic: topic.into(), partition: PartitionIndex(0) }
}

/// The mirror logs in as a user with only the rights that the manual gives it.
pub(super) fn security_configs(source: &Plan, target: &Plan) -> Vec<(&'static str, &'static str)> {
    let copies_acls = if target.has(Feature::Security) { "true" } else { "false" };
    let configs = [
        ("security.protocol", "SASL_PLAINTEXT"),
        ("sasl.mechanism", "PLAIN"),
        ("sasl.username", "carol"),
        ("sasl.password", "carol-secret"),
        ("mirror.acls.enable", copies_acls),
        ("mirror.groups.exclude", "payroll.*"),
    ];
    if source.has(Feature::Security) { configs.into() } else { Vec::new() }
}

/// Prepares the source, and starts its clients.
pub(super) async fn start(
    source: &Site,
    target: &Plan,
    stop: &StopSignal,
) -> Result<JoinHandle<()>> {
    let (Site { world, cluster, .. }, flush) = (source, source.faults.flush);
    let admin = Admin::new(cluster.clone());
    if world.spec().is_secured() {
        let rights = [
            (Operation::Read, ResourceType::Topic, "*"),
            (Operation::DescribeConfigs, ResourceType::Topic, "*"),
            (Operation::Describe, ResourceType::Group, "*"),
            (Operation::Describe, ResourceType::Cluster, CLUSTER_NAME),
        ];
        let acls =
            rights.map(|(operation, of, name)| Acl::allow("User:carol", operation, of, name));
        admin.create_acls(&acls).await?.into_iter().collect::<Result<(), _>>()?;
    }

    if !target.has(Feature::MirrorPromotion) {
        return Ok(entity::spawn_as(PROFILES, async {}));
    }

    create_coordinator_topics(world, cluster, &[SHARE_STATE]).await?;
    let profiles = small_topic(PROFILES, 1, flush)
        .config("internal.segment.bytes", "700")
        .config("cleanup.policy", "compact")
        .config("min.cleanable.dirty.ratio", "0.01")
        .config("delete.retention.ms", "500");
    create(cluster, profiles).await?;
    create(cluster, small_topic(STRICT, 1, flush).config("min.insync.replicas", "3")).await?;
    world.wait_for_metadata_propagation().await?;

    for _ in 0..STRICT_RECORDS {
        write_strict(world, cluster, -1).await?;
    }
    for group in MOVED {
        admin
            .alter_consumer_group_offsets(
                &group.into(),
                &Offsets::from([(first_of(STRICT), Offset(STRICT_RECORDS).into())]),
            )
            .await?;
    }

    let clients = join(
        write_profiles(cluster.clone(), stop.clone()),
        administer(world.clone(), admin, stop.clone()),
    );
    Ok(entity::spawn_as(PROFILES, async { _ = Box::pin(clients).await }))
}

async fn write_strict(world: &World, cluster: &Cluster, acks: i16) -> Result<()> {
    let at = first_of(STRICT);
    let request = ProduceRequest {
        acks,
        ..produce_request(&at, true_time(), None, "strict", &BatchOptions::default())
    };
    let (code, _) =
        call_leader((world, cluster), &at, &request, PRODUCE_VERSION, produce_error).await?;
    ensure!(code == ErrorCode::None, "a write to {at} fails with {code}");
    Ok(())
}

/// The producer's clock is up to ten minutes off. The last record is no tombstone, since the final read ends there.
async fn write_profiles(cluster: Cluster, stop: StopSignal) {
    let options = ProducerOptions {
        delivery_timeout: REQUEST_TIMEOUT,
        block_max: REQUEST_TIMEOUT,
        ..ProducerOptions::default()
    };
    let (producer, mut rng) = (Producer::new(cluster, options), task_rng());
    let (skew_ms, mut oldest, mut may_end) = (rng.gen_range(-600_000..600_000), 0, false);
    while !stop.is_stopped() || !may_end {
        let deletes = rng.gen_bool(0.2);
        let key = if deletes { oldest } else { oldest + rng.gen_range(0..10) };
        let mut record = ProducerRecord::new(PROFILES, "profile").with_key(key.to_string());
        (record.value, record.timestamp) =
            (record.value.filter(|_| !deletes), Some(Timestamp(true_time().0 + skew_ms)));
        oldest += u32::from(deletes);
        may_end = producer.send(record).await.is_ok() && !deletes;
        sleep(Duration::from_millis(rng.gen_range(1..150))).await;
    }
}

/// Moves the share group's start in both directions, and adds and removes ACLs.
async fn administer(world: World, admin: Admin, stop: StopSignal) {
    let (mut rng, mut acls) = (task_rng(), Vec::new());
    while !stop.is_stopped() {
        sleep(Duration::from_millis(rng.gen_range(1..1_000))).await;
        let starts = BTreeMap::from([(
            first_of(PROFILES),
            Offset(rng.gen_range(0..=world.observer.committed_end(&first_of(PROFILES)).0)),
        )]);
        _ = timeout(REQUEST_TIMEOUT, admin.alter_share_group_offsets(&WORKERS.into(), &starts))
            .await;
        let permission = if rng.gen_bool(0.3) { Permission::Deny } else { Permission::Allow };
        let name = NAMES[rng.gen_range(0..NAMES.len())];
        let acl = Acl::new(
            permission,
            APPLICATION,
            OPERATIONS[rng.gen_range(0..3)],
            RESOURCES[rng.gen_range(0..2)],
            name,
        );
        acls.push(if name != "*" && rng.gen_bool(0.5) { acl.prefixed() } else { acl });
        if world.spec().is_secured() {
            _ = timeout(REQUEST_TIMEOUT, admin.create_acls(&acls[acls.len() - 1..])).await;
            if rng.gen_bool(0.4) {
                _ = timeout(
                    REQUEST_TIMEOUT,
                    admin.delete_acls(&[acls.swap_remove(rng.gen_range(0..acls.len())).into()]),
                )
                .await;
            }
        }
    }
}

/// The operator's changes in the target. Returns the offset that each group must have from now on.
pub(super) async fn reset_and_delete(mirror: &Mirror) -> Result<[Option<Offset>; 2]> {
    let (admin, at, [replayed, retired]) =
        (Admin::new(mirror.target_cluster.clone()), first_of(STRICT), MOVED);
    let mut expected = [Some(Offset(STRICT_RECORDS)); 2];
    if offsets_of(&mirror.target_cluster, replayed).await?.get(&at).copied() == expected[0] {
        admin
            .alter_consumer_group_offsets(
                &replayed.into(),
                &Offsets::from([(at, Offset(1).into())]),
            )
            .await?;
        expected[0] = Some(Offset(1));
    }
    if admin.delete_consumer_groups(&[retired.into()]).await.values().all(Result::is_ok) {
        expected[1] = None;
    }
    Ok(expected)
}

/// Has the source acknowledge a record that it cannot commit until the returned follower starts again.
pub(super) async fn maybe_write_below_min_isr(mirror: &Mirror) -> Result<Option<Machine>> {
    let (source, at) = (&mirror.source, first_of(STRICT));
    source.wait_for_metadata_propagation().await?;
    let follower = source.followers(&at).await?.pop().filter(|_| task_rng().gen_bool(0.4));
    if let Some(follower) = &follower {
        follower.stop().await?;
        write_strict(source, &mirror.source_cluster, 1).await?;
    }
    Ok(follower)
}

/// Follows the remedy for deleted keys. The source's clients have stopped, so the finding must still be true.
pub(super) async fn copy_again_if_asked(mirror: &Mirror) -> Result<Infallible> {
    let name = format!("deleted-keys:{PROFILES}");
    while !mirror.blocking_differences().await.is_ok_and(|names| names.contains(&name)) {
        sleep(Duration::from_secs(1)).await;
    }
    let (original, copied) =
        (live_keys(&mirror.source_cluster).await?, live_keys(&mirror.target_cluster).await?);
    ensure!(
        !copied.is_subset(&original),
        "the mirror reports deleted keys, but has only {copied:?}"
    );
    mirror.copy_again(&PROFILES.into()).await?;
    std::future::pending().await
}

async fn live_keys(cluster: &Cluster) -> Result<BTreeSet<Option<Bytes>>> {
    let records = read_without_history(cluster, &first_of(PROFILES)).await?;
    let latest: BTreeMap<_, _> = records.into_iter().map(|it| (it.key, it.value)).collect();
    Ok(latest.into_iter().filter_map(|(key, value)| value.map(|_| key)).collect())
}

/// After the promotion: no deleted key is back, no position skips records, and no access is wider.
pub(super) async fn check(mirror: &Mirror, expected: &[Option<Offset>; 2]) -> Result<()> {
    let Mirror { source, target, source_cluster, target_cluster } = mirror;
    let (original, copied) = (live_keys(source_cluster).await?, live_keys(target_cluster).await?);
    require(
        copied == original,
        PROMOTION_LOSES_NOTHING,
        &format!("the keys are {copied:?}, not {original:?}"),
    )?;

    for (group, expected) in MOVED.iter().zip(expected) {
        let found = offsets_of(target_cluster, group).await?.remove(&first_of(STRICT));
        require(
            found == *expected,
            MIRROR_SKIPS_NO_RECORD,
            &format!("the operator left {group} at {expected:?}, and it is at {found:?}"),
        )?;
    }
    let start = async |cluster: &Cluster| {
        let starts = Admin::new(cluster.clone()).list_share_group_offsets(&WORKERS.into()).await?;
        anyhow::Ok(starts.get(&first_of(PROFILES)).and_then(|it| it.start_offset))
    };
    let (original, copied) = (start(source_cluster).await?, start(target_cluster).await?);
    // A start is shown as at least the log start, which compaction can move.
    let highest = original.max(Some(target.observer.log_start_max(&first_of(PROFILES))));
    require(
        copied.is_some() == original.is_some() && copied <= highest,
        MIRROR_SKIPS_NO_RECORD,
        &format!("{WORKERS} starts at {copied:?}, not {original:?}"),
    )?;

    for (of, name) in RESOURCES.into_iter().flat_map(|of| NAMES.map(|name| (of, name))) {
        for access in
            [Operation::Read, Operation::Write].map(|it| Access::new(APPLICATION, it, of, name))
        {
            let [was_allowed, is_allowed] = [source, target].map(|world| {
                let image = world.view.image();
                let mut verdicts =
                    image.acls().iter().filter(|acl| acl.applies_to(&access)).peekable();
                verdicts.peek().is_some() && verdicts.all(|acl| acl.permission == Permission::Allow)
            });
            let must_stay = was_allowed && name == JOURNAL && target.spec().is_secured();
            require(
                (must_stay..=was_allowed).contains(&is_allowed),
                ACLS_ENFORCED,
                &format!("{access:?}: {was_allowed} in the source, {is_allowed} after the move"),
            )?;
        }
    }
    Ok(())
}
