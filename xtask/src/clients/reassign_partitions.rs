//! Moves partitions with Kafka's `kafka-reassign-partitions.sh`: one with a backlog, and beside it one
//! that `ottla verify` is writing to.

use super::{nodes_directory, ottla, with_cluster};
use crate::cluster::single_node;
use crate::kafka::Kafka;
use crate::step::{Outcome, StepContext};
use crate::step_log::StepLog;
use crate::verify::Verify;
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::time::Duration;
use testkit::{Cli, wait};

const REASSIGN: &str = "org.apache.kafka.tools.reassign.ReassignPartitionsCommand";
const TOPICS: &str = "org.apache.kafka.tools.TopicCommand";

/// The limit of each wait.
const WAIT_MAX: Duration = Duration::from_secs(120);

/// The records of `orders`, 8 MB in all. A replica needs several fetches for them.
const BACKLOG_RECORDS: usize = 8000;

pub(crate) fn reassign_partitions(context: &mut StepContext<'_>) -> Result<Outcome> {
    let kafka = match Kafka::prepare(context) {
        Ok(kafka) => kafka,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let (binary, directory) = (ottla(context)?, nodes_directory(context).join("reassign"));
    let file = directory.with_extension("json");
    let mut records = 0;
    with_cluster(context, "reassign", &[], |context, cluster| {
        let (cli, files) = (cluster.cli(), cluster.layout().dir.join("verify"));
        cli.run("topic create orders --replica-assignment 1:2 --config min.insync.replicas=2")?;
        let load =
            Verify::load(&cli, "--workload assign --replication-factor 2", &files, &context.log)?;
        let tools = Tools::new(&kafka, cli, &file, &load)?;
        tools
            .ottla(&format!("topic reassign {} --partition 0 --replicas 1,2 --wait", tools.live))?;
        between_brokers(&tools, &mut context.log, &cluster.node(1).data_dir().join("orders-0"))?;
        records += tools.finish(load)?;
        Ok(())
    })?;
    let dirs = ["first", "second"].map(|name| directory.join(name));
    let setting = format!("log.dirs={},{}", dirs[0].display(), dirs[1].display());
    let mut node = single_node(&binary, &directory, &[&setting])?;
    node.start()?;
    let cli = Cli::new(&binary, node.bootstrap());
    cli.run("topic create orders")?;
    let load = Verify::load(&cli, "--workload assign", &directory.join("verify"), &context.log)?;
    let tools = Tools::new(&kafka, cli, &file, &load)?;
    for topic in ["orders", &tools.live] {
        between_directories(&tools, &mut context.log, topic, &dirs)?;
    }
    records += tools.finish(load)?;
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
    tools.write_target(&proposed["partitions"][0])?;

    // At this rate, the move does not end.
    tools.reassign(log, "--execute --throttle 1000")?;
    expect(&tools.kafka(log, REASSIGN, &["--list"])?, "adding: 3. removing: 1.")?;
    expect(&tools.kafka(log, TOPICS, &["--describe", "--topic", "orders"])?, "Adding Replicas: 3")?;
    let degraded = tools.kafka(log, TOPICS, &["--describe", "--under-replicated-partitions"])?;
    ensure!(!degraded.contains("orders"), "a moving partition is under-replicated: {degraded}");
    tools.ottla("cluster status --check")?;
    tools.ottla("topic explain orders --check")?;
    expect(&tools.reassign(log, "--verify")?, "is still in progress")?;
    let cancelled = tools.reassign(log, "--cancel")?;
    expect(&cancelled, "Successfully cancelled partition reassignment")?;
    expect(&cancelled, "orders-0")?;
    tools.expect_replicas(&json!([1, 2]))?;

    tools.reassign(log, "--execute --throttle 1000")?;
    tools.reassign(log, "--execute --additional --throttle 50000000")?;
    tools.wait_for_reassignments()?;
    let verified = tools.reassign(log, "--verify")?;
    expect(&verified, "orders-0 is completed")?;
    expect(&verified, "Clearing topic-level throttles")?;
    tools.expect_replicas(&target)?;
    wait::until("broker 1 has deleted its log", WAIT_MAX, || Ok(!log_on_1.exists()))?;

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

fn between_directories(
    tools: &Tools,
    log: &mut StepLog,
    topic: &str,
    dirs: &[PathBuf; 2],
) -> Result<()> {
    let has_log = |dir: &&PathBuf| dir.join(format!("{topic}-0")).exists();
    let from = dirs.iter().find(has_log).context("no directory has the log")?;
    let to = dirs.iter().find(|dir| *dir != from).context("the directories are equal")?;
    tools.write_targets(
        &[topic],
        &json!({"replicas": [1], "log_dirs": [to.display().to_string()]}),
    )?;
    tools.reassign(log, "--execute --replica-alter-log-dirs-throttle 50000000")?;
    wait::until("the log has moved", WAIT_MAX, || Ok(has_log(&to) && !has_log(&from)))?;
    expect(&tools.reassign(log, "--verify")?, "completed successfully")
}

/// Kafka's tools and `ottla`, directed at one cluster.
struct Tools {
    kafka: Kafka,
    cli: Cli,
    /// The topic of `ottla verify`.
    live: String,
    /// The JSON input of the next call.
    file: PathBuf,
}

impl Tools {
    /// Also writes the backlog.
    fn new(kafka: &Kafka, cli: Cli, file: &Path, load: &Verify) -> Result<Self> {
        cli.run_with_input("produce orders --acks all", &backlog())?;
        let live = load.topics().pop().context("the workload has no topic")?;
        Ok(Self { kafka: kafka.clone(), cli, live, file: file.to_owned() })
    }

    /// Checks the records of both topics. Returns the number of the workload's.
    fn finish(&self, load: Verify) -> Result<u64> {
        let consumed = self.ottla("consume orders --from-beginning --exit")?;
        ensure!(consumed == backlog(), "orders differs from the records that were sent");
        load.finish_without_failures()
    }

    fn kafka(&self, log: &mut StepLog, class: &str, arguments: &[&str]) -> Result<String> {
        self.kafka.tool(
            log,
            class,
            &[&["--bootstrap-server", &self.cli.bootstrap], arguments].concat(),
        )
    }

    fn reassign(&self, log: &mut StepLog, flags: &str) -> Result<String> {
        let file = self.file.display().to_string();
        let arguments = flags.split(' ').chain(["--reassignment-json-file", &file]);
        self.kafka(log, REASSIGN, &arguments.collect::<Vec<_>>())
    }

    fn write_file(&self, content: &Value) -> Result<()> {
        std::fs::write(&self.file, content.to_string()).context("writing the JSON file")
    }

    /// Writes a reassignment of both topics' partition 0 with these fields.
    fn write_target(&self, fields: &Value) -> Result<()> {
        self.write_targets(&["orders", &self.live], fields)
    }

    fn write_targets(&self, topics: &[&str], fields: &Value) -> Result<()> {
        let entry = |topic: &&str| {
            let mut entry = fields.clone();
            (entry["topic"], entry["partition"]) = (json!(topic), json!(0));
            entry
        };
        self.write_file(
            &json!({"version": 1, "partitions": Value::from_iter(topics.iter().map(entry))}),
        )
    }

    fn ottla(&self, line: &str) -> Result<String> {
        self.cli.run(&format!("{line} --timeout 120"))
    }

    fn wait_for_reassignments(&self) -> Result<()> {
        self.ottla("cluster reassignments --wait").map(drop)
    }

    fn expect_replicas(&self, expected: &Value) -> Result<()> {
        wait::retry(format_args!("the replicas are {expected}"), WAIT_MAX, || {
            let described = self.cli.json("topic describe orders")?;
            ensure!(described[0]["partitions"][0]["replicas"] == *expected, "{described}");
            Ok(())
        })
    }
}

fn backlog() -> String {
    (0..BACKLOG_RECORDS).map(|number| format!("{number:0999}\n")).collect()
}

fn expect(output: &str, wanted: &str) -> Result<()> {
    ensure!(output.contains(wanted), "expected {wanted:?} in: {output}");
    Ok(())
}
