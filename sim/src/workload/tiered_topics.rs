//! Topics that lose records on purpose: one expires and is cut by DeleteRecords, one has its tiering
//! disabled and enabled, and one is deleted and created again. No result of a request is checked here. The
//! observer checks the bucket, and the probes read the topics.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result};
use bytes::Bytes;
use client::{
    Admin, Cluster, ConfigResource, NewTopic, Producer, ProducerOptions, ProducerRecord,
    admin::ConfigChange,
};
use protocol::{Offset, Timestamp, TopicPartition};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::{Flush, StopSignal, create, small_topic};
use crate::{
    entity::{self, Rng, seq::SliceRandom, task_rng},
    env::true_time,
    world::World,
};

/// The time limit of a send or an admin request.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The topic that is cut by DeleteRecords.
pub(crate) const EXPIRING: &str = "expiring";

/// The topic that is deleted and created again.
pub(crate) const RECREATED: &str = "recreated";

const LOCAL_RETENTION: &str = "local.retention.bytes";

/// Enables tiering with a short local retention, if the cluster has a bucket.
pub(crate) fn tiered_if_possible(world: &World, topic: NewTopic) -> NewTopic {
    if world.bucket.is_none() {
        return topic;
    }
    // With `retention.bytes` set, the checks allow replicas to start at different offsets.
    topic
        .config("remote.storage.enable", "true")
        .config("retention.bytes", "1000000000")
        .config(LOCAL_RETENTION, ["1", "2000", "8000"][task_rng().gen_range(0..3)])
}

/// Sends DeleteRecords, and tells the observer. Returns the errors of single partitions.
pub(crate) async fn delete_records(
    world: &World,
    admin: &Admin,
    before: &BTreeMap<TopicPartition, Offset>,
) -> Result<Vec<client::Error>> {
    before.iter().for_each(|(at, offset)| world.observer.deletion_requested(at, *offset));
    let results = admin.delete_records(before).await?.into_iter();
    let acknowledged = |at: &TopicPartition| world.observer.deletion_acknowledged(at, before[at]);
    Ok(results.filter_map(|(at, result)| result.map(|_| acknowledged(&at)).err()).collect())
}

/// The change that an admin makes to a topic again and again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    DeleteRecords,
    SwitchTiering,
    Recreate,
}

/// The running workload.
#[derive(Debug)]
pub(crate) struct TieredTopics(Vec<JoinHandle<()>>);

impl TieredTopics {
    /// Creates the topics, and writes to them and changes them until `stop` is signalled.
    pub(crate) async fn start(world: &World, flush: Flush, stop: &StopSignal) -> Result<Self> {
        let (cluster, mut tasks, mut rng) = (world.client().await?, Vec::new(), task_rng());
        for (name, change) in [
            (EXPIRING, Change::DeleteRecords),
            ("switched", Change::SwitchTiering),
            (RECREATED, Change::Recreate),
        ] {
            if change == Change::SwitchTiering && world.bucket.is_none()
                || !world
                    .scheduler
                    .has_client(name, change == Change::DeleteRecords || rng.gen_bool(0.6))
            {
                continue;
            }
            let mut topic =
                tiered_if_possible(world, small_topic(name, rng.gen_range(1..=2), flush))
                    .config("internal.segment.bytes", rng.gen_range(1_000..4_000).to_string())
                    .config("retention.bytes", "1000000000")
                    .config("remote.log.delete.on.disable", "true");
            if rng.gen_bool(0.5) {
                topic = topic.config("retention.bytes", rng.gen_range(8_000..40_000).to_string());
            }
            if rng.gen_bool(0.3) {
                topic = topic.config("retention.ms", rng.gen_range(3_000..15_000).to_string());
            }
            if change == Change::SwitchTiering && rng.gen_bool(0.5) {
                topic = topic.config("remote.storage.enable", "false");
            } else if change != Change::SwitchTiering
                && !world.spec().is_single()
                && rng.gen_bool(0.5)
            {
                topic = topic
                    .replication_factor(rng.gen_range(2..=3))
                    .config("unclean.leader.election.enable", "true")
                    .config("min.insync.replicas", "1");
            }
            let partitions = create(&cluster, topic.clone()).await?;
            let written = partitions.clone();
            let writer = write(cluster.clone(), move || written.clone(), stop.clone());
            tasks.push(entity::spawn_as(&format!("writer of {name}"), writer));
            let (world, admin, stop) = (world.clone(), Admin::new(cluster.clone()), stop.clone());
            tasks.push(entity::spawn_as(&format!("admin of {name}"), async move {
                while !stop.is_stopped() {
                    sleep(Duration::from_millis(task_rng().gen_range(200..8_000))).await;
                    _ = timeout(REQUEST_TIMEOUT, change.make(&world, &admin, &topic, &partitions))
                        .await;
                }
            }));
        }
        Ok(Self(tasks))
    }

