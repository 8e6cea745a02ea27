//! `ottla dev`: a cluster of three processes, and its behaviour when one is killed.

mod balancing;
mod ephemeral;
mod faults;
mod secure;
mod tiered;

use std::{
    fs::{self, File},
    path::Path,
    process::{Output, Stdio},
    time::Duration,
};

use anyhow::{Context as _, ensure};
use ottla_fixture::Cluster;
use serde_json::Value;
use tempfile::NamedTempFile;
use testkit::{Cli, Process, Signal, send_signal, wait};

use crate::node::{binary, ottla};

/// The timeout of every wait.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// A running cluster, which is stopped on drop.
struct Dev {
    cluster: Cluster,
    cli: Cli,
    log: NamedTempFile,
}

impl Dev {
    /// Starts or resumes the cluster in a directory, on free ports.
    fn start(directory: &Path, options: &[&str]) -> Self {
        let own = ["--base-port=0", "--set=ottla.log.dir.free.bytes.min=0", "--dir"];
        Self::with(&[&own, &[directory.to_str().unwrap()][..], options].concat())
    }

    fn with(options: &[&str]) -> Self {
        let (mut command, log) = (ottla(), NamedTempFile::new().unwrap());
        command.arg("dev").args(options).stderr(log.reopen().unwrap());
        let cluster = Cluster::from_command(command);
        let cluster = cluster.with_context(|| fs::read_to_string(&log).unwrap()).unwrap();
        Self { cli: Cli::new(binary(), cluster.bootstrap()), cluster, log }
    }

    /// A field of a node when the cluster became ready.
    fn of_node(&self, id: usize, field: &str) -> &Value {
        &self.cluster.ready()["nodes"][id - 1][field]
    }

    fn signal(&self, id: usize, signal: Signal) {
        send_signal(self.of_node(id, "pid").as_u64().unwrap().try_into().unwrap(), signal).unwrap();
    }

    fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    #[track_caller]
    fn wait_for_log(&self, words: &str) {
        wait_for_words(words, || self.log());
    }

    fn output(&self, line: &str) -> Output {
        self.cli.output(line, "").unwrap()
    }

    /// The output and the errors of a command that must exit with code 1.
    fn fail(&self, line: &str) -> String {
        let Output { status, stdout, stderr } = self.output(line);
        let printed = String::from_utf8([stdout, stderr].concat()).unwrap();
        assert_eq!(status.code(), Some(1), "ottla {line}: {printed}");
        printed
    }

    /// The output of a command that must succeed.
    #[track_caller]
    fn run(&self, line: &str) -> String {
        self.cli.run(line).with_context(|| self.log()).unwrap()
    }

    /// Repeats a command until its output contains `words`.
    #[track_caller]
    fn wait_for_output(&self, line: &str, words: &str) {
        wait_for_words(words, || self.run(line));
    }

    /// Expects a clean exit.
    fn stop(self) {
        self.cluster.close().with_context(|| fs::read_to_string(&self.log).unwrap()).unwrap();
    }
}

/// Returns the first text that contains `words`.
#[track_caller]
fn wait_for_words(words: &str, text: impl Fn() -> String) -> String {
    let attempt = || {
        let text = text();
        ensure!(text.contains(words), text);
        Ok(text)
    };
    wait::retry(format_args!("there is {words:?}"), WAIT_MAX, attempt).unwrap()
}

/// The text that a person sees, of a cluster that Ctrl-C then stops.
fn welcome(directory: &Path, options: &[&str]) -> String {
    let (mut command, file) = (ottla(), directory.join("welcome"));
    command.args(["dev", "--base-port=0", "--dir"]).arg(directory).args(options);
    command.stdout(File::create(&file).unwrap()).stderr(Stdio::null());
    let mut dev = Process::spawn(&mut command).unwrap();
    wait_for_words("nodes are ready on ", || fs::read_to_string(&file).unwrap());
    dev.signal(Signal::INT).unwrap();
    dev.finish(WAIT_MAX).unwrap();
    fs::read_to_string(&file).unwrap()
}

