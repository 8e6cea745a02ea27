//! `ottla dev`: a cluster of three processes, and its behaviour when one is killed.

mod balancing;
mod secure;

use std::{
    io::{BufRead as _, BufReader, Read as _},
    net::TcpListener,
    path::Path,
    process::{Child, ChildStdout, Command, Output, Stdio},
    sync::{Arc, Mutex},
    thread,
    time::{Duration, Instant},
};

use crate::node::ottla;

/// The timeout of every wait.
const WAIT_MAX: Duration = Duration::from_secs(60);

const STARTS_MAX: usize = 5;

/// A running cluster, killed on drop.
struct Dev {
    child: Child,
    output: BufReader<ChildStdout>,
    log: Arc<Mutex<String>>,
    bootstrap: String,
    pids: Vec<String>,
}

impl Dev {
    fn start(directory: &Path, options: &[&str]) -> Self {
        // Another process may take a port between the probe and the start.
        for _ in 0..STARTS_MAX {
            let base = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
            if let Some(dev) = Self::try_start(directory, base / 2, options) {
                return dev;
            }
        }
        panic!("the cluster did not start");
    }

    fn try_start(directory: &Path, base: u16, options: &[&str]) -> Option<Self> {
        let mut child = ottla()
            .args(["dev", "-n", "3", "--base-port", &base.to_string(), "--dir"])
            .arg(directory)
            .args(["--set", "ottla.log.dir.free.bytes.min=0"])
            .args(options)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let log = Arc::new(Mutex::new(String::new()));
        let mut stderr = child.stderr.take().unwrap();
        thread::spawn({
            let log = Arc::clone(&log);
            move || {
                let mut buffer = [0; 4096];
                while let Ok(count @ 1..) = stderr.read(&mut buffer) {
                    log.lock().unwrap().push_str(&String::from_utf8_lossy(&buffer[..count]));
                }
            }
        });
        let output = BufReader::new(child.stdout.take().unwrap());
        let (bootstrap, pids) = (String::new(), Vec::new());
        let mut dev = Self { child, output, log, bootstrap, pids };
        let ready = dev.line("nodes are ready on ")?;
        dev.bootstrap = ready.split(", with their data").next().unwrap().to_owned();
        let pids = dev.line("Their process ids are ")?;
        dev.pids = pids.split(':').next().unwrap().split(", ").map(str::to_owned).collect();
        Some(dev)
    }

    /// Finds the next output line that contains `words`, and returns the text after them.
    fn line(&mut self, words: &str) -> Option<String> {
        loop {
            let mut line = String::new();
            if self.output.read_line(&mut line).unwrap() == 0 {
                return None;
            }
            if let Some((_, rest)) = line.trim_end().split_once(words) {
                return Some(rest.to_owned());
            }
        }
    }

    fn wait_for_log(&self, words: &str) {
        let deadline = Instant::now() + WAIT_MAX;
        while !self.log.lock().unwrap().contains(words) {
            assert!(Instant::now() < deadline, "no {words} in\n{}", self.log.lock().unwrap());
            thread::sleep(Duration::from_millis(20));
        }
    }

    fn output(&self, line: &str) -> Output {
        let mut command = ottla();
        command.args(line.split(' ')).env("OTTLA_BOOTSTRAP", &self.bootstrap);
        command.stdin(Stdio::null()).output().unwrap()
    }

    /// The output and the errors of a command that must exit with code 1.
    fn fail(&self, line: &str) -> String {
        let Output { status, stdout, stderr } = self.output(line);
        let printed = String::from_utf8([stdout, stderr].concat()).unwrap();
        assert_eq!(status.code(), Some(1), "ottla {line}: {printed}");
        printed
    }

    /// The output of a command that must succeed.
    fn run(&self, line: &str) -> String {
        let output = self.output(line);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "ottla {line}: {errors}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Repeats a command until its output contains `words`.
    fn wait_for_output(&self, line: &str, words: &str) {
        let deadline = Instant::now() + WAIT_MAX;
        loop {
            let printed = self.run(line);
            if printed.contains(words) {
                return;
            }
            assert!(Instant::now() < deadline, "no {words} in\n{printed}");
            thread::sleep(Duration::from_millis(50));
        }
    }

    fn signal(signal: &str, pid: &str) {
        assert!(Command::new("kill").args([signal, pid]).status().unwrap().success());
    }

    /// Sends SIGINT, and expects a clean exit.
    fn stop(mut self) {
        Self::signal("-INT", &self.child.id().to_string());
        let deadline = Instant::now() + WAIT_MAX;
        loop {
            if let Some(status) = self.child.try_wait().unwrap() {
                assert!(status.success(), "{status}\n{}", self.log.lock().unwrap());
                return;
            }
            assert!(
                Instant::now() < deadline,
                "the cluster did not stop\n{}",
                self.log.lock().unwrap()
            );
            thread::sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        // The nodes exit when their standard input closes.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn sighup_ends_neither_the_cluster_nor_a_node() {
    let directory = tempfile::tempdir().unwrap();
    let dev = Dev::start(directory.path(), &["--log", "warn,ottla=info"]);
    Dev::signal("-HUP", &dev.pids[0]);
    dev.wait_for_log("SIGHUP ignored");
    Dev::signal("-HUP", &dev.child.id().to_string());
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
    Dev::signal("-9", &dev.pids[0]);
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
    Dev::signal("-9", &dev.pids[1]);
    dev.wait_for_log("node 2 | exited: signal: 9");
    let deadline = Instant::now() + WAIT_MAX;
    // One line for each node's start, and one for the restart.
    while dev.log.lock().unwrap().matches("broker is running").count() < 4 {
        assert!(Instant::now() < deadline, "{}", dev.log.lock().unwrap());
        thread::sleep(Duration::from_millis(20));
    }
    dev.stop();
}

#[test]
fn status_shows_a_dead_voter_and_fails_without_a_controller() {
    let directory = tempfile::tempdir().unwrap();
    let dev = Dev::start(directory.path(), &[]);
    Dev::signal("-9", &dev.pids[2]);
    let deadline = Instant::now() + WAIT_MAX;
    loop {
        let quorum = dev.run("cluster quorum");
        let row = quorum.lines().find(|row| row.starts_with("3 ")).unwrap();
        // The latter if node 3 was the leader.
        if row.contains("unreachable") || row.contains("never-seen") {
            break;
        }
        assert!(Instant::now() < deadline, "{quorum}");
        thread::sleep(Duration::from_millis(100));
    }
    let checked = dev.fail("cluster status --check");
    assert!(checked.contains("problem: controller 3 "), "{checked}");
    assert!(checked.contains("broker 3 is unreachable: cannot connect"), "{checked}");
    assert!(checked.contains("error: the cluster is degraded"), "{checked}");

    Dev::signal("-9", &dev.pids[1]);
    // A leader stays active until its lease ends.
    let deadline = Instant::now() + WAIT_MAX;
    while dev.output("cluster quorum --timeout 2").status.success() {
        assert!(Instant::now() < deadline, "a controller is active without a majority");
    }
    let status = dev.fail("cluster status --timeout 4");
    for expected in ["STALE", "broker 2 is unreachable", "error: no active controller"] {
        assert!(status.contains(expected), "{status}");
    }
    let created = dev.fail("topic create orders --timeout 3");
    assert!(created.contains("timed out after 3 s: no active controller"), "{created}");
    dev.stop();
}
