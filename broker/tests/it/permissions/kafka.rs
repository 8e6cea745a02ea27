//! Runs the rows against Apache Kafka, which must give the same refusals as Ottla.

use std::{
    env,
    fs::{self, File},
    path::Path,
    process::{Child, Command, Stdio},
    time::Duration,
};

use protocol::{ApiKey, api::metadata::MetadataRequest};
use tokio::{
    net::TcpStream,
    time::{Instant, sleep},
};

use super::runner::{self, Server};
use crate::{
    client::Client,
    cluster::{CLUSTER_ID, wait_for},
    node::free_port,
    security_fixture::{ADMIN, NODE},
};

/// A JVM starts slowly on a loaded machine.
const START_TIME_MAX: Duration = Duration::from_secs(240);

/// Kills Kafka when the test ends.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn java(class: &str) -> Command {
    let class_path = env::var("KAFKA_CLASS_PATH").expect("KAFKA_CLASS_PATH names Kafka's jars");
    let mut command = Command::new("java");
    command.args(["-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"]);
    command.args(["-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", &class_path, class]);
    command.stdin(Stdio::null());
    command
}

fn properties(directory: &Path, [broker, controller]: [u16; 2]) -> String {
    let own = format!(
        "node.id=1
        process.roles=broker,controller
        listeners=BROKER://127.0.0.1:{broker},CONTROLLER://127.0.0.1:{controller}
        listener.security.protocol.map=BROKER:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT
        inter.broker.listener.name=BROKER
        controller.listener.names=CONTROLLER
        controller.quorum.voters=1@127.0.0.1:{controller}
        sasl.enabled.mechanisms=PLAIN
        sasl.mechanism.inter.broker.protocol=PLAIN
        sasl.mechanism.controller.protocol=PLAIN
        super.users=User:{NODE};User:{ADMIN}
        log.dirs={}
        offsets.topic.replication.factor=1
        transaction.state.log.replication.factor=1
        transaction.state.log.min.isr=1
        log.cleaner.dedupe.buffer.size=8388608",
        directory.join("data").display()
    );
    format!("{own}\n{}\n", runner::settings().join("\n"))
}

#[tokio::test]
#[ignore = "needs Java and Kafka's jars: cargo xtask test permissions"]
async fn apache_kafka_needs_the_same_rights() {
    let (directory, ports) = (tempfile::tempdir().unwrap(), [free_port(), free_port()]);
    let (file, log) = (directory.path().join("server.properties"), directory.path().join("log"));
    fs::write(&file, properties(directory.path(), ports)).unwrap();
    let mut format = java("kafka.tools.StorageTool");
    let formatted = format.args(["format", "-t", CLUSTER_ID, "-c"]).arg(&file).output().unwrap();
    assert!(formatted.status.success(), "{}", String::from_utf8_lossy(&formatted.stderr));

    let output = File::create(&log).unwrap();
    let mut start = java("kafka.Kafka");
    start.arg(&file).stdout(output.try_clone().unwrap()).stderr(output);
    let (mut kafka, deadline) = (Process(start.spawn().unwrap()), Instant::now() + START_TIME_MAX);
    while TcpStream::connect(("127.0.0.1", ports[0])).await.is_err() {
        let is_starting = kafka.0.try_wait().unwrap().is_none() && Instant::now() < deadline;
        assert!(is_starting, "Kafka did not start:\n{}", fs::read_to_string(&log).unwrap());
        sleep(Duration::from_millis(200)).await;
    }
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
