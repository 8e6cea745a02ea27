//! `ottla consume`.

use std::{
    fs,
    io::{BufRead as _, BufReader},
    net::TcpListener,
    process::{Child, Stdio},
};

use crate::{
    node::{Node, interrupt, ottla},
    registry,
    session::{Session, assert_golden},
};

/// A node with a topic `orders` of one partition: five records, a second apart.
fn node_with_orders() -> Node {
    let node = Node::start();
    let mut session = Session::with(&node);
    session.run("topic create orders --partitions 1 --config retention.ms=-1");
    let records = [
        ("a:one", "-H source=gps -H none"),
        ("b:two", ""),
        ("b:", "-Z"),
        ("four", "-H empty="),
        ("ü:five", ""),
    ];
    for (index, (line, options)) in records.into_iter().enumerate() {
        let time = 1_700_000_000_000 + index * 1000;
        session.run_with_input(
            &format!("produce orders -K : --timestamp {time} {options}"),
            &format!("{line}\n"),
        );
    }
    assert!(!session.transcript().contains("exit code"), "{}", session.transcript());
    node
}

#[test]
fn output_format_flags() {
    let node = node_with_orders();
    let mut session = Session::with(&node);
    for options in [
        "",
        "-K ': '",
        "-K : -Z",
        "-K : --null-marker -",
        r"-D ';\n'",
        r"-f '%t-%p %o %e %T %k[%K]=%s[%S] {%h}\n'",
        r"-f '%v %V 100%%\x21\n'",
        "-o json",
        "-J -n 1",
    ] {
        session.run(&format!("consume orders --from-beginning --exit {options}"));
    }
    assert_golden!(session, "output_format_flags");
}

#[test]
fn console_consumer_flags_are_accepted() {
    let node = node_with_orders();
    let mut session = Session::with(&node);
    let own = format!(
        "consume --bootstrap-server {} --topic orders --from-beginning --max-messages 5",
        node.address()
    );
    for options in [
        "--property print.key=true",
        "--property print.key=true --property key.separator=: --property null.literal=-",
        "--property print.timestamp=true --property print.headers=true --property print.value=false",
        "--formatter-property print.partition=true --formatter-property print.offset=true",
        "--print-timestamp --print-partition --print-offset --print-headers --print-key",
        "--isolation-level read_committed",
    ] {
        session.run(&format!("{own} {options}"));
    }
    session.run("consume --topic orders --timeout-ms 100 --from-beginning --partition 0");
    assert_golden!(session, "console_consumer_flags_are_accepted");
}

#[test]
fn offset_and_time_ranges() {
    let node = node_with_orders();
    let mut session = Session::with(&node);
    for range in [
        "--offset 3 --exit",
        "--offset -2 --exit",
        "--offset beginning --to-offset 2",
        "--offset -9 --to-offset -3",
        "--offset 1 --to-offset end",
        "--offset end --exit",
        "--offset 9 --exit",
        "--from-beginning --to-offset 9 --exit",
        "--from-beginning --count 2",
        "--from-time 1700000002000 --exit",
        "--from-time 1700000001500 --to-time 1700000003000",
        "--from-beginning --to-time 1699999999999",
        "--from-beginning --to-time 1d",
        "--from-time 2023-11-14T22:13:24Z --exit",
        "--from-time 2023-11-15 --exit",
        "--offset 4 --to-time 1700000001000",
    ] {
        session.run(&format!(r"consume orders {range} -f '%o %s\n'"));
    }
    assert_golden!(session, "offset_and_time_ranges");
}

#[test]
fn non_utf8_json_output_is_base64() {
    let node = Node::start();
    let mut session = Session::with(&node);
    session.run("topic create orders --partitions 1 --config retention.ms=-1");
    let path = node.directory().join("bytes");
    fs::write(&path, b"\x00\xff\xfe:\xc3\x28").unwrap();
    session
        .run(&format!(
            "produce orders --whole-file -K : --timestamp 1700000000000 {}",
            path.display()
        ))
        .run("consume orders --from-beginning --exit -o json");
    assert_golden!(session, "non_utf8_json_output_is_base64");
}

