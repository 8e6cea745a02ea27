//! The web console's API and guards, on a real node. `cargo xtask test console` uses its pages.

use std::{
    io::{Read as _, Write as _},
    net::TcpStream,
    process::Stdio,
    time::Duration,
};

use serde_json::{Value, json};

use crate::{
    node::{Node, ottla},
    session::Session,
};

const WAIT_MAX: Duration = Duration::from_secs(60);

struct Console {
    node: Node,
    address: String,
}

struct Response {
    status: u16,
    /// In lower case.
    head: String,
    body: String,
}

impl Console {
    fn start(settings: &[&str]) -> Self {
        let defaults = [
            "ottla.admin.listener=127.0.0.1:0",
            "offsets.topic.num.partitions=1",
            "transaction.state.log.num.partitions=1",
            "group.initial.rebalance.delay.ms=0",
        ];
        let node = Node::start_with(&[&defaults, settings].concat());
        let line = node.wait_for_log(&["metrics are on http://"]);
        let address = line.split_once("http://").unwrap().1.split('/').next().unwrap().to_owned();
        Self { node, address }
    }

    /// Runs a command that must succeed.
    fn run(&self, line: &str, input: &str) {
        let transcript = Session::with(&self.node).run_with_input(line, input).transcript();
        assert!(!transcript.contains("[exit code"), "{transcript}");
    }

    fn send(&self, method_and_target: &str, headers: &[&str]) -> Response {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        write!(stream, "{method_and_target} HTTP/1.1\r\n{}\r\n\r\n", headers.join("\r\n")).unwrap();
        let mut text = String::new();
        stream.read_to_string(&mut text).unwrap();
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        Response { status, head: head.to_lowercase(), body: body.to_owned() }
    }

    fn get(&self, target: &str) -> Response {
        self.send(&format!("GET {target}"), &["Host: localhost"])
    }

    /// The first complete response of an API route that satisfies a condition.
    #[track_caller]
    fn wait_for(&self, route: &str, condition: impl Fn(&Value) -> bool) -> Value {
        let attempt = || {
            let response = self.get(&format!("/api/{route}"));
            let body: Value = serde_json::from_str(&response.body).unwrap();
            let is_complete = body["warnings"] == json!([]) && body["stopped"] != "time";
            anyhow::ensure!(response.status == 200 && is_complete && condition(&body), "{body:#}");
            Ok(body)
        };
        testkit::wait::retry(format_args!("{route} is as expected"), WAIT_MAX, attempt).unwrap()
    }

    #[track_caller]
    fn api(&self, route: &str) -> Value {
        self.wait_for(route, |_| true)
    }
}

/// One field of each element of an array.
fn column(rows: &Value, pointer: &str) -> Value {
    let field = |row: &Value| row.pointer(pointer).cloned().unwrap_or_default();
    rows.as_array().unwrap().iter().map(field).collect()
}

#[test]
fn guards_refuse_foreign_requests_but_not_metrics_or_probes() {
    let console = Console::start(&["ottla.console.allowed.hosts=console.example.com"]);
    let status = |target: &str, headers: &[&str]| console.send(target, headers).status;
    for target in ["GET /", "GET /console/main.js", "GET /api/node", "HEAD /api/cluster"] {
        assert_eq!(status(target, &["Host: console.example.com"]), 200, "{target}");
        assert_eq!(status(target, &["Host: example.org"]), 403, "{target}");
        assert_eq!(status(target, &["Host: localhost", "Origin: http://example.org"]), 403);
    }
    let refusal = console.send("GET /", &["Host: example.org"]).body;
    assert!(refusal.contains("ottla.console.allowed.hosts"), "{refusal}");
    assert_eq!(status("GET /api/node", &["Host: localhost", "Sec-Fetch-Site: cross-site"]), 403);
    for target in ["GET /metrics", "GET /healthz"] {
        assert_eq!(status(target, &["Host: example.org"]), 200, "{target}");
    }
    for method in ["POST", "PUT", "DELETE", "OPTIONS"] {
        assert_eq!(status(&format!("{method} /api/topics"), &["Host: localhost"]), 405);
    }
    for headers in [&["Host: localhost", "X-Forwarded-For: 192.0.2.7"][..], &["Host: 192.0.2.1"]] {
        let refused = console.send("GET /api/records?topic=any", headers);
        assert_eq!(refused.status, 403);
        assert!(refused.body.contains("ottla.console.records.access"), "{}", refused.body);
    }
    let page = console.get("/");
    for part in ["default-src 'none'", "frame-ancestors 'none'", "nosniff", "no-store"] {
        assert!(page.head.contains(part), "{part} is not in {}", page.head);
    }
    assert!(!page.head.contains("access-control-allow"));
    assert_eq!(console.get("/console/../Cargo.toml").status, 404);
}

