//! `ottla doctor`. The tests assert only findings that do not depend on the machine.

mod object_store;

use std::{fs, net::TcpListener, path::Path};

use serde_json::Value;

use crate::node::{Node, ottla};

struct Report {
    exit_code: i32,
    json: Value,
}

impl Report {
    fn of(directory: &Path, settings: &[&str]) -> Self {
        let mut command = ottla();
        command.args(["doctor", "-o", "json"]).current_dir(directory);
        for setting in ["ottla.log.dir.free.bytes.min=0"].iter().chain(settings) {
            command.args(["--set", setting]);
        }
        let output = command.output().unwrap();
        let json = serde_json::from_slice(&output.stdout).unwrap();
        Self { exit_code: output.status.code().unwrap(), json }
    }

    /// Asserts that a check has a finding with this status, whose subject or message has `words`.
    #[track_caller]
    fn assert(&self, check: &str, status: &str, words: &str) {
        let matches = |finding: &&Value| {
            let text = format!("{} {}", finding["subject"], finding["message"]);
            finding["check"] == check && finding["status"] == status && text.contains(words)
        };
        let found = self.json["findings"].as_array().unwrap().iter().find(matches);
        let finding = found.unwrap_or_else(|| panic!("no {status} of {check}: {:#}", self.json));
        assert_eq!(finding["remedy"].is_null(), status == "ok", "{finding}");
    }
}

fn listeners(broker: &str, controller: &str) -> String {
    format!("listeners=PLAINTEXT://{broker},CONTROLLER://{controller}")
}

fn free_address() -> String {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string()
}

#[test]
fn new_node_is_checked_without_creating_anything() {
    let directory = tempfile::tempdir().unwrap();
    let listeners = listeners("127.0.0.1:0", &free_address());
    let report = Report::of(directory.path(), &[&listeners, "log.dirs=a/b", "colour=red"]);
    report.assert("configuration", "warning", "unknown key colour");
    report.assert("directory", "ok", "does not exist yet");
    report.assert("format", "ok", "at its first start");
    report.assert("listener", "ok", "can be bound");
    assert!(report.json.to_string().contains(" syncs"), "{:#}", report.json);
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
}

#[test]
fn faults_fail_with_exit_code_1_and_an_invalid_configuration_with_2() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("file"), "").unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let listeners = listeners("127.0.0.1:0", &taken.local_addr().unwrap().to_string());
    let reserve = format!("ottla.log.dir.free.bytes.min={}", i64::MAX);
    let report = Report::of(directory.path(), &[&listeners, "log.dirs=data,file", &reserve]);
    report.assert("directory", "failure", "not a directory");
    report.assert("free-space", "failure", "below the reserve");
    report.assert("listener", "failure", "CONTROLLER");
    assert_eq!((report.exit_code, &report.json["status"]), (1, &"failure".into()));

    let report = Report::of(directory.path(), &["node.id=x"]);
    report.assert("configuration", "failure", "node.id");
    assert_eq!(report.exit_code, 2);
}

#[test]
fn running_node_is_recognised_and_keeps_serving() {
    let node = Node::start();
    let (broker, controller) = (node.address(), &node.controller_address());
    let own = listeners(broker, controller);
    let report = Report::of(node.directory(), &[&own]);
    report.assert("directory", "ok", ", in use by ");
    report.assert("format", "ok", "formatted for node 1");
    for address in [broker, controller] {
        report.assert("listener", "ok", &format!("{address}\" \"held by this node"));
        report.assert("advertised", "ok", &format!("{address}\" \"leads to this node"));
    }
    report.assert("quorum", "ok", "controller 1 is active");
    report.assert("rehearsal", "warning", "losing 1\" \"findings: quorum");

    let report = Report::of(node.directory(), &[&listeners(controller, broker), "node.id=2"]);
    report.assert("format", "failure", "but node.id is 2");
    report.assert("listener", "failure", "mixed up");
    report.assert("controller", "failure", "is a broker listener");
    assert!(
        ottla().args(["topic", "create", "t", "-b", broker]).output().unwrap().status.success()
    );
}

#[test]
fn new_broker_is_compared_with_its_controllers() {
    let node = Node::start();
    let directory = tempfile::tempdir().unwrap();
    let voters = format!("controller.quorum.voters=1@{}", node.controller_address());
    let settings =
        ["node.id=2", "process.roles=broker", "listeners=PLAINTEXT://127.0.0.1:0", &voters];
    let report = Report::of(directory.path(), &settings);
    report.assert("format", "failure", "not formatted");
    report.assert("controller", "ok", "responds");
    report.assert("clock-skew", "ok", "within");

    let mut format = ottla();
    format.args(["format", "-t", "4L6g3nShT-eMCtK--X86sw"]).current_dir(directory.path());
    format.args(settings.iter().flat_map(|setting| ["--set", setting]));
    assert!(format.output().unwrap().status.success());
    let report = Report::of(directory.path(), &settings);
    report.assert("format", "ok", "formatted for node 2");
    report.assert("controller", "failure", "but this node to 4L6g3nShT-eMCtK--X86sw");
    assert_eq!(report.json["failures"], 1, "{:#}", report.json);
}