#[test]
fn several_topics_and_partitions_are_read_together() {
    let node = Node::start();
    let mut session = Session::with(&node);
    session
        .run("topic create orders returns --partitions 3")
        .run_with_input("produce orders -p 0", "one\n")
        .run_with_input("produce orders -p 2", "two\n")
        .run_with_input("produce returns -p 2", "three\n")
        .run("consume returns --from-beginning -n 1 -f '%t-%p %s'")
        .run("consume orders -p 2 --from-beginning --exit")
        .run("consume orders -p 1 --from-beginning --exit")
        .run("consume orders returns -p 0,1 --from-beginning --exit -f %s");
    assert_golden!(session, "several_topics_and_partitions_are_read_together");

    let all = ottla()
        .args(["consume", "orders", "returns", "--from-beginning", "-e", "-f", r"%t-%p %s\n"])
        .args(["-b", node.address()])
        .output()
        .unwrap();
    let all = String::from_utf8(all.stdout).unwrap();
    let mut lines: Vec<_> = all.lines().collect();
    lines.sort_unstable();
    assert_eq!(lines, ["orders-0 one", "orders-2 two", "returns-2 three"]);
}

#[test]
fn filters_select_records_and_take_times_exactly() {
    let node = node_with_orders();
    let mut session = Session::with(&node);
    // Older than the three records before it.
    let late = "{\"total\": 5}\n{\"total\": 50, \"tags\": [\"x\"]}\n";
    session.run_with_input("produce orders --timestamp 1700000001000", late);
    for options in [
        "--from-beginning --exit --search O",
        "--from-beginning --exit --match-key b",
        "--from-beginning --exit --match-header source=gps --match-header none",
        "--from-beginning --exit --match-field total>1 --match-field tags=x",
        "--from-beginning --match-field total --count 1",
        "--from-beginning --to-offset 6 --search absent",
        "--from-beginning --timeout-ms 1 --search 50",
        "--from-time 1700000003000 --exit",
        "--from-time 1700000003000 --exit --search o",
        "--from-time 1700000001000 --to-time 1700000002000",
        "--from-time 1700000001000 --to-time 1700000002000 --search o",
        "--group billing --search o",
        "--share-group workers --match-key a",
        "--match-field a..b",
    ] {
        session.run(&format!(r"consume orders {options} -f '%o %s\n'"));
    }
    assert_golden!(session, "filters_select_records_and_take_times_exactly");
}

