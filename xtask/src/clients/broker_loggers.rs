//! Changes the log levels of a cluster's nodes with Kafka's `kafka-configs.sh`.

use super::with_cluster;
use crate::kafka::Kafka;
use crate::step::{Outcome, StepContext};
use anyhow::{Result, ensure};
use testkit::Listener;

const TOOL: &str = "org.apache.kafka.tools.ConfigCommand";

pub(crate) fn broker_loggers(context: &mut StepContext<'_>) -> Result<Outcome> {
    let kafka = match Kafka::prepare(context) {
        Ok(kafka) => kafka,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    with_cluster(context, "broker-loggers", &[], |context, cluster| {
        let broker = format!("--bootstrap-server {}", cluster.node(1).bootstrap());
        let controller =
            format!("--bootstrap-controller {}", cluster.node(1).address(Listener::Controller));
        let mut run = |bootstrap: &str, node: u16, action: &str| {
            let line =
                format!("{bootstrap} --entity-type broker-loggers --entity-name {node} {action}");
            kafka.tool(&mut context.log, TOOL, &line.split(' ').collect::<Vec<_>>())
        };
        let shows = |described: String, levels: &[&str]| {
            let has = |level: &&str| described.split_whitespace().any(|word| word == *level);
            ensure!(levels.iter().all(has), "expected {levels:?} in {described}");
            Ok(())
        };
        run(&broker, 2, "--alter --add-config broker.network=DEBUG,client=FATAL")?;
        run(&controller, 3, "--alter --add-config root=WARN")?;
        shows(run(&broker, 1, "--describe")?, &["root=INFO", "broker.network=INFO"])?;
        shows(run(&broker, 2, "--describe")?, &["broker.network=DEBUG", "client=FATAL"])?;
        shows(run(&controller, 3, "--describe")?, &["root=WARN", "broker=WARN", "openraft=ERROR"])?;

        run(&broker, 2, "--alter --delete-config client")?;
        for refused in ["--add-config kafka.Nothing=INFO", "--add-config client=LOUD"] {
            ensure!(run(&broker, 2, &format!("--alter {refused}")).is_err(), "{refused} succeeded");
        }
        shows(run(&broker, 2, "--describe")?, &["broker.network=DEBUG", "client=INFO"])?;

        for node in cluster.nodes() {
            let log = node.log();
            let lines = Vec::from_iter(log.lines().filter(|line| line.contains(" DEBUG ")));
            ensure!(lines.is_empty() == (node.id != 2), "only node 2 must write lines at DEBUG");
            let is_wanted = |line: &&str| line.contains("broker::network");
            ensure!(lines.iter().all(is_wanted), "another logger wrote a line at DEBUG");
        }
        Ok(())
    })?;
    Ok(Outcome::Passed(String::new()))
}
