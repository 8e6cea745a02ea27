//! `ottla topic explain` and `topic elect`, against brokers that are killed in a chosen order.

use std::{
    collections::BTreeMap,
    fs,
    process::{Command, Output},
    time::Duration,
};

use anyhow::ensure;
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{Process, wait};

use crate::{
    node::{Node, binary},
    session::Session,
};

/// How long a test waits for the cluster to reach a state.
const WAIT_MAX: Duration = Duration::from_secs(90);

/// Node 1 is the controller, and a broker that stays up. Brokers 2 to 4 come and go.
pub(crate) struct Cluster {
    pub(crate) first: Node,
    brokers: BTreeMap<i32, testkit::Node>,
    pub(crate) directory: TempDir,
    cluster_id: String,
}

impl Cluster {
    pub(crate) fn start() -> Self {
        let first = Node::start_with(&["group.initial.rebalance.delay.ms=0"]);
        // The space and the quote must survive the printed commands.
        let directory = tempfile::Builder::new().prefix("it's a ").tempdir().unwrap();
        let mut cluster =
            Self { first, directory, cluster_id: String::new(), brokers: BTreeMap::new() };
        cluster.cluster_id = cluster.json("cluster")["cluster_id"].as_str().unwrap().to_owned();
        (2..=4).for_each(|id| cluster.start_broker(id));
        cluster.wait("cluster", |view| view["brokers"].as_array().unwrap().len() == 4);
        cluster
    }

    pub(crate) fn start_broker(&mut self, id: i32) {
        let settings = format!(
            "node.id={id} process.roles=broker listeners=PLAINTEXT://127.0.0.1:0 \
             ottla.trash.volume.percent.max=100 \
             controller.listener.names=CONTROLLER controller.quorum.voters=1@{}",
            self.first.controller_address()
        );
        let data = self.directory.path().join(format!("data-{id}"));
        let mut node = testkit::Node::single(binary(), &data, settings.split(' ')).unwrap();
        node.format(&self.cluster_id, &[]).unwrap();
        node.spawn().unwrap();
        self.brokers.insert(id, node);
    }

    /// Kills a broker, and waits until the controller has fenced it.
    pub(crate) fn kill(&mut self, id: i32) {
        self.brokers.remove(&id).unwrap().kill().unwrap();
        self.wait(&format!("cluster metadata /brokers/{id}/fenced"), |fenced| fenced == true);
    }

    /// Runs a command line in a shell, as an operator would paste it.
    pub(crate) fn shell(&self, line: &str, input: &str) -> Output {
        let bin = binary().parent().unwrap();
        let mut command = Command::new("/bin/sh");
        command.args(["-c", line]).env_clear().env("PATH", bin).current_dir(self.directory.path());
        Process::output(&mut command, input.as_bytes(), WAIT_MAX).unwrap()
    }

    pub(crate) fn run(&self, line: &str, input: &str) -> String {
        let line = format!("ottla {line} --timeout 60 -b {}", self.first.address());
        let output = self.shell(&line, input);
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    pub(crate) fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.run(&format!("{line} -o json"), "")).unwrap()
    }

    pub(crate) fn wait(&self, line: &str, condition: impl Fn(&Value) -> bool) -> Value {
        let attempt = || {
            let value = self.json(line);
            ensure!(condition(&value), "{value:#}");
            Ok(value)
        };
        wait::retry(format_args!("`{line}` is as expected"), WAIT_MAX, attempt).unwrap()
    }

    pub(crate) fn produce(&self, count: usize, flags: &str) {
        self.run(&format!("produce orders {flags}"), &"record\n".repeat(count));
    }
}

fn causes(problem: &Value) -> Vec<String> {
    let causes = problem["causes"].as_array().unwrap().iter();
    causes.map(|it| format!("{} {}", it["broker"], it["cause"].as_str().unwrap())).collect()
}