#[test]
fn directory_is_resumed_with_its_nodes_and_has_their_properties() {
    let directory = tempfile::tempdir().unwrap();
    let text = welcome(directory.path(), &["-n", "4", "--set=num.partitions=7"]);
    assert!(
        text.contains("4 nodes are ready") && text.contains("Their process ids are "),
        "{text}"
    );
    let notices = text.matches("not the one to measure").count();
    assert_eq!(notices, usize::from(!crate::node::IS_FULLY_OPTIMISED), "{text}");
    let properties = fs::read_to_string(directory.path().join("node-4.properties")).unwrap();
    assert!(properties.contains("node.id=4\n") && properties.contains("num.partitions=7\n"));

    let dev = Dev::start(directory.path(), &[]);
    assert_eq!(dev.cluster.ready()["control"], Value::Null);
    dev.run("topic create orders --replication-factor 4");
    // A runbook can take a node over with that file alone.
    dev.signal(4, Signal::TERM);
    dev.wait_for_log("node 4 | exited");
    let mut start = ottla();
    start.args(["start", "--strict", "--config", dev.of_node(4, "config").as_str().unwrap()]);
    let _node = Process::spawn(start.stdout(Stdio::null()).stderr(Stdio::null())).unwrap();
    dev.wait_for_output("cluster status", "1 partition: 0 under-replicated");
    dev.stop();
}

#[test]
fn sighup_ends_neither_the_cluster_nor_a_node() {
    let directory = tempfile::tempdir().unwrap();
    let dev = Dev::start(directory.path(), &["--log", "warn,ottla=info"]);
    dev.signal(1, Signal::HUP);
    dev.wait_for_log("SIGHUP ignored");
    send_signal(dev.cluster.pid(), Signal::HUP).unwrap();
    dev.run("topic create orders --replication-factor 3");
    dev.stop();
}

#[test]
fn cluster_survives_a_killed_node() {
    let directory = tempfile::tempdir().unwrap();
    let dev = Dev::start(directory.path(), &[]);
    dev.run("topic create orders --partitions 6");
    let described = dev.run("topic describe orders");
    for replicas in ["1,2,3", "2,3,1", "3,1,2"] {
        assert!(described.contains(replicas), "{described}");
    }
    assert!(dev.run("cluster quorum").contains("is the leader in epoch"));
    let status = dev.run("cluster status");
    assert!(status.contains("6 partitions: 0 under-replicated"), "{status}");
    dev.signal(1, Signal::KILL);
    dev.wait_for_log("node 1 | exited: signal: 9");
    dev.wait_for_output("cluster status", "6 partitions: 6 under-replicated");
    dev.wait_for_output("cluster events", "broker 1 is fenced");
    assert!(dev.run("cluster events").contains("orders-0 leader changed from 1 to 2"));
    assert!(dev.run("cluster status").contains("fenced"));
    // Topic creation works even if node 1 was the active controller.
    dev.run("topic create payments --partitions 1 --replication-factor 2");
    dev.stop();

    // After a restart, the topics still exist and the killed node is back.
    let dev = Dev::start(directory.path(), &[]);
    assert_eq!(dev.run("topic list").matches("orders").count(), 1);
    assert_eq!(dev.run("cluster").matches("127.0.0.1:").count(), 3);
    dev.stop();
}

#[test]
fn restart_flag_restarts_a_killed_node() {
    let directory = tempfile::tempdir().unwrap();
    let dev = Dev::start(directory.path(), &["--restart"]);
    dev.signal(2, Signal::KILL);
    dev.wait_for_log("node 2 | exited: signal: 9");
    // One line for each node's start, and one for the restart.
    let has_restarted = || Ok(dev.log().matches("broker is running").count() >= 4);
    wait::until("node 2 runs again", WAIT_MAX, has_restarted).unwrap();
    dev.stop();
}

#[test]
fn status_shows_a_dead_voter_and_fails_without_a_controller() {
    let directory = tempfile::tempdir().unwrap();
    let dev = Dev::start(directory.path(), &[]);
    dev.signal(3, Signal::KILL);
    wait::until("the quorum misses node 3", WAIT_MAX, || {
        let quorum = dev.run("cluster quorum");
        let row = quorum.lines().find(|row| row.starts_with("3 ")).unwrap();
        // The latter if node 3 was the leader.
        Ok(row.contains("unreachable") || row.contains("never-seen"))
    })
    .unwrap();
    let checked = dev.fail("cluster status --check");
    assert!(checked.contains("problem: controller 3 "), "{checked}");
    assert!(checked.contains("broker 3 is unreachable: cannot connect"), "{checked}");
    assert!(checked.contains("error: the cluster is degraded"), "{checked}");

    dev.signal(2, Signal::KILL);
    // A leader stays active until its lease ends.
    let is_inactive = || Ok(!dev.output("cluster quorum --timeout 2").status.success());
    wait::until("no controller is active", WAIT_MAX, is_inactive).unwrap();
    let status = dev.fail("cluster status --timeout 4");
    for expected in ["STALE", "broker 2 is unreachable", "error: no active controller"] {
        assert!(status.contains(expected), "{status}");
    }
    let created = dev.fail("topic create orders --timeout 3");
    assert!(created.contains("timed out after 3 s: no active controller"), "{created}");
    dev.stop();
}
