//! A controller that formats itself loses its disk, or meets the configuration of another quorum.
//! `cargo xtask test "wiped volumes"` has the cases with three controllers.

use std::{
    fs::{self, File},
    net::{SocketAddr, TcpListener},
    path::{Path, PathBuf},
    process::{Child, Stdio},
    thread,
    time::{Duration, Instant},
};

use crate::node::ottla;

const WAIT_MAX: Duration = Duration::from_secs(60);

/// A node that is killed on drop.
struct Process {
    child: Child,
    log: PathBuf,
}

impl Process {
    /// Starts a node in `root/name`. Node 1 is the sole voter.
    fn start(root: &Path, name: &str, voter: SocketAddr, sets: &[&str]) -> Self {
        let log = root.join(format!("{name}.log"));
        let mut command = ottla();
        command.arg("start").env("CLUSTER_ID", "one id for both quorums");
        command.args(["--set", &format!("controller.quorum.voters=1@{voter}")]);
        command.args(["--set", &format!("log.dirs={}", root.join(name).display())]);
        command.args(sets.iter().flat_map(|set| ["--set", *set]));
        command.stdout(Stdio::null()).stderr(File::create(&log).unwrap());
        Self { child: command.spawn().unwrap(), log }
    }

    fn wait_for_log(&self, text: &str) {
        let deadline = Instant::now() + WAIT_MAX;
        loop {
            let log = fs::read_to_string(&self.log).unwrap();
            if log.contains(text) {
                return;
            }
            assert!(Instant::now() < deadline, "no {text:?} in\n{log}");
            thread::sleep(Duration::from_millis(10));
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn broker_keeps_its_logs_from_a_second_quorum_and_prevents_its_bootstrap() {
    let root = tempfile::tempdir().unwrap();
    // No other test binds this address, so the port stays free across the restarts.
    let host = if cfg!(target_os = "linux") { "127.0.0.26:0" } else { "127.0.0.1:0" };
    let voter = TcpListener::bind(host).unwrap().local_addr().unwrap();
    let listeners = format!("listeners=CONTROLLER://{voter}");
    let controller = |name, brokers| {
        let brokers = format!("ottla.quorum.bootstrap.brokers={brokers}");
        Process::start(root.path(), name, voter, &[&listeners, &brokers])
    };
    let broker = || {
        let sets = ["node.id=2", "listeners=PLAINTEXT://127.0.0.1:0"];
        Process::start(root.path(), "broker", voter, &sets)
    };
    let (first, running) = (controller("first", "2"), broker());
    running.wait_for_log("broker is running");
    drop(first);

    let second = controller("second", "2");
    second.wait_for_log("refusing to bootstrap a new quorum: broker 2 has the data");
    drop((second, running));

    let log = root.path().join("broker/orders-0");
    fs::create_dir(&log).unwrap();
    let (_unaware, mut restarted) = (controller("third", ""), broker());
    restarted.wait_for_log("belongs to an earlier quorum");
    assert_eq!(restarted.child.wait().unwrap().code(), Some(1));
    assert!(log.exists(), "the log was renamed as stray");
}

#[test]
fn former_single_node_warns_that_further_voters_have_no_effect() {
    let root = tempfile::tempdir().unwrap();
    let host = if cfg!(target_os = "linux") { "127.0.0.27:0" } else { "127.0.0.1:0" };
    let sockets = [(); 2].map(|()| TcpListener::bind(host).unwrap());
    let [voter, other] = sockets.map(|socket| socket.local_addr().unwrap());
    let listeners = format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://{voter}");
    Process::start(root.path(), "node", voter, &[&listeners]).wait_for_log("broker is running");

    let voters = format!("controller.quorum.voters=1@{voter},2@{other}");
    let restarted = Process::start(root.path(), "node", voter, &[&listeners, &voters]);
    restarted.wait_for_log("controller.quorum.voters differs from the voters");
}