#[test]
fn keys_open_records_or_turn_them_or_the_console_off() {
    let remote = ["Host: 192.0.2.1", "Forwarded: for=192.0.2.7"];
    let open = Console::start(&["ottla.console.records.access=all"]);
    open.run("topic create orders", "");
    assert_eq!(open.send("GET /api/records?topic=orders", &remote).status, 200);

    let closed = Console::start(&["ottla.console.records.access=none"]);
    assert_eq!(closed.get("/api/records?topic=orders").status, 403);
    assert_eq!(closed.get("/api/topics").status, 200);

    let off = Console::start(&["ottla.console.enable=false"]);
    assert_eq!(["/", "/api/node", "/metrics"].map(|path| off.get(path).status), [404, 404, 200]);
}

#[test]
fn reading_creates_nothing_and_bad_parameters_are_explained() {
    let console = Console::start(&[]);
    for route in ["topic?name=a", "configs?name=a", "records?topic=a", "group?id=a", "nothing"] {
        assert_eq!(console.get(&format!("/api/{route}")).status, 404, "{route}");
    }
    for route in ["topic", "topics?limit=0", "topics?sort=%ff", "groups?page=x", "events?show=1"] {
        let response = console.get(&format!("/api/{route}"));
        assert_eq!(response.status, 400, "{route}");
        assert!(response.body.starts_with("{\"error\":"), "{}", response.body);
    }
    for route in ["groups", "transactions", "degraded", "topics?show=all"] {
        assert_eq!(console.api(route)["total"], 0, "{route}");
    }
    let cluster = console.wait_for("cluster", |cluster| cluster["problems"] == json!([]));
    assert_eq!(column(&cluster["nodes"], "/version"), json!([env!("CARGO_PKG_VERSION")]));
    assert_eq!(cluster["quorum"]["leader"], cluster["nodes"][0]["id"]);
    let events = column(&console.api("events?q=broker")["rows"], "/kind");
    assert_eq!(events, json!(["broker-unfenced", "broker-registered"]));
}

#[test]
fn topics_and_groups_are_filtered_sorted_and_paged() {
    let console = Console::start(&[]);
    console.run("topic create orders --partitions 3 --config retention.ms=86400000", "");
    console.run("topic create audit --partitions 1 --config cleanup.policy=compact", "");
    console.run("produce orders --partition 1", "a\nb\nc\n");
    console.run("consume orders --group .. --from-beginning --count 3", "");
    console.run("produce orders --partition 1", "d\ne\n");

    let names = |query: &str| column(&console.api(&format!("topics?{query}"))["rows"], "/name");
    assert_eq!(names(""), json!(["audit", "orders"]));
    assert_eq!(column(&console.api("topics")["rows"], "/compacts"), json!([true, false]));
    assert_eq!(names("q=ORD"), json!(["orders"]));
    assert_eq!(names("sort=records&order=desc&limit=1"), json!(["orders"]));
    assert_eq!(names("show=all&limit=2&page=2"), json!(["orders"]));
    let topic = console.api("topic?name=orders&sort=end&order=desc");
    assert_eq!(column(&topic["rows"], "/partition"), json!([1, 0, 2]));
    assert_eq!(column(&topic["rows"], "/end"), json!(["5", "0", "0"]));
    assert_eq!(topic["topic"]["records"], "5");
    let config = &console.api("configs?name=orders")["rows"][0];
    assert_eq!([&config["name"], &config["value"]], ["retention.ms", "86400000"]);

    let groups = console.api("groups?sort=lag");
    assert_eq!([&groups["rows"][0]["id"], &groups["rows"][0]["lag"]], ["..", "2"]);
    assert_eq!(console.api("groups?topic=audit")["total"], 0);
    let offset = &console.api("group?id=..&q=orders-1")["rows"][0];
    assert_eq!([&offset["committed"], &offset["end"], &offset["lag"]], ["3", "5", "2"]);
    console.wait_for("history", |history| {
        let samples = history["samples"].as_array().unwrap();
        samples.iter().any(|it| it["records_in"] != 0.0 && it["produce"]["p99_ms"].is_number())
    });
}

