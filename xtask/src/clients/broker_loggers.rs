//! Changes the log levels of a cluster's nodes with Kafka's `kafka-configs.sh`.

use super::with_cluster;
use crate::cluster::CONTROLLER_PORT_OFFSET;
use crate::kafka::Kafka;
use crate::step::{Outcome, StepContext};
use anyhow::{Result, ensure};

const TOOL: &str = "org.apache.kafka.tools.ConfigCommand";

pub(crate) fn broker_loggers(context: &mut StepContext<'_>) -> Result<Outcome> {
    let kafka = match Kafka::prepare(context) {
        Ok(kafka) => kafka,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    with_cluster(context, "broker-loggers", &[], |context, cluster| {
        let port = cluster.port_of(1);
        let broker = format!("--bootstrap-server 127.0.0.1:{port}");
        let controller =
            format!("--bootstrap-controller 127.0.0.1:{}", port + CONTROLLER_PORT_OFFSET);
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

        let log = std::fs::read_to_string(cluster.log())?;
        let debug_lines = || log.lines().filter(|line| line.contains(" DEBUG "));
        let is_wanted = |line: &str| line.starts_with("node 2") && line.contains("broker::network");
        ensure!(debug_lines().count() > 0, "node 2 wrote no line at DEBUG");
        ensure!(debug_lines().all(is_wanted), "another node or logger wrote a line at DEBUG");
        Ok(())
    })?;
    Ok(Outcome::Passed(String::new()))
}
