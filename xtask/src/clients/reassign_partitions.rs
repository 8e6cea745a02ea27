//! Moves partitions with Kafka's `kafka-reassign-partitions.sh`, under an acks=all producer.

use super::{nodes_directory, ottla, with_cluster};
use crate::kafka::Kafka;
use crate::node::Node;
use crate::step::{Outcome, StepContext};
use crate::step_log::{StepLog, finish};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const REASSIGN: &str = "org.apache.kafka.tools.reassign.ReassignPartitionsCommand";
const TOPICS: &str = "org.apache.kafka.tools.TopicCommand";

/// The limit of each wait.
const WAIT_MAX: Duration = Duration::from_secs(120);

/// The producer ends by itself after this many records, about ten minutes.
const RECORDS_MAX: usize = 60_000;
const RECORD_INTERVAL: Duration = Duration::from_millis(10);

/// The records that are written first, 8 MB in all. A replica needs several fetches for them.
const BACKLOG_RECORDS: usize = 8000;

pub(crate) fn reassign_partitions(context: &mut StepContext<'_>) -> Result<Outcome> {
    let kafka = match Kafka::prepare(context) {
        Ok(kafka) => kafka,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let (binary, directory) = (ottla(context)?, nodes_directory(context).join("reassign"));
    let tools = |bootstrap| Tools {
        kafka: kafka.clone(),
        binary: binary.clone(),
        bootstrap,
        file: directory.with_extension("json"),
    };
    std::fs::create_dir_all(&directory).context("creating the step's directory")?;
    let mut records = 0;
    with_cluster(context, "reassign", &["ottla.balancer.enable=false"], |context, cluster| {
        let tools = tools(cluster.bootstraps());
        tools
            .ottla("topic create orders --replica-assignment 1:2 --config min.insync.replicas=2")?;
        let log_on_1 = cluster.node_data().join("orders-0");
        records += tools.under_load(|| between_brokers(&tools, &mut context.log, &log_on_1))?;
        Ok(())
    })?;
    let dirs = ["first", "second"].map(|name| directory.join(name));
    let setting = format!("log.dirs={},{}", dirs[0].display(), dirs[1].display());
    let node = Node::start(&binary, directory.clone(), &[&*setting.leak()])?;
    let tools = tools(node.bootstrap());
    tools.ottla("topic create orders")?;
    records += tools.under_load(|| between_directories(&tools, &mut context.log, &dirs))?;
    node.stop()?;
    Ok(Outcome::Passed(format!("{records} records")))
}

fn between_brokers(tools: &Tools, log: &mut StepLog, log_on_1: &Path) -> Result<()> {
    tools.write_file(&json!({"version": 1, "topics": [{"topic": "orders"}]}))?;
    let file = tools.file.display().to_string();
    let generate = ["--generate", "--broker-list", "2,3", "--topics-to-move-json-file", &file];
    let generated = tools.kafka(log, REASSIGN, &generate)?;
    let proposed = generated.lines().rfind(|line| line.starts_with('{')).context("no proposal")?;
    let proposed: Value = serde_json::from_str(proposed)?;
    let target = proposed["partitions"][0]["replicas"].clone();
    tools.write_file(&proposed)?;

    // At this rate, the move does not end.
    tools.reassign(log, "--execute --throttle 1000")?;
    expect(&tools.kafka(log, REASSIGN, &["--list"])?, "adding: 3. removing: 1.")?;
    expect(&tools.kafka(log, TOPICS, &["--describe", "--topic", "orders"])?, "Adding Replicas: 3")?;
    let degraded = tools.kafka(log, TOPICS, &["--describe", "--under-replicated-partitions"])?;
    ensure!(!degraded.contains("orders"), "a moving partition is under-replicated: {degraded}");
    tools.ottla("cluster status --check")?;
    tools.ottla("topic explain orders --check")?;
    expect(&tools.reassign(log, "--verify")?, "is still in progress")?;
    expect(&tools.reassign(log, "--cancel")?, "cancelled partition reassignment for: orders-0")?;
    tools.expect_replicas(&json!([1, 2]))?;

    tools.reassign(log, "--execute --throttle 1000")?;
    tools.reassign(log, "--execute --additional --throttle 50000000")?;
    tools.wait_for_reassignments()?;
    let verified = tools.reassign(log, "--verify")?;
    expect(&verified, "orders-0 is completed")?;
    expect(&verified, "Clearing topic-level throttles")?;
    tools.expect_replicas(&target)?;
    wait_until("broker 1 has deleted its log", || !log_on_1.exists())?;

    for replicas in [json!([3, 2, 1]), json!([1])] {
        tools.write_target(&json!({"replicas": replicas}))?;
        let refused = tools.reassign(log, "--execute --disallow-replication-factor-change");
        ensure!(refused.is_err(), "the replication factor changed although that was disallowed");
        tools.reassign(log, "--execute")?;
        tools.wait_for_reassignments()?;
        tools.expect_replicas(&replicas)?;
    }
    tools.write_target(&json!({"replicas": [1, 9]}))?;
    ensure!(tools.reassign(log, "--execute").is_err(), "an unknown broker was accepted");
    tools.expect_replicas(&json!([1]))
}

fn between_directories(tools: &Tools, log: &mut StepLog, dirs: &[PathBuf; 2]) -> Result<()> {
    let has_log = |dir: &&PathBuf| dir.join("orders-0").exists();
    let from = dirs.iter().find(has_log).context("no directory has the log")?;
    let to = dirs.iter().find(|dir| *dir != from).context("the directories are equal")?;
    tools.write_target(&json!({"replicas": [1], "log_dirs": [to.display().to_string()]}))?;
    tools.reassign(log, "--execute --replica-alter-log-dirs-throttle 50000000")?;
    wait_until("the log has moved", || has_log(&to) && !has_log(&from))?;
    expect(&tools.reassign(log, "--verify")?, "completed successfully")
}

/// Kafka's tools and `ottla`, directed at one cluster.
struct Tools {
    kafka: Kafka,
    binary: PathBuf,
    bootstrap: String,
    /// The JSON input of the next call.
    file: PathBuf,
}

impl Tools {
    fn kafka(&self, log: &mut StepLog, class: &str, arguments: &[&str]) -> Result<String> {
        self.kafka.tool(log, class, &[&["--bootstrap-server", &self.bootstrap], arguments].concat())
    }

    fn reassign(&self, log: &mut StepLog, flags: &str) -> Result<String> {
        let file = self.file.display().to_string();
        let arguments = flags.split(' ').chain(["--reassignment-json-file", &file]);
        self.kafka(log, REASSIGN, &arguments.collect::<Vec<_>>())
    }

    fn write_file(&self, content: &Value) -> Result<()> {
        std::fs::write(&self.file, content.to_string()).context("writing the JSON file")
    }

    /// Writes a reassignment of `orders-0` with these fields.
    fn write_target(&self, fields: &Value) -> Result<()> {
        let mut entry = fields.clone();
        (entry["topic"], entry["partition"]) = (json!("orders"), json!(0));
        self.write_file(&json!({"version": 1, "partitions": [entry]}))
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(&self.binary);
        command.args(line.split(' ')).args(["--bootstrap", &self.bootstrap, "--timeout", "120"]);
        command
    }

    fn ottla(&self, line: &str) -> Result<String> {
        let output = self.command(line).stdin(Stdio::null()).output().context("running ottla")?;
        ensure!(output.status.success(), "ottla {line}: {output:?}");
        Ok(String::from_utf8(output.stdout)?)
    }

    fn wait_for_reassignments(&self) -> Result<()> {
        self.ottla("cluster reassignments --wait").map(drop)
    }

    fn expect_replicas(&self, expected: &Value) -> Result<()> {
        let has_them = || {
            let described = self.ottla("topic describe orders -o json").unwrap_or_default();
            let described: Value = serde_json::from_str(&described).unwrap_or_default();
            described[0]["partitions"][0]["replicas"] == *expected
        };
        wait_until(&format!("the replicas are {expected}"), has_them)
    }

    /// Runs `work` while a producer writes to `orders`. Every record must then be there once and in
    /// order. Returns their number.
    fn under_load(&self, work: impl FnOnce() -> Result<()>) -> Result<usize> {
        let record = |number: usize| format!("{number:0999}");
        let produce = |numbers: &mut dyn Iterator<Item = usize>| {
            let mut command = self.command("produce orders --acks all");
            let mut child = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
            let (mut input, mut count) = (child.stdin.take().context("no pipe")?, 0);
            for number in numbers {
                input.write_all(format!("{}\n", record(number)).as_bytes())?;
                count += 1;
            }
            drop(input);
            finish(&mut child, "the producer", WAIT_MAX).map(|()| count)
        };
        let backlog: usize = produce(&mut (0..BACKLOG_RECORDS))?;
        let is_done = AtomicBool::new(false);
        let live = std::thread::scope(|scope| {
            let producer = scope.spawn(|| {
                let numbers =
                    (backlog..RECORDS_MAX).take_while(|_| !is_done.load(Ordering::Relaxed));
                produce(&mut numbers.inspect(|_| std::thread::sleep(RECORD_INTERVAL)))
            });
            let worked = work();
            is_done.store(true, Ordering::Relaxed);
            let produced = producer.join().expect("the producer's thread does not panic");
            worked.and(produced)
        })?;
        let count = backlog + live;
        let consumed =
            self.ottla(&format!("consume orders --from-beginning --max-messages {count}"))?;
        ensure!(
            consumed.lines().eq((0..count).map(record)),
            "the topic differs from what was sent"
        );
        Ok(count)
    }
}

fn expect(output: &str, wanted: &str) -> Result<()> {
    ensure!(output.contains(wanted), "expected {wanted:?} in: {output}");
    Ok(())
}

fn wait_until(what: &str, holds: impl Fn() -> bool) -> Result<()> {
    let deadline = Instant::now() + WAIT_MAX;
    while !holds() {
        ensure!(Instant::now() < deadline, "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}