#[test]
fn records_are_read_by_offset_and_time_and_a_search_continues() {
    let console = Console::start(&[]);
    console.run("topic create orders --partitions 1", "");
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        let input = format!("<k>:{codec} needle\n<k>:{codec} hay\n");
        console.run(&format!("produce orders -K : -H trace=<h> -z {codec}"), &input);
    }
    let huge = "x".repeat(100_000);
    console.run("produce orders -K : -Z", &format!("binary:\0\x01\ngone:\nhuge:{huge}NEEDLE\n"));
    let read = |query: &str| console.api(&format!("records?topic=orders&{query}"));

    let newest = &read("limit=3")["records"];
    assert_eq!(column(newest, "/value/size"), json!([2, null, 100_006]));
    assert_eq!(newest[0]["value"]["data"], "0001");
    assert_eq!(newest[2]["value"]["is_truncated"], true);
    let full = read("from=offset&offset=12&values=full");
    assert_eq!(full["records"][0]["value"]["data"], format!("{huge}NEEDLE"));
    let record = &read("from=offset&offset=9&limit=1")["records"][0];
    assert_eq!([&record["key"]["data"], &record["value"]["data"]], ["<k>", "zstd hay"]);
    assert_eq!(record["headers"][0][1]["data"], "<h>");
    let time = newest[0]["timestamp"].as_i64().unwrap();
    assert_eq!(read(&format!("from=time&time={time}"))["records"][0]["offset"], "10");
    assert_eq!(read(&format!("from=time&time={}", i64::MAX))["records"], json!([]));

    let first = read("from=oldest&q=needle&limit=4");
    assert_eq!(column(&first["records"], "/offset"), json!(["0", "2", "4", "6"]));
    assert_eq!([&first["stopped"], &first["partitions"][0]["next"]], ["limit", "7"]);
    let rest = read("from=oldest&q=needle&after=0:7");
    assert_eq!(column(&rest["records"], "/offset"), json!(["8", "12"]));
    assert_eq!(rest["stopped"], "end");

    let first = read("q=needle&limit=4");
    assert_eq!(column(&first["records"], "/offset"), json!(["4", "6", "8", "12"]));
    assert_eq!([&first["stopped"], &first["partitions"][0]["first"]], ["limit", "4"]);
    let offsets = |query: &str| column(&read(query)["records"], "/offset");
    assert_eq!(offsets("q=needle&before=0:4"), json!(["0", "2"]));
    assert_eq!(offsets("key=gone"), json!(["11"]));
    assert_eq!(offsets("header=trace%3D%3Ch%3E&q=zstd"), json!(["8", "9"]));
    assert_eq!(offsets(&format!("q=needle&since={time}")), json!(["12"]));
    assert_eq!(offsets(&format!("q=needle&until={time}&limit=1")), json!(["8"]));
    let typed = read("value_format=int16&field=%24%3D1");
    assert_eq!(column(&typed["records"], "/value/data"), json!(["1"]));
    assert_eq!(typed["undecoded"]["count"], 11);
    assert_eq!(console.api("groups")["total"], 0);
}

