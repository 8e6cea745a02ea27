//! The Apache Kafka of the move: the data set of the import test, a tiered topic, and ACLs.

use crate::applications::{INPUT_TOPIC, PARTITIONS};
use crate::cluster::{FAST_GROUP_SETTINGS, NODES};
use crate::import::{self, DataSet};
use crate::kafka::Kafka;
use crate::maven;
use crate::mirroring::WAIT_MAX;
use crate::mirroring::secured::Secured;
use crate::step::StepContext;
use crate::step_log::StepLog;
use anyhow::Result;
use std::path::{Path, PathBuf};
use testkit::wait;

const TIERING_SETTINGS: [&str; 8] = [
    "remote.log.storage.system.enable=true",
    "remote.log.storage.manager.class.name=\
     org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
    "remote.log.metadata.manager.listener.name=PLAINTEXT",
    "rlmm.config.remote.log.metadata.topic.min.isr=1",
    "rlmm.config.remote.log.metadata.topic.num.partitions=1",
    "remote.log.manager.task.interval.ms=1000",
    "log.retention.check.interval.ms=1000",
    "log.initial.task.delay.ms=100",
];

/// Three segments of the smallest size that Kafka allows.
const TIERED_RECORDS: usize = 300;
const TIERED_RECORD_BYTES: usize = 10_000;

/// Kafka's class path, with the plugin that tiers to a directory.
pub(super) fn prepare(context: &mut StepContext<'_>) -> Result<Kafka> {
    let kafka = Kafka::prepare(context)?;
    let pom = context.project.clients().join("kafka/tiered/pom.xml");
    let plugin = maven::class_path(context, &pom, &context.project.target.join("kafka/tiered"))?;
    Ok(Kafka::with_class_path(format!("{}:{plugin}", kafka.class_path())))
}

pub(super) fn create(kafka: &Kafka, ottla: &Path, directory: &Path) -> Result<Secured> {
    let own = directory.join("kafka");
    let layout = kafka.layout(&own, NODES).with(import::KAFKA_SETTINGS).with(FAST_GROUP_SETTINGS);
    let layout = layout.with(TIERING_SETTINGS).with([format!("rsm.config.dir={}", own.display())]);
    Secured::create(layout, ottla, &directory.join("stores"))
}

/// The brokers' log directories, and that of the tiered segments.
pub(super) fn log_dirs(source: &Secured) -> Vec<PathBuf> {
    let local = source.cluster.nodes().map(|node| node.data_dir().to_owned());
    local.chain([source.cluster.layout().dir.join("kafka-tiered-storage")]).collect()
}

/// Starts the nodes, writes the data, and gives the user `shop` its topics.
pub(super) fn fill(
    source: &mut Secured,
    data_set: &DataSet,
    outputs: &[&str],
    log: &mut StepLog,
) -> Result<()> {
    let Secured { cluster, cli, .. } = source;
    cluster.format()?;
    cluster.start()?;
    data_set.fill(cluster, log)?;
    cluster.start()?;

    let tiered = "remote.storage.enable=true --config local.retention.ms=1";
    cli.run(&format!("topic create events --config segment.bytes=1048576 --config {tiered}"))?;
    let records = (0..TIERED_RECORDS).map(|it| format!("{it:TIERED_RECORD_BYTES$}\n"));
    let produce = "produce events --transactional-id events --transaction-records 70";
    cli.run_with_input(produce, &String::from_iter(records))?;

    for topic in outputs.iter().chain([&INPUT_TOPIC]) {
        cli.run(&format!("topic create {topic} --partitions {PARTITIONS}"))?;
    }
    let own = "--topic shop- --group shop- --transactional-id shop- --pattern prefixed";
    cli.run(&format!("acl add --allow shop --producer --consumer {own}"))?;
    cli.run(&format!("acl add --allow shop --operation read,write --topic {INPUT_TOPIC}"))?;
    cli.run("acl add --allow former --operation read --topic orders")?;

    let first_segment = format!("events-0/{:020}.log", 0);
    wait::until("only the remote tier has the first events", WAIT_MAX, || {
        Ok(cluster.nodes().all(|node| !node.data_dir().join(&first_segment).exists()))
    })?;
    cluster.wait_until_healthy(WAIT_MAX, || Ok(()))
}
