//! Drives a cluster with `kafka-configs.sh`, `kafka-client-metrics.sh`, `kafka-features.sh` and
//! `kafka-groups.sh`, and has the Java client and librdkafka push their metrics to it.

use super::{CLIENT_TIMEOUT, clients_python, with_cluster};
use crate::cluster::http_get;
use crate::kafka::Kafka;
use crate::python;
use crate::released::LATEST;
use crate::step::{Outcome, StepContext};
use crate::step_log::StepLog;
use anyhow::{Result, ensure};
use testkit::{Cluster, Listener};

const CONFIGS: &str = "ConfigCommand";
const CLIENT_METRICS: &str = "ClientMetricsCommand";
const FEATURES: &str = "FeatureCommand";

/// Kafka's tools, pointed at one cluster.
struct Tools<'a> {
    kafka: &'a Kafka,
    log: &'a mut StepLog,
    bootstrap: String,
}

pub(crate) fn admin_tools(context: &mut StepContext<'_>) -> Result<Outcome> {
    let prepared =
        Kafka::prepare(context).and_then(|it| Ok((it, clients_python(context.project)?)));
    let (kafka, python) = match prepared {
        Ok(prepared) => prepared,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    with_cluster(context, "admin-tools", &[], |context, cluster| {
        let mut librdkafka = python::program(&python, &context.project.clients(), "telemetry.py");
        let bootstrap = cluster.node(1).bootstrap().to_string();
        librdkafka.arg(&bootstrap);
        let mut tools = Tools { kafka: &kafka, log: &mut context.log, bootstrap };
        topics_and_brokers(&mut tools)?;
        subscribe(&mut tools)?;
        groups(&mut tools)?;
        tools.log.run(&mut librdkafka, CLIENT_TIMEOUT)?;
        check_pushed_metrics(cluster)?;
        features(&mut tools)
    })?;
    Ok(Outcome::Passed(String::new()))
}

fn topics_and_brokers(tools: &mut Tools<'_>) -> Result<()> {
    tools.run("TopicCommand", "--create --topic orders", &[])?;
    tools.run(CONFIGS, "--topic orders --alter --add-config retention.ms=60000", &[])?;
    tools.run(CONFIGS, "--entity-type topics --describe", &["retention.ms=60000"])?;
    let own = "--broker 2 --alter --add-config log.cleaner.threads=2,max.connections=5000";
    tools.run(CONFIGS, own, &[])?;
    tools.run(CONFIGS, "--broker-defaults --alter --add-config max.connections=6000", &[])?;
    let sources = "DYNAMIC_BROKER_CONFIG:max.connections=5000, \
                   DYNAMIC_DEFAULT_BROKER_CONFIG:max.connections=6000";
    tools.run(CONFIGS, "--broker 2 --describe", &["log.cleaner.threads=2", sources])?;
    tools.refused(CONFIGS, "--broker 2 --alter --add-config num.partitions=2", "dynamically")
}

fn subscribe(tools: &mut Tools<'_>) -> Result<()> {
    let alter = "--alter --name all --metrics * --interval 200 --match client_id=pushes-.*";
    tools.run(CLIENT_METRICS, alter, &[])?;
    tools.run(CONFIGS, "--client-metrics spare --alter --add-config interval.ms=9000", &[])?;
    tools.run(CLIENT_METRICS, "--describe", &["spare", "interval.ms=9000", "interval.ms=200"])?;
    tools.run(CLIENT_METRICS, "--delete --name spare", &[])?;
    let listed = tools.run(CLIENT_METRICS, "--list", &[])?;
    ensure!(listed.trim() == "all", "the subscriptions are {listed}");
    tools.refused(CLIENT_METRICS, "--alter --name all --match rack=a", "Illegal client matching")
}

fn groups(tools: &mut Tools<'_>) -> Result<()> {
    let alter = "--group billing --alter --add-config";
    tools.run(CONFIGS, &format!("{alter} consumer.session.timeout.ms=9000"), &[])?;
    tools.refused(CONFIGS, &format!("{alter} consumer.session.timeout.ms=1"), "6000 to 60000")?;
    tools.run(CONFIGS, &format!("{alter} share.delivery.count.limit=3"), &[])?;
    tools.refused(CONFIGS, &format!("{alter} share.delivery.count.limit=11"), "2 to 10")?;
    tools.run(CONFIGS, "--entity-type groups --describe", &["consumer.session.timeout.ms=9000"])?;

    let produce = "--topic orders --num-records 30 --throughput 10 --record-size 9";
    tools.run(
        "ProducerPerformance",
        &format!("{produce} --command-property client.id=pushes-java"),
        &[],
    )?;
    let consume = "--topic orders --group billing --from-beginning --max-messages 30 \
                   --command-property group.protocol=consumer";
    tools.run("consumer.ConsoleConsumer", consume, &[])?;
    tools.run("GroupsCommand", "--list", &["billing", "Consumer"])?;
    let delete = "--delete --group billing --group missing";
    tools.run("consumer.group.ConsumerGroupCommand", delete, &["does not exist", "successful"])?;
    Ok(())
}

fn features(tools: &mut Tools<'_>) -> Result<()> {
    let names = ["ottla.metadata.version", "group.version", "share.version", "streams.version"];
    let described = tools.run(FEATURES, "describe", &names)?;
    ensure!(!described.contains("UNKNOWN"), "{described}");
    tools.refused(FEATURES, "upgrade --release-version 4.4", "`ottla cluster upgrade`")?;

    let downgrade = format!("--feature ottla.metadata.version={}", LATEST.metadata_version);
    for command in ["downgrade", "downgrade --unsafe"] {
        let key = "ottla.metadata.version.auto.upgrade";
        tools.refused(FEATURES, &format!("{command} {downgrade}"), key)?;
    }

    // Kafka's own features can be lowered.
    tools.run(FEATURES, "downgrade --feature streams.version=0", &[])?;
    tools.run(FEATURES, "upgrade --feature streams.version=1", &["was upgraded to 1"])?;
    Ok(())
}

/// A client pushes to any one broker, which keeps its last push for a minute.
fn check_pushed_metrics(cluster: &Cluster) -> Result<()> {
    let page = |node: &testkit::Node| http_get(node.address(Listener::Admin), "/metrics/clients");
    let pages = cluster.nodes().map(page).collect::<Result<String>>()?;
    for sample in [
        r#"kafka_client_producer_record_send_total{client_id="pushes-java""#,
        r#"kafka_client_producer_connection_creation_total{client_id="pushes-librdkafka""#,
    ] {
        ensure!(pages.contains(sample), "no {sample} in {pages}");
    }
    let is_matching = |line: &str| line.contains(r#"client_id="pushes-"#);
    ensure!(pages.lines().filter(|line| line.contains('{')).all(is_matching), "{pages}");
    Ok(())
}

impl Tools<'_> {
    /// Runs a tool that must succeed and print all of `expected`.
    fn run(&mut self, tool: &str, line: &str, expected: &[&str]) -> Result<String> {
        let line = format!("--bootstrap-server {} {line}", self.bootstrap);
        let class = format!("org.apache.kafka.tools.{tool}");
        let output = self.kafka.tool(self.log, &class, &Vec::from_iter(line.split(' ')))?;
        ensure!(expected.iter().all(|text| output.contains(text)), "no {expected:?} in {output}");
        Ok(output)
    }

    /// Runs a tool that must fail with `reason`.
    fn refused(&mut self, tool: &str, line: &str, reason: &str) -> Result<()> {
        let before = self.log.text()?.len();
        ensure!(self.run(tool, line, &[]).is_err(), "{tool} {line} succeeded");
        let output = self.log.text()?.split_off(before);
        ensure!(output.contains(reason), "no {reason:?} in {output}");
        Ok(())
    }
}