#[test]
fn open_and_aborted_transactions_are_shown_as_such() {
    let console = Console::start(&[]);
    console.run("topic create orders --partitions 1", "");
    let mut producer = ottla()
        .args(["produce", "orders", "--transactional-id", "<t>", "-b", console.node.address()])
        .args(["--transaction-timeout", "10m"])
        .stdin(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    producer.stdin.as_mut().unwrap().write_all(b"first\n").unwrap();
    let kinds = |query: &str, expected: Value| {
        let route = format!("records?topic=orders&{query}");
        console.wait_for(&route, |read| column(&read["records"], "/kind") == expected);
    };
    kinds("isolation=read_uncommitted", json!(["unstable"]));
    let committed: Value =
        serde_json::from_str(&console.get("/api/records?topic=orders").body).unwrap();
    assert_eq!(committed["records"], json!([]));
    assert!(committed["warnings"].to_string().contains("an open transaction"), "{committed}");
    let open = &console.api("transactions?show=open")["rows"][0];
    assert_eq!([&open["id"], &open["state"]], ["<t>", "Ongoing"]);
    assert_eq!(open["partitions"]["topics"], json!([["orders", "0"]]));

    producer.kill().unwrap();
    producer.wait().unwrap();
    // The next producer with this id aborts the open transaction.
    console.run("produce orders --transactional-id <t>", "second\n");
    kinds(
        "isolation=read_uncommitted",
        json!(["aborted", "abort-marker", "committed", "commit-marker"]),
    );
    kinds("", json!(["committed"]));
}

#[test]
fn deleted_topic_is_shown_in_the_trash() {
    let console = Console::start(&["ottla.trash.volume.percent.max=100"]);
    console.run("topic create orders returns --partitions 1", "");
    console.run("produce orders", "one\ntwo\n");
    console.run("topic delete orders returns", "");

    let trash = console.wait_for("trash?q=ord", |trash| trash["total"] == 1);
    let entry = &trash["rows"][0];
    assert_eq!([&entry["topic"], &entry["class"]], ["orders", "deleted-topic"]);
    assert_eq!(entry["end_offset"], "2");
    assert!(entry["expires_at"].as_i64() > entry["trashed_at"].as_i64(), "{entry}");
}

#[test]
fn rehearsal_has_the_findings_of_the_command_and_a_bounded_size() {
    let console = Console::start(&["broker.rack=a"]);
    console.run("topic create orders --partitions 51", "");

    let picture = console.api("rehearsal");
    assert_eq!(column(&picture["nodes"], "/zone"), json!(["a"]));
    assert_eq!(picture["outcome"], Value::Null);

    let report = console.wait_for("rehearsal?lose=zone%3Da", |body| body["degraded"] == json!([]));
    let outcome = &report["outcome"];
    let findings = outcome["findings"].as_array().unwrap();
    assert_eq!(
        column(&outcome["findings"], "/label"),
        json!(["quorum", "records lost", "offline"])
    );
    assert_eq!(outcome["partition_count"], 51);
    assert_eq!(outcome["partitions"].as_array().unwrap().len(), 50);

    // The number of lost records is unknown if a broker is slow, so that finding is not compared.
    let output = Session::with(&console.node).output("cluster rehearse --lose zone=a", "");
    let printed = String::from_utf8(output.stdout).unwrap();
    for text in [&findings[0]["message"], &findings[2]["message"], &outcome["fixes"][0]["advice"]] {
        assert!(printed.contains(text.as_str().unwrap()), "{text} is not in {printed}");
    }

    for (lose, status, message) in [
        ("9", 404, "no broker or controller 9"),
        ("zone%3Db", 404, "no broker has the rack"),
        ("1,,2", 400, "expected a node id"),
    ] {
        let response = console.get(&format!("/api/rehearsal?lose={lose}"));
        assert!(response.status == status && response.body.contains(message), "{}", response.body);
    }
}
