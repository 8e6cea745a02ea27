//! `ottla verify`. The workloads' own tests, with planted defects, are in the `runner` crate.

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
    path::Path,
    process::{Command, Stdio},
};

use serde_json::Value;

use crate::node::{Node, interrupt, ottla};

/// Bounds a run by its operations rather than by time, so that a slow machine does as many.
const SHORT: &str = "--time 600 --operations 50 --rate 500 --concurrency 2 --seed 1 --dir run";

const SENT: &str = "\
{:type :invoke, :process 0, :f :send, :value [[:send 1 10]]}
{:type :ok, :process 0, :f :send, :value [[:send 1 [0 10]]]}
{:type :invoke, :process 0, :f :send, :value [[:send 1 11]]}
{:type :ok, :process 0, :f :send, :value [[:send 1 [1 11]]]}
{:type :invoke, :process 1, :f :poll, :value [[:poll]]}
";

fn start(settings: &[&str]) -> Node {
    let small = [
        "group.initial.rebalance.delay.ms=0",
        "offsets.topic.num.partitions=1",
        "transaction.state.log.num.partitions=1",
    ];
    Node::start_with(&[&small, settings].concat())
}

fn command(directory: &Path, line: &str) -> Command {
    let mut command = ottla();
    command.args(line.split(' ')).current_dir(directory);
    command
}

/// Checks the exit code, and returns standard output and standard error.
fn finish(command: &mut Command, code: i32) -> (String, String) {
    let output = command.output().unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    assert_eq!(output.status.code(), Some(code), "{command:?}: {stdout}{stderr}");
    (stdout, stderr)
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

fn read(directory: &Path, name: &str) -> String {
    fs::read_to_string(directory.join(name)).unwrap()
}

/// The topics and groups of the cluster.
fn listing(directory: &Path, connect: &str) -> String {
    let list = |noun| finish(&mut command(directory, &format!("{noun} list {connect}")), 0).0;
    list("topic") + &list("group")
}

#[test]
fn secured_run_is_valid_and_removes_only_its_own_topics() {
    let node = start(&[
        "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "sasl.enabled.mechanisms=PLAIN",
        "sasl.mechanism.inter.broker.protocol=PLAIN",
        "listener.name.plaintext.plain.sasl.jaas.config=\
         org.apache.kafka.common.security.plain.PlainLoginModule required username=admin \
         password=hunter2 user_admin=hunter2;",
    ]);
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let properties = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
                      sasl.username=admin\nsasl.password=hunter2\n";
    fs::write(here.join("admin"), properties).unwrap();
    let connect = format!("-b {} --command-config admin", node.address());
    finish(&mut command(here, &format!("topic create ottla-verify-mine {connect}")), 0);

    let mut verify = command(here, &format!("verify {connect} {SHORT} -o json"));
    verify.args(["--fault-start", "echo start $VERIFY_FAULT", "--fault-stop", "echo stop"]);
    let verdict = json(&finish(verify.args(["--fault-interval", "0.05"]), 0).0);
    assert_eq!(verdict["verdict"], "valid");
    assert_eq!(verdict["workloads"].as_object().unwrap().len(), 5, "{verdict}");
    let faults = read(here, "run/logs/faults.log");
    assert!(faults.starts_with("start 1\nstop\n") && faults.ends_with("stop\n"), "{faults}");
    assert_eq!(verdict["faults"], faults.lines().count() / 2);
    for name in ["options.json", "verdict.json", "report.html", "history.edn", "logs/verify.log"] {
        let text = read(&here.join("run"), name);
        assert!(!text.is_empty() && !text.contains("hunter2"), "{name}");
    }
    let left = listing(here, &connect);
    assert!(left.matches("ottla-verify").count() == 1 && left.contains("-mine"), "{left}");

    let again = json(&finish(&mut command(here, "verify --history run/history.edn -o json"), 0).0);
    assert_eq!(again["workloads"], verdict["workloads"]);
    let (_, error) = finish(&mut command(here, &format!("verify {connect} {SHORT}")), 2);
    assert!(error.contains("without an earlier run"), "{error}");
}

#[test]
fn interrupted_and_failed_runs_clean_up() {
    let node = start(&[]);
    let directory = tempfile::tempdir().unwrap();
    let (here, connect) = (directory.path(), format!("-b {}", node.address()));

    let mut verify = command(here, &format!("verify {connect} --dir interrupted --nemesis-stdio"));
    let mut child = verify.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut faults = child.stdin.take().unwrap();
    writeln!(faults, r#"{{"type":"start","fault":"kill","text":"node 2"}}"#).unwrap();
    let mut events = BufReader::new(child.stdout.take().unwrap()).lines();
    let is_busy = |event: Value| event["acknowledged"].as_u64() > Some(0);
    assert!(events.any(|line| is_busy(json(&line.unwrap()))));
    assert!(listing(here, &connect).contains("-subscribe"));
    assert_eq!(interrupt(child), Some(130));
    let verdict = json(&events.last().unwrap().unwrap());
    assert_eq!((&verdict["verdict"], &verdict["faults"]), (&"inconclusive".into(), &1.into()));

    let mut verify = command(here, &format!("verify {connect} --dir fault --workload assign"));
    verify.args(["--fault-start", "exit 7", "--fault-stop", "echo stop", "--fault-interval=0.01"]);
    let (_, error) = finish(&mut verify, 1);
    assert!(error.contains("the command of --fault-start failed: exit status: 7"), "{error}");
    assert_eq!(read(here, "fault/logs/faults.log"), "stop\n");

    let (_, error) = finish(&mut command(here, &format!("verify {connect} --client true")), 1);
    assert!(error.contains("the client program has exited"), "{error}");
    // The topics of the registers do not get this configuration, so they are created.
    let line = format!("verify {connect} --topic-config flush.messages=often");
    let (_, error) = finish(&mut command(here, &line), 2);
    assert!(error.contains("flush.messages"), "{error}");

    let left = listing(here, &connect);
    assert!(!left.contains("ottla-verify"), "{left}");
}

#[test]
fn exit_codes_tell_verdicts_and_errors_apart() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let check = |last: &str, flags: &str, code| {
        fs::write(here.join("h.edn"), format!("{SENT}{last}\n")).unwrap();
        finish(&mut command(here, &format!("verify --history h.edn{flags}")), code)
    };
    let poll = |records| {
        format!("{{:type :ok, :process 1, :f :poll, :value [[:poll {{1 [{records}]}}]]}}")
    };
    assert_eq!(check(&poll("[0 10] [1 11]"), "", 0).1, "");
    let (verdict, error) = check(&poll("[1 11]"), " --dir report", 4);
    assert!(verdict.contains("lost-write") && error.is_empty(), "{verdict}{error}");
    assert!(read(here, "report/report.html").contains("lost-write"));
    check(&poll("[1 11]"), " --allow lost-write,unseen", 0);
    assert!(check("{:type :ok, :process", "", 2).1.contains("h.edn: line 6: "));
    assert!(check("", " --time 5", 2).1.contains("cannot be used with"));

    fs::write(here.join("empty.edn"), "").unwrap();
    finish(&mut command(here, "verify --history empty.edn"), 5);

    // A bound listener that closes each connection keeps other tests off its port.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || listener.incoming().for_each(drop));
    let line = format!("verify -b {address} --timeout 0 --dir unreachable");
    let (_, error) = finish(&mut command(here, &line), 1);
    assert!(error.contains(&address.to_string()), "{error}");
    assert!(!here.join("unreachable").exists());
}
