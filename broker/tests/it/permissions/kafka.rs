//! Runs the rows against Apache Kafka, which must give the same refusals as Ottla.

use std::{env, net::TcpStream, path::Path, time::Duration};

use protocol::{ApiKey, api::metadata::MetadataRequest};
use testkit::{Cluster, Layout, Listener, Program, wait};

use super::runner::{self, Server};
use crate::{
    client::Client,
    cluster::{CLUSTER_ID, wait_for},
    security_fixture::{ADMIN, NODE},
};

/// A JVM starts slowly on a loaded machine.
const START_TIME_MAX: Duration = Duration::from_secs(240);

const JVM_OPTIONS: [&str; 5] = [
    "-Xmx512m",
    "-XX:TieredStopAtLevel=1",
    "-XX:+UseSerialGC",
    "-XX:-UsePerfData",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
];

/// Returns the node with the ports of its broker and its controller, once the first is open.
fn start_kafka(directory: &Path) -> anyhow::Result<(Cluster, [u16; 2])> {
    let class_path = env::var("KAFKA_CLASS_PATH").expect("KAFKA_CLASS_PATH names Kafka's jars");
    let program = Program::Kafka { class_path, jvm_options: JVM_OPTIONS.map(Into::into).into() };
    let layout = Layout { cluster_id: CLUSTER_ID.into(), ..Layout::new(program, directory, 1) };
    let mut cluster = Cluster::new(layout)?;
    let node = cluster.node_mut(1);
    let [broker, controller] = [Listener::Client, Listener::Controller].map(|it| node.address(it));
    let own = format!(
        "listeners=BROKER://{broker},CONTROLLER://{controller}
        listener.security.protocol.map=BROKER:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT
        inter.broker.listener.name=BROKER
        sasl.enabled.mechanisms=PLAIN
        sasl.mechanism.inter.broker.protocol=PLAIN
        sasl.mechanism.controller.protocol=PLAIN
        super.users=User:{NODE};User:{ADMIN}
        log.cleaner.dedupe.buffer.size=8388608"
    );
    node.properties.extend(own.lines());
    node.properties.extend(runner::settings());
    node.format(CLUSTER_ID, &[])?;
    node.spawn()?;
    let is_open = || node.ensure_running().map(|()| TcpStream::connect(broker).is_ok());
    wait::until("Kafka listens", START_TIME_MAX, is_open).map_err(|it| it.context(node.log()))?;
    Ok((cluster, [broker.port(), controller.port()]))
}

#[tokio::test]
#[ignore = "needs Java and Kafka's jars: cargo xtask test permissions"]
async fn apache_kafka_needs_the_same_rights() {
    let directory = tempfile::tempdir().unwrap();
    let (_kafka, ports) = start_kafka(directory.path()).unwrap();
    let mut admin = Client::connect_as(ports[0], ADMIN).await;
    wait_for("Kafka's broker is unfenced", async || {
        admin.call(12, &MetadataRequest::default()).await.brokers.pop()
    })
    .await;

    let report = runner::run(Server::Kafka, ports).await;
    let (failed, checks) = (report.mismatches.len(), report.checks);
    assert!(failed == 0, "{failed} of {checks} checks:\n{}", report.mismatches.join("\n"));
    let kafkas = ApiKey::ALL.iter().filter(|key| !key.is_extension());
    let skipped: Vec<_> =
        kafkas.filter(|key| !report.called.contains(key)).map(|key| key.name()).collect();
    // Kafka serves these only with a plugin.
    assert_eq!(skipped, ["GetTelemetrySubscriptions", "PushTelemetry"]);
}
