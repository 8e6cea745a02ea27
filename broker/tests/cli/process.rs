//! `ottla start` under a service manager: notifications and signals.

use std::{
    net::TcpListener,
    os::unix::{net::UnixDatagram, process::ExitStatusExt as _},
    process::Stdio,
    time::Duration,
};

use tempfile::TempDir;
use testkit::{Port, Process, Signal};

use crate::node::ottla;

/// How long a test waits for a notification.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// A node whose notifications the test receives, as systemd would. It is killed on drop.
pub(crate) struct Service {
    /// The free address that was offered to the node's settings.
    pub(crate) address: String,
    process: Process,
    socket: UnixDatagram,
    _port: Port,
    _directory: TempDir,
}

impl Service {
    /// Starts a node. `settings` maps a free address to `key=value` pairs, separated by spaces.
    fn spawn(settings: impl Fn(&str) -> String) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("notify");
        let socket = UnixDatagram::bind(&path).unwrap();
        socket.set_read_timeout(Some(WAIT_MAX)).unwrap();
        let port = Port::reserve().unwrap();
        let address = port.address().to_string();
        let mut command = ottla();
        command.args(["start", "--log", "error"]).current_dir(directory.path());
        command.env("NOTIFY_SOCKET", path).env("CLUSTER_ID", "test");
        for setting in settings(&address).split(' ').chain(["ottla.log.dir.free.bytes.min=0"]) {
            command.args(["--set", setting]);
        }
        let mut process =
            Process::spawn(command.stdin(Stdio::null()).stdout(Stdio::piped())).unwrap();
        // Like a closed terminal, a closed pipe fails the write of the welcome message.
        drop(process.stdout());
        Self { address, process, socket, _port: port, _directory: directory }
    }

    /// Starts a node, and waits until it reports that it is ready.
    pub(crate) fn serving(settings: impl Fn(&str) -> String) -> Self {
        let service = Self::spawn(settings);
        for expected in ["STATUS=starting", "READY=1\nSTATUS=serving as node "] {
            let notification = service.notification();
            assert!(notification.starts_with(expected), "{notification}");
        }
        service
    }

    fn notification(&self) -> String {
        let mut buffer = [0; 4096];
        let length = self.socket.recv(&mut buffer).unwrap();
        String::from_utf8(buffer[..length].to_vec()).unwrap()
    }

    /// Sends SIGTERM, and expects the next notification to announce a clean exit.
    fn stop(mut self) {
        self.process.signal(Signal::TERM).unwrap();
        assert_eq!(self.notification(), "STOPPING=1\nSTATUS=shutting down\n");
        self.process.finish(WAIT_MAX).unwrap();
    }
}

#[test]
fn node_survives_sighup_and_a_closed_output() {
    let mut service = Service::serving(|address| {
        format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://{address}")
    });
    service.process.signal(Signal::HUP).unwrap();
    service.stop();
}

/// GNU `timeout` signals the command, and then its process group.
#[test]
fn signal_that_arrives_twice_stops_the_node_cleanly() {
    let mut service = Service::serving(|address| {
        format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://{address}")
    });
    service.process.signal(Signal::INT).unwrap();
    service.stop();
}

#[test]
fn node_without_a_quorum_is_not_ready_and_stops_cleanly() {
    let silent_controller = TcpListener::bind("127.0.0.1:0").unwrap();
    let voters = format!("controller.quorum.voters=9@{}", silent_controller.local_addr().unwrap());
    let mut service = Service::spawn(|_| {
        format!("process.roles=broker listeners=PLAINTEXT://127.0.0.1:0 {voters}")
    });
    assert!(service.notification().starts_with("STATUS=starting"));
    // The broker tries to register.
    let _connection = silent_controller.accept().unwrap();
    service.process.signal(Signal::HUP).unwrap();
    service.stop();
}

#[test]
fn invalid_configuration_is_the_status_and_exits_with_2() {
    let mut service = Service::spawn(|_| "num.partitions=1\nREADY=1".to_owned());
    let status = service.notification();
    assert!(status.starts_with("STATUS=failed: ") && status.contains("num.partitions"), "{status}");
    assert_eq!(status.lines().count(), 1, "{status}");
    assert_eq!(service.process.wait(WAIT_MAX).unwrap().code(), Some(2));
}

#[test]
fn sighup_ends_a_client_command() {
    let silent_broker = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent_broker.local_addr().unwrap().to_string();
    // Under nohup the command would inherit an ignored SIGHUP. A caught signal is reset instead.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let _entered = runtime.enter();
    let _caught = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup()).unwrap();
    let mut child = Process::spawn(ottla().args(["topic", "list", "-b", &address])).unwrap();
    let _connection = silent_broker.accept().unwrap();
    child.signal(Signal::HUP).unwrap();
    assert_eq!(child.wait(WAIT_MAX).unwrap().signal(), Some(1));
}

#[test]
fn packaged_configurations_load_without_warnings() {
    for name in ["server.properties", "cluster.properties"] {
        let directory = tempfile::tempdir().unwrap();
        let file = format!("{}/deploy/{name}", env!("CARGO_MANIFEST_DIR"));
        let mut format = ottla();
        format.args(["format", "--strict", "-t", "test", "-c", &file, "--set", "log.dirs=data"]);
        let output = format.current_dir(directory.path()).output().unwrap();
        assert!(output.status.success() && output.stderr.is_empty(), "{name}: {output:?}");
    }
}
