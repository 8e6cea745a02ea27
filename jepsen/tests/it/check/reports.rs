//! The verdict for terminals, programs and browsers.

use jepsen::edn::Edn;
use jepsen::{AnomalyKind, CheckOptions, History, Recorder, Report, check};
use serde_json::json;

use super::{report, serial};

/// A lost write among 40 polled records, under one fault.
fn lost_write() -> Report {
    let mut lines =
        vec![":type :info, :process :nemesis, :f :start-kill, :value \"n1\"".to_owned()];
    let mut add = |process: u8, f: &str, invoked: String, completed: String| {
        for (kind, value) in [("invoke", invoked), ("ok", completed)] {
            lines.push(format!(":type :{kind}, :process {process}, :f :{f}, :value [{value}]"));
        }
    };
    for n in 0..40 {
        add(0, "send", format!("[:send 1 {}]", 100 + n), format!("[:send 1 [{n} {}]]", 100 + n));
    }
    let records: String =
        (0..40).filter(|n| *n != 20).map(|n| format!("[{n} {}]", 100 + n)).collect();
    add(1, "poll", "[:poll]".to_owned(), format!("[:poll {{1 [{records}]}}]"));
    let timed =
        lines.iter().enumerate().map(|(at, line)| format!("{{:time {at}000000, {line}}}\n"));
    check(&History::read(timed.collect::<String>().as_bytes()).unwrap(), &CheckOptions::default())
}

#[test]
fn terminal_shows_the_records_around_a_loss() {
    let expected = "\
invalid: 41 operations in 82 ms, 1 fault

workload            ok    failed indeterminate
assign              41         0             0

lost-write: 1 in assign. A record was written, but consumers that reached its offset did not find it.
  key 1: value 120 was written at offset 20 and never polled, but a poll returned offset 21
    #42 (line 43) process 0 ok :send [[:send 1 [20 120]]]
    #82 (line 83) process 1 ok :poll [[:poll {1 [... [17 117] [18 118] [19 119] [21 121] [22 122] [23 123] ...]}]]
unseen: 1 in assign.";
    let text = lost_write().to_string();
    assert!(text.starts_with(expected), "{text}");
}

#[test]
fn json_has_the_verdict_and_the_counts() {
    let json = lost_write().to_json();
    assert_eq!(json["verdict"], "invalid");
    let anomalies =
        json!({"lost-write": 1, "unseen": 1, "nonlinearizable-log": 1, "int-poll-skip": 1});
    assert_eq!(json["anomalies"], anomalies);
    assert_eq!(json["workloads"]["assign"]["writes"]["ok"], 40);
    assert_eq!(json["examples"][0]["operations"][0]["line"], 43);
    assert_eq!(report("").to_json()["anomalies"], json!({}));
}

#[test]
fn page_has_charts_faults_and_evidence_and_loads_nothing() {
    let page = lost_write().to_html("a run", &[("acks".to_owned(), "all".to_owned())]);
    let parts = [
        "<title>invalid: a run</title>",
        r#"aria-label="operations per second""#,
        r#"aria-label="latency""#,
        "<title>kill n1</title>",
        r##"<a href="#error-lost-write-0">"##,
        r#"<article id="error-lost-write-0">"#,
        "[[:send 1 [20 120]]]",
        "<th>acks</th>",
    ];
    for part in parts {
        assert!(page.contains(part), "{part}");
    }
    assert!(!["<script", "src=", "url(", "://"].iter().any(|part| page.contains(part)));
    assert!(report(&serial("0 ok write 1")).to_html("", &[]).contains("no times to plot"));
}

#[test]
fn text_from_the_history_stays_text() {
    let text = r#""<img src=x>&\u001b[2J\u202e\n""#;
    let report = report(&serial(&format!(
        ":nemesis info start-<img> {text}, :time 5
         :nemesis info inconclusive {text}, :time 9
         0 fail send [[:send 1 10]], :error {text}
         1 ok poll [[:poll]] -> [[:poll {{1 [[0 10]]}}]]
         2 ok <img> nil"
    )));
    let page = report.to_html("<img>\u{1b}", &[("<img>".to_owned(), "\"><img>".to_owned())]);
    assert!(!page.contains("<img") && page.matches("&lt;img").count() >= 10);
    for output in [page, report.to_string(), report.to_json().to_string()] {
        assert!(!output.contains(['\u{1b}', '\u{202e}']), "{output}");
    }
}

#[test]
fn report_does_not_grow_with_the_findings_or_the_faults() {
    let phantoms: String = (0..2000).map(|n| format!("[{n} {n}]")).collect();
    let report = report(&serial(&format!("1 ok poll [[:poll]] -> [[:poll {{1 [{phantoms}]}}]]")));
    assert_eq!(report.errors[&AnomalyKind::PhantomRead].count, 2000);
    assert!(report.to_html("", &[]).len() < 20_000 && report.to_string().len() < 1000);

    let page_size = |faults: i64| {
        let mut recorder = Recorder::new(1);
        (0..faults).for_each(|n| recorder.nemesis(n, &format!("fault-{n}"), Edn::Nil));
        check(&recorder.finish(faults).unwrap(), &CheckOptions::default()).to_html("", &[]).len()
    };
    assert!(page_size(4000) < page_size(1000) + 1000);
}

#[test]
fn every_anomaly_is_documented() {
    let page = include_str!("../../../../docs/reference/anomalies.md");
    for kind in AnomalyKind::ALL {
        assert!(page.contains(&format!("| `{kind}` |")), "{kind}");
    }
}