    /// Waits for the workload to end after the stop signal.
    pub(crate) async fn finish(self) -> Result<()> {
        for task in self.0 {
            task.await.context("a client of a tiered topic was cancelled")?;
        }
        Ok(())
    }
}

impl Change {
    pub(super) async fn make(
        self,
        world: &World,
        admin: &Admin,
        topic: &NewTopic,
        partitions: &[TopicPartition],
    ) -> Result<()> {
        let (name, mut rng) = (&topic.name, task_rng());
        if self == Self::Recreate {
            world.trace.note(format_args!("{name} is created again"));
            // By id, because a broker may forward the request much later.
            if let Some(id) = world.view.image().topics().get(name.as_str()).map(|topic| topic.id) {
                admin.delete_topics_by_id(&[id]).await?;
            }
            admin.create_topics(std::slice::from_ref(topic), false).await?;
        } else if self == Self::SwitchTiering && rng.gen_bool(0.8) {
            let (is_enabled, is_read_only) = (rng.gen_bool(0.6), rng.gen_bool(0.2));
            world.trace.note(format_args!(
                "{name} is tiered: {is_enabled}, without copying: {is_read_only}"
            ));
            let changes = vec![
                ConfigChange::set("remote.storage.enable", is_enabled.to_string()),
                ConfigChange::set("remote.log.copy.disable", is_read_only.to_string()),
                ConfigChange::set(LOCAL_RETENTION, if is_read_only { "-2" } else { "2000" }),
            ];
            let changes = BTreeMap::from([(ConfigResource::Topic(name.clone()), changes)]);
            admin.incremental_alter_configs(&changes, false).await?;
        } else {
            let at = partitions.choose(&mut rng).context("the topic has no partition")?;
            let Offset(end) = world.observer.last_stable_offset(at);
            let kept_max = [0, 20, end, end][rng.gen_range(0..4)].min(end);
            let offset = Offset(end - rng.gen_range(0..=kept_max));
            world.trace.note(format_args!("DeleteRecords of {at} to {offset}"));
            delete_records(world, admin, &BTreeMap::from([(at.clone(), offset)])).await?;
        }
        Ok(())
    }
}

/// Writes records whose timestamps are out of order, so that any segment may have the maximum.
pub(crate) async fn write(
    cluster: Cluster,
    partitions: impl Fn() -> Vec<TopicPartition>,
    stop: StopSignal,
) {
    let options = ProducerOptions {
        delivery_timeout: REQUEST_TIMEOUT,
        block_max: REQUEST_TIMEOUT,
        ack_timeout: Duration::from_secs(2),
        batch_bytes: 800,
        ..ProducerOptions::default()
    };
    let (producer, mut rng) = (Producer::new(cluster, options), task_rng());
    while !stop.is_stopped() {
        let partitions = partitions();
        let at = &partitions[rng.gen_range(0..partitions.len())];
        for _ in 0..rng.gen_range(1..4) {
            let value = Bytes::from(vec![b'.'; rng.gen_range(1..150)]);
            let mut record =
                ProducerRecord::new(at.topic.clone(), value).with_partition(at.partition);
            let error_max = if rng.gen_bool(0.02) { 10_000 } else { 200 };
            record.timestamp =
                Some(Timestamp(true_time().0 + rng.gen_range(-error_max..error_max)));
            let _delivery = producer.queue(record).await;
        }
        sleep(Duration::from_millis(rng.gen_range(1..120))).await;
    }
    producer.flush().await;
}
