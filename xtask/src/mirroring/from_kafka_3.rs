//! Moves from Apache Kafka 3.5, whose topic configs Kafka 4 has renamed or refuses, with a compacted topic that misses a
//! tombstone during a pause.

use anyhow::{Context as _, Result, ensure};
use testkit::{Cli, Cluster, Node, wait};

use super::{OTTLA_SETTINGS, WAIT_MAX, views};
use crate::{
    clients,
    kafka::Kafka,
    maven,
    step::{Outcome, StepContext},
};

pub(crate) fn move_from_kafka_3(context: &mut StepContext<'_>) -> Result<Outcome> {
    let directory = clients::clusters_directory(context).join("mirroring-kafka-3");
    let mut run = || {
        let pom = context.project.clients().join("kafka/3.5/pom.xml");
        let kafka = Kafka::with_class_path(maven::class_path(
            context,
            &pom,
            &context.project.target.join("kafka/3.5"),
        )?);
        let ottla = clients::ottla(context)?;
        testkit::recreate_dir(&directory)?;
        let layout = kafka
            .layout(&directory.join("kafka"), 1)
            .with(["log.cleaner.backoff.ms=200", "offsets.topic.num.partitions=1"]);
        let (source, mut target) = (
            Cluster::launch(layout)?,
            Node::single(&ottla, &directory.join("ottla"), OTTLA_SETTINGS)?,
        );
        target.start()?;
        check(&Cli::new(&ottla, source.bootstrap()), &Cli::new(&ottla, target.bootstrap()))
    };
    run().or_else(Outcome::skip_if_missing).with_context(|| format!("see {}", directory.display()))
}

fn check(kafka: &Cli, ottla: &Cli) -> Result<Outcome> {
    kafka.run("topic create orders --config message.timestamp.difference.max.ms=7200000")?;
    kafka.run("topic create users --config cleanup.policy=compact --config segment.bytes=200 --config delete.retention.ms=100 --config min.cleanable.dirty.ratio=0.01")?;
    kafka.run_with_input("produce orders", "a\nb\nc\n")?;
    kafka.run("consume orders --group billing --from-beginning -n 2")?;
    let put = |record| kafka.run_with_input("produce users -K : -Z", record);
    let has_key = |cli: &Cli| {
        anyhow::Ok(cli.run("consume users --from-beginning --exit -f %k,")?.contains("erased"))
    };
    put("erased:data\n")?;
    ottla.run(&format!(
        "mirror create old --source {} --config mirror.metadata.refresh.interval.ms=1000",
        kafka.bootstrap
    ))?;
    wait::until("the key is copied", WAIT_MAX, || Ok(has_key(ottla).unwrap_or(false)))?;

    ottla.run("mirror pause old")?;
    put("erased:\n")?;
    wait::until("the tombstone is gone", WAIT_MAX, || {
        Ok(put("other:data\n").is_ok() && !has_key(kafka)?)
    })?;
    ottla.run("mirror resume old")?;
    wait::until("the deleted key is found", WAIT_MAX, || {
        Ok(ottla.run("mirror promote old --dry-run")?.contains("blocking: deleted-keys:users"))
    })?;
    ottla.run("topic delete users")?;
    let report = ottla.run("mirror promote old")?;

    ensure!(report.contains("topics: 2 copied, 0 left out") && !has_key(ottla)?, "{report}");
    ensure!(views::group_offsets(kafka)? == views::group_offsets(ottla)?, "the offsets differ");
    for (topic, key, value) in [
        ("orders", "message.timestamp.after.max.ms", "7200000"),
        ("users", "message.timestamp.after.max.ms", "9223372036854775807"),
        ("users", "segment.bytes", "1048576"),
    ] {
        let configs = ottla.run(&format!("config describe topic {topic}"))?;
        ensure!(
            configs.lines().any(|it| it.contains(key) && it.contains(value)),
            "{topic} lacks {key}={value}: {configs}"
        );
    }
    Ok(Outcome::Passed(
        "records, offsets and configs moved; a missed tombstone was found".to_owned(),
    ))
}