#[test]
fn records_are_encoded_and_decoded_by_a_registry() {
    let (node, url) = (Node::start(), registry::start());
    let mut session = Session::with(&node);
    session.replace(&url, "http://registry");
    let file = node.directory().join("client.properties");
    fs::write(&file, format!("schema.registry.url={url}\n{}", registry::LOGIN)).unwrap();
    let config = format!("--command-config {}", file.display());
    let produce = "produce orders --timestamp 1700000000000";
    let encode = format!("{produce} {config} -K | -Z --key-format int32 --value-schema");
    let order = |item: &str, count: &str| format!(r#"{{"item": "{item}", "count": {count}}}"#);
    let lines = format!("1|{}\n2|\n|{}\n", order("tea", "2"), order("rice", "30"));
    let all = "consume orders --from-beginning --exit";
    session
        .run("topic create orders --partitions 1 --config retention.ms=-1")
        .run_with_input(&encode, &lines)
        .run_with_input(
            &format!("{encode}=orders-value:1"),
            &format!("3|{}\n4|{}\n5|\n", order("salt", "1"), order("oil", "true")),
        )
        .run(&format!("produce typo --value-schema {config}"))
        .run("produce typo --value-schema")
        .run(&format!("produce typo --value-schema orders-value {config}"))
        .run("produce typo --key-format uuid")
        .run("topic list")
        .run_with_input(produce, &format!("plain\n{}", "\0\0\0\0\x08?\n".repeat(6)))
        .run("consume orders --from-beginning -n 1 -o json")
        .run(&format!(r"{all} {config} --decode --key-format int32 -Z -n 5 -f '%k %S %s\n'"))
        .run(&format!("{all} {config} --decode --key-format int32 -n 6 -o json"))
        .run(&format!(r"{all} {config} --decode --value-format raw -n 1 -f '%S\n'"))
        .run(&format!(r"{all} {config} -n 1 -f '%S\n'"))
        .run(&format!("{all} {config} --decode --match-field count>=30"))
        .run(&format!("{all} --match-field count>=30"))
        .run(&format!("{all} --schema-registry {url} --search tea"));
    assert_golden!(session, "records_are_encoded_and_decoded_by_a_registry");
}

#[test]
fn interrupted_wait_for_the_registry_commits_nothing_unprinted() {
    let node = Node::start();
    Session::with(&node).run_with_input("produce orders -p 0", "\0\0\0\0\x07?\n");
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", silent.local_addr().unwrap());
    let group = ["--group", "billing", "--group-protocol", "consumer"];
    let waiting = [&group[..], &["--schema-registry", &url, "--timeout", "3600"]].concat();
    let (child, _lines) = consume(&node, &waiting);
    let _request = silent.accept().unwrap();
    assert_eq!(interrupt(child), Some(0));

    let again = [&group[..], &["-n", "1", "--timeout-ms", "60000", "-f", "%o"]].concat();
    let (mut child, lines) = consume(&node, &again);
    assert_eq!(lines.lines().next().unwrap().unwrap(), "0");
    assert!(child.wait().unwrap().success());
}

#[test]
fn consume_errors_have_tips() {
    let node = node_with_orders();
    let mut session = Session::with(&node);
    session
        .run("consume ordres")
        .run("consume orders -p 7")
        .run("consume")
        .run("consume orders -f '%t %q'")
        .run("consume orders -f '%s %'")
        .run(r"consume orders -f 'tab\d'")
        .run(r"consume orders -K '\x1'")
        .run("consume orders -f %s -K :")
        .run("consume orders -f %s -o json")
        .run("consume orders -f %s -J")
        .run("consume orders --offset five")
        .run("consume orders --offset 5 --from-beginning")
        .run("consume orders --from-time yesterday")
        .run("consume orders --to-time 5 --to-offset 5")
        .run("consume orders --property print.keys=true")
        .run("consume orders --property print.key=yes")
        .run("consume orders --isolation-level serializable");
    assert_golden!(session, "consume_errors_have_tips");
}

#[test]
fn consume_shows_examples() {
    let mut session = Session::alone();
    session.run("consume -h");
    assert_golden!(session, "consume_shows_examples");
}

/// Starts `ottla consume` with its output piped.
fn consume(node: &Node, arguments: &[&str]) -> (Child, BufReader<impl std::io::Read + use<>>) {
    let mut command = ottla();
    command.args(["consume", "orders", "--from-beginning", "-b", node.address()]).args(arguments);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap());
    (child, lines)
}

#[test]
fn new_records_print_immediately_until_interrupted() {
    let node = node_with_orders();
    let (child, mut lines) = consume(&node, &[]);
    let mut next = || {
        let mut line = String::new();
        lines.read_line(&mut line).unwrap();
        line
    };
    let existing: Vec<_> = (0..5).map(|_| next()).collect();
    assert_eq!(existing, ["one\n", "two\n", "\n", "four\n", "five\n"]);
    for line in ["six", "seven"] {
        Session::with(&node).run_with_input("produce orders", &format!("{line}\n"));
        assert_eq!(next(), format!("{line}\n"));
    }
    // Without an end condition, SIGINT is the normal way to stop.
    assert_eq!(interrupt(child), Some(0));
}

#[test]
fn interrupt_before_count_exits_130() {
    let node = node_with_orders();
    let (child, mut lines) = consume(&node, &["-n", "100"]);
    let mut line = String::new();
    lines.read_line(&mut line).unwrap();
    assert_eq!(line, "one\n");
    assert_eq!(interrupt(child), Some(130));
}

#[test]
fn closed_output_pipe_is_success() {
    let node = node_with_orders();
    let lines = "a line of some length, so that many of them fill every buffer\n".repeat(20_000);
    Session::with(&node).run_with_input("produce orders", &lines);
    let (mut child, lines) = consume(&node, &[]);
    drop(lines);
    assert_eq!(child.wait().unwrap().code(), Some(0));
}
