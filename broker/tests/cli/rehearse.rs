//! `ottla cluster rehearse`: its predictions come true, and its commands remove its findings.

use std::{path::Path, time::Duration};

use anyhow::ensure;
use serde_json::{Value, json};
use testkit::{Cli, Layout, wait};

use crate::{
    explain::Cluster,
    node::{Node, binary},
    session::Session,
};

const WAIT_MAX: Duration = Duration::from_secs(90);

fn items(list: &Value) -> &[Value] {
    list.as_array().unwrap()
}

/// The report of a rehearsal, whose exit code must match its verdict.
fn rehearse(cli: &Cli, flags: &str) -> Value {
    let output = cli.output(&format!("cluster rehearse {flags} -o json --timeout 60"), "").unwrap();
    let report: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    let code = if report["survives"] == true { 0 } else { 6 };
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    report
}

fn kinds(findings: &Value) -> Vec<&str> {
    items(findings).iter().map(|finding| finding["kind"].as_str().unwrap()).collect()
}

fn commands(outcome: &Value) -> Vec<&str> {
    items(&outcome["fixes"]).iter().map(|fix| fix["command"].as_str().unwrap()).collect()
}

#[test]
fn printed_command_removes_the_findings() {
    let mut cluster = Cluster::start();
    let cli = Cli::new(binary(), cluster.first.address());
    cluster.run("topic create orders --replica-assignment 2", "");
    cluster.produce(7, "");

    let outcome = &rehearse(&cli, "--lose 2")["losses"][0];
    assert_eq!(kinds(&outcome["findings"]), ["records-lost", "offline"]);
    assert_eq!(outcome["partitions"][0]["records_lost"], json!({"records": 7, "in_bucket": 0}));
    let each = rehearse(&cli, "");
    assert_eq!([&each["losses"][0]["loss"], &each["losses"][1]["loss"]], ["1", "2"]);

    let text =
        String::from_utf8(cli.output("cluster rehearse --lose 2", "").unwrap().stdout).unwrap();
    let command = text.lines().find(|line| line.trim_start().starts_with("ottla ")).unwrap();
    let fixed = cluster.shell(command, "");
    assert!(fixed.status.success(), "{command}: {fixed:?}");

    let report = rehearse(&cli, "--lose 2");
    assert_eq!(report["survives"], true, "{report:#}");
    cluster.kill(2);
    let predicted = &report["losses"][0]["partitions"][0]["after"];
    cluster.wait("topic describe orders", |topics| {
        let partition = &topics[0]["partitions"][0];
        partition["leader"] == predicted["leader"] && partition["isr"] == predicted["isr"]
    });
}

#[test]
fn single_node_has_findings_and_bad_targets_have_their_exit_codes() {
    let node = Node::start();
    let session = Session::with(&node);
    for (flags, code, expected) in [
        ("", 6, "losing node 1\n  quorum            lost: 0 of 1 voters"),
        ("--roll", 6, "restarting node 1"),
        ("--lose 9", 3, "no broker or controller 9"),
        ("--lose zone=b", 3, "no broker has the rack \"b\""),
        ("--lose disk=1:/none", 3, "no online log directory"),
        ("--lose host=a", 2, "expected a node id"),
        ("--lose 1 --roll", 2, "cannot be used with"),
    ] {
        let output = session.output(&format!("cluster rehearse {flags}"), "");
        assert_eq!(output.status.code(), Some(code), "{flags}: {output:?}");
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(text.contains(expected), "{flags}: {text}");
    }
}

/// Nodes 1 and 4 are in rack a, 2 and 5 in b, and 3 and 6 in c. Nodes 1 to 3 are the voters.
fn six_nodes_in_three_racks(directory: &Path) -> testkit::Cluster {
    let settings = ["auto.leader.rebalance.enable=false", "min.insync.replicas=1"];
    let layout = Layout::new(binary(), directory, 6).with(settings);
    let mut cluster = testkit::Cluster::create(layout).unwrap();
    for (node, rack) in cluster.nodes_mut().zip("abcabc".chars()) {
        node.properties.set("broker.rack", rack);
    }

    cluster.format().unwrap();
    cluster.start().unwrap();
    cluster
}

/// Waits until a partition has the predicted state, and then tries a write with `acks=all`.
fn check_prediction(cli: &Cli, prediction: &Value) {
    let (topic, index) = (prediction["topic"].as_str().unwrap(), &prediction["partition"]);
    let after = &prediction["after"];
    let has_predicted_state = || {
        let actual = cli.json(&format!("cluster metadata /topics/{topic}/partitions/{index}"))?;
        let is_exact = actual["leader"] == after["leader"] && actual["elr"] == after["elr"];
        ensure!(actual["isr"] == after["isr"], "{actual} is not {after}");
        ensure!(is_exact || prediction["depends_on_order"] == true, "{actual} is not {after}");
        Ok(())
    };
    wait::retry(format_args!("{topic}-{index} is as predicted"), WAIT_MAX, has_predicted_state)
        .unwrap();

    let works = after["service"] == "works";
    let seconds = if works { 60 } else { 3 };
    let produce = format!("produce {topic} --partition {index} --acks all --timeout {seconds}");
    let output = cli.output(&produce, "record\n").unwrap();
    assert_eq!(output.status.success(), works, "{prediction:#}: {output:?}");
}

#[test]
#[ignore = "takes minutes; the step `rehearsed losses` runs it"]
fn five_rehearsed_losses_come_true() {
    const LOSSES: [(&str, &[&str]); 5] = [
        ("5", &["records-lost", "offline", "no-acks-all"]),
        ("4,6", &["records-lost", "offline"]),
        ("zone=a", &["records-lost", "offline", "no-acks-all"]),
        ("zone=b", &["records-lost", "offline"]),
        ("zone=c", &["no-acks-all"]),
    ];
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = six_nodes_in_three_racks(&directory.path().join("nodes"));
    let cli = cluster.cli();
    for topic in [
        "spread --replica-assignment 1:2:3,5:3:4,6:1:2 --config min.insync.replicas=2",
        "lopsided --replica-assignment 1:4:2,3:6:5 --config min.insync.replicas=2",
        "one-rack --replica-assignment 2:5 --config min.insync.replicas=2",
        "pair --replica-assignment 4:3,6:5",
        "audit --replica-assignment 5,4",
    ] {
        cli.run(&format!("topic create {topic}")).unwrap();
    }

    for (loss, expected) in LOSSES {
        cluster.wait_until_healthy(WAIT_MAX, || Ok(())).unwrap();
        let outcome = &rehearse(&cli, &format!("--lose {loss}"))["losses"][0];
        assert_eq!(kinds(&outcome["findings"]), expected, "{outcome:#}");

        let nodes: Vec<u16> = serde_json::from_value(outcome["nodes"].clone()).unwrap();
        cluster.kill(&nodes).unwrap();
        for prediction in items(&outcome["partitions"]) {
            check_prediction(&cli, prediction);
        }
        cluster.start_nodes(&nodes).unwrap();
    }

    cluster.wait_until_healthy(WAIT_MAX, || Ok(())).unwrap();
    for (loss, _) in LOSSES {
        let flags = format!("--lose {loss}");
        for command in commands(&rehearse(&cli, &flags)["losses"][0]) {
            cli.run(command.strip_prefix("ottla ").unwrap()).unwrap();
        }
        let report = rehearse(&cli, &flags);
        assert_eq!(report["survives"], true, "{report:#}");
    }
    for flags in ["", "--roll"] {
        let report = rehearse(&cli, flags);
        assert_eq!(report["survives"], true, "{report:#}");
    }
}