#[test]
fn printed_unclean_election_loses_the_printed_number_of_records() {
    const EXPLAIN: &str = "topic explain orders";
    let is_healthy = |report: &Value| report["healthy_partitions"] == 1;
    let mut cluster = Cluster::start();
    cluster.run("topic create __consumer_offsets --replica-assignment 1", "");
    cluster
        .run("topic create orders --replica-assignment 2:3:4 --config min.insync.replicas=2", "");
    cluster.produce(100, "");
    cluster.wait(EXPLAIN, is_healthy);

    cluster.kill(4);
    cluster.produce(30, "");
    cluster.run("consume orders --group billing --from-beginning --max-messages 130", "");
    let problem = &cluster.json(EXPLAIN)["problems"][0];
    assert_eq!(problem["condition"], "under-replicated");
    assert_eq!(causes(problem), ["4 down"]);
    assert_eq!(problem["partitions"][0]["lags"], json!([{"broker": 4, "records": 30}]));

    // Below the minimum ISR, these records are appended but not committed.
    cluster.kill(3);
    cluster.produce(20, "--acks 1");
    assert_eq!(cluster.json(EXPLAIN)["problems"][0]["condition"], "under-min-isr");
    cluster.kill(2);
    cluster.start_broker(4);
    let election =
        |report: &Value| report["problems"][0]["partitions"][0]["unclean_election"].clone();
    let report = cluster.wait(EXPLAIN, |report| {
        election(report)["winner"] == 4 && !election(report)["replicas"][2]["loss"].is_null()
    });
    assert_eq!(causes(&report["problems"][0]), ["2 down", "3 down", "4 not-eligible"]);
    assert!(cluster.json("topic describe orders")[0]["partitions"][0]["end_offset"].is_null());
    let listed = &cluster.json("group list")[0];
    assert_eq!([&listed["members"], &listed["lag"]], [&json!(0), &Value::Null]);
    assert_eq!(report["problems"][0]["partitions"][0]["elr"], json!([2, 3]));
    let bound = json!({"records": 30, "exact": false, "committed_records": 30});
    assert_eq!(election(&report)["replicas"][2]["loss"], bound);
    assert_eq!(election(&report)["groups_ahead"], json!(["billing"]));

    // A torn write at the end of a log is not a record.
    let segment = cluster.directory.path().join("data-2/orders-0/00000000000000000000.log");
    let bytes = fs::read(&segment).unwrap();
    fs::write(&segment, [&bytes[..], &bytes[..70]].concat()).unwrap();
    let dirs = r#"--replica-dir "$PWD/data-2" --replica-dir data-3"#;
    let text = cluster.run(&format!("{EXPLAIN} {dirs}"), "");
    assert!(text.contains("  50 records (at least 30 committed)\n"), "{text}");
    let dry_run = cluster.json(&format!("topic elect orders --unclean {dirs}"));
    assert_eq!(dry_run["partitions"][0]["outcome"], "planned");
    assert_eq!(cluster.json("cluster metadata /topics/orders/partitions/0/leader"), Value::Null);

    let printed = text.lines().find(|line| line.contains("--execute")).unwrap();
    let output = cluster.shell(&format!("{printed} --timeout 60"), "");
    let result = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{output:?}");
    assert!(
        result.contains("elected broker 4\n") && result.contains("lost 50 records"),
        "{result}"
    );
    (2..=3).for_each(|id| cluster.start_broker(id));
    cluster.wait(EXPLAIN, is_healthy);
    assert_eq!(cluster.json("topic elect orders")["partitions"][0]["leader"], 2);
    let left = cluster.run("consume orders --from-beginning --exit", "").lines().count();
    assert_eq!(150 - left, 50);
}

#[test]
fn partitions_are_paged_and_bad_arguments_are_refused() {
    let full = "ottla.log.dir.free.bytes.min=1000000000000000000";
    let node = Node::start_with(&["max.request.partition.size.limit=2", full]);
    let mut session = Session::with(&node);
    let mut expect = |line: &str, expected: &[&str]| {
        let before = session.transcript().len();
        let printed = session.run(line).transcript().split_off(before);
        assert!(expected.iter().all(|text| printed.contains(text)), "{printed}");
    };
    expect("topic create t --partitions 5", &[]);
    expect("topic explain t --check", &["LEADER'S DISK FULL: partitions 0-4", "[exit code 1]"]);
    expect("topic explain t -p 1 -p 3-4", &["3 partitions", "partitions 1,3-4"]);
    expect("topic explain t -p 5", &["has no partition 5", "[exit code 3]"]);
    expect("topic explain t -p 2-1", &["[exit code 2]"]);
    expect("topic explain tt", &["topic tt does not exist", "[exit code 3]"]);
    expect("topic explain t --replica-dir /nonexistent", &["no meta.properties", "[exit code 2]"]);
    expect("topic elect t", &["partitions 0-4: the preferred replica already leads"]);
    expect("topic elect t --unclean --execute", &["partitions 0-4: not offline"]);
}

#[test]
fn printed_election_ends_the_wait_of_an_internal_topic() {
    let mut cluster = Cluster::start();
    let topic = "__consumer_offsets";
    cluster.run(&format!("topic create {topic} --replica-assignment 2:3"), "");
    let explain = format!("topic explain {topic}");
    cluster.wait(&explain, |report| report["healthy_partitions"] == 1);

    // Broker 2 was the last in the ISR, and returns from a crash. Only broker 3 may have more.
    cluster.kill(3);
    cluster.kill(2);
    cluster.start_broker(2);
    let report = cluster.wait(&explain, |report| {
        report["problems"][0]["partitions"][0]["unclean_election"]["winner"] == 2
    });
    assert_eq!(cluster.json("cluster status")["offline_partitions"], 1);

    let remedies = report["problems"][0]["remedies"].as_array().unwrap();
    assert!(remedies.iter().any(|remedy| remedy.to_string().contains("no time limit")), "{report}");
    let output = cluster.shell(remedies.last().unwrap()["command"].as_str().unwrap(), "");
    assert!(output.status.success(), "{output:?}");
    cluster.wait("cluster status", |status| status["offline_partitions"] == 0);
}
