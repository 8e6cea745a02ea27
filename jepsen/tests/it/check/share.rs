//! Share groups: each anomaly, and the indeterminate operations that look like one.

use jepsen::share::{Acknowledgement, Delivery};
use jepsen::{
    Action, AnomalyKind, CheckOptions, History, Key, Mop, Offset, Record, Recorder, Thread, Value,
    Workload, check,
};

use super::{assert_inconclusive, assert_valid, errors, report, serial};

/// A group whose first record was sent, delivered and accepted, and whose second was sent.
const START: &str = "
    :nemesis info share-group {:keys [1], :delivery-limit 3}
    0 ok send [[:send 1 10]] -> [[:send 1 [0 10]]]
    1 ok share-poll nil -> [[1 0 10 1 nil]]
    1 ok share-acknowledge [[1 0 10 :accept]]
    0 ok send [[:send 1 11]] -> [[:send 1 [1 11]]]";

const DELIVER: &str = "1 ok share-poll nil -> [[1 1 11 1 nil]]";
const ACCEPT: &str = "1 ok share-acknowledge [[1 1 11 :accept]]";
const RELEASE: &str = "1 ok share-acknowledge [[1 1 11 :release]]";
const REDELIVER: &str = "2 ok share-poll nil -> [[1 1 11 2 nil]]";

fn after_start(lines: &[&str]) -> jepsen::Report {
    report(&serial(&format!("{START}\n{}", lines.join("\n"))))
}

#[track_caller]
fn assert_only(report: &jepsen::Report, kind: AnomalyKind, description: &str) {
    assert_eq!(errors(report), [kind.name()], "{report}");
    let found = &report.errors[&kind];
    assert_eq!((found.count, &found.workloads), (1, &[Workload::Share].into()), "{report}");
    assert!(found.examples[0].description.contains(description), "{report}");
}

#[test]
fn released_abandoned_and_refused_records_may_come_again() {
    let refused = "1 fail share-acknowledge [[1 1 11 :accept]]";
    let unknown = "1 info share-acknowledge [[1 1 11 :accept]]";
    for end in [RELEASE, "1 info crash nil", refused, unknown] {
        let report =
            after_start(&[DELIVER, end, REDELIVER, "2 ok share-acknowledge [[1 1 11 :accept]]"]);
        assert_valid(&report);
        assert_eq!(Vec::from_iter(report.workloads.keys()), [&Workload::Share]);
        assert_eq!(report.to_json()["faults"], 0);
    }
}

#[test]
fn acknowledged_send_must_be_delivered() {
    assert_only(&after_start(&[]), AnomalyKind::LostDelivery, "11 was written, but never");
    let unfinished = after_start(&[":nemesis info inconclusive \"interrupted\""]);
    assert_inconclusive(&unfinished, "interrupted");
    assert_eq!(unfinished.unproven[&AnomalyKind::LostDelivery].count, 1);
}

#[test]
fn record_may_vanish_only_after_an_accept_that_could_have_taken_effect() {
    let unknown_release = "1 info share-acknowledge [[1 1 11 :release]]";
    for end in [RELEASE, unknown_release, "", "1 fail share-acknowledge [[1 1 11 :accept]]"] {
        assert_only(&after_start(&[DELIVER, end]), AnomalyKind::LostDelivery, "attempt 1 of 3");
    }
    assert_valid(&after_start(&[DELIVER, "1 info share-acknowledge [[1 1 11 :accept]]"]));
    let open = "1 invoke share-acknowledge [[1 1 11 :accept]]";
    assert_valid(&report(&(serial(&format!("{START}\n{DELIVER}")) + open)));
}

#[test]
fn indeterminate_send_counts_once_it_is_delivered() {
    let sent = [DELIVER, ACCEPT, "3 info send [[:send 1 12]]"].join("\n");
    assert_valid(&after_start(&[&sent]));
    let delivered = after_start(&[&sent, "1 ok share-poll nil -> [[1 2 12 1 nil]]"]);
    assert_only(&delivered, AnomalyKind::LostDelivery, "value 12");
}

#[test]
fn record_may_vanish_at_the_delivery_limit() {
    let twice = [DELIVER, RELEASE, REDELIVER].join("\n");
    assert_only(&after_start(&[&twice]), AnomalyKind::LostDelivery, "attempt 2 of 3");
    assert_valid(&after_start(&[&twice, "1 ok share-poll nil -> [[1 1 11 3 nil]]", RELEASE]));
}

#[test]
fn record_that_unrecorded_fetches_could_have_exhausted_is_undecided() {
    let (unknown, reason) = ("3 info share-poll nil", "value 11 of key 1 was lost, or reached");
    assert_inconclusive(&after_start(&[DELIVER, RELEASE, REDELIVER, unknown]), reason);
    // No poll returned the first delivery, so the third may have been missed too.
    assert_inconclusive(&after_start(&[REDELIVER]), reason);
    for too_few in [[DELIVER, RELEASE, unknown], [DELIVER, REDELIVER, "3 fail share-poll nil"]] {
        assert_only(&after_start(&too_few), AnomalyKind::LostDelivery, "value 11");
    }
    let earlier = report(&serial(&[unknown, START, DELIVER, REDELIVER].join("\n")));
    assert_only(&earlier, AnomalyKind::LostDelivery, "value 11");
}

#[test]
fn poll_without_prefetch_must_not_begin_after_the_confirmation() {
    let late = after_start(&[DELIVER, ACCEPT, REDELIVER]);
    assert_only(&late, AnomalyKind::Redelivered, "value 11 at offset 1");
    let overlapping = format!(
        "{}2 invoke share-poll nil\n{}2 ok share-poll [[1 1 11 2 nil]]",
        serial(&format!("{START}\n{DELIVER}")),
        serial(ACCEPT)
    );
    assert_valid(&report(&overlapping));
}

/// An accept that is confirmed at time 50, and a later poll that returns the record again.
fn prefetched(fetched: i64) -> History {
    let (mut recorder, key) = (Recorder::new(2), Key(1));
    recorder.share_group(0, &[key], 10);
    let records = [0, 1].map(|at| Record { offset: Offset(at), value: Value(10 + at) });
    let sends = records.iter().map(|record| Mop::send(key, record.value)).collect();
    let send = recorder.invoke(Thread(0), 10, Action::Send(sends));
    recorder.ok(send, 20);
    let mut poll = recorder.invoke(Thread(0), 20, Action::share_poll());
    poll.delivered(&records.map(|record| Delivery::new(key, record, 1, Some(5))));
    recorder.ok(poll, 30);
    let accepts = records.map(|record| Acknowledgement::accept(key, record));
    let accept = recorder.invoke(Thread(0), 40, Action::share_acknowledge(&accepts));
    recorder.ok(accept, 50);
    let mut poll = recorder.invoke(Thread(1), 60, Action::share_poll());
    poll.delivered(&[Delivery::new(key, records[1], 2, Some(fetched))]);
    recorder.ok(poll, 70);
    recorder.finish(80).unwrap()
}

#[test]
fn prefetched_record_counts_from_its_fetch_in_every_format() {
    let reports = |fetched| {
        let history = prefetched(fetched);
        let read = |text: String| History::read(text.as_bytes()).unwrap();
        [read(history.to_edn()), read(history.to_json()), history]
            .map(|history| check(&history, &CheckOptions::default()))
    };
    [35, 45, 50].into_iter().flat_map(reports).for_each(|report| assert_valid(&report));
    for report in reports(51) {
        assert_only(&report, AnomalyKind::Redelivered, "with count 2");
        let accept = &report.errors[&AnomalyKind::Redelivered].examples[0].operations[0].text;
        assert!(accept.starts_with(":share-acknowledge [... [1 1 11 "), "{accept}");
        assert!(report.to_html("", &[]).contains("redelivered"));
    }
}

#[test]
fn delivered_value_must_have_been_sent_to_its_offset() {
    let with = |lines: &str| after_start(&[DELIVER, ACCEPT, lines]);
    let deliver = "1 ok share-poll nil -> [[1 2 12 1 nil]]
                   1 ok share-acknowledge [[1 2 12 :accept]]";
    assert_only(&with(deliver), AnomalyKind::PhantomRead, "was never sent");
    let early = format!("{deliver}\n0 info send [[:send 1 12]]");
    assert_only(&with(&early), AnomalyKind::PhantomRead, "had not been sent yet");
    let failed = format!("0 fail send [[:send 1 12]]\n{deliver}");
    assert_only(&with(&failed), AnomalyKind::AbortedRead, "value 12");
    let twice = "1 ok share-poll nil -> [[1 2 11 1 nil]]";
    assert_only(&with(twice), AnomalyKind::Duplicate, "value 11 is at offsets 1 and 2");
    let replaced = format!("0 info send [[:send 1 12]]\n{}", deliver.replace("1 2 12", "1 1 12"));
    assert_only(&with(&replaced), AnomalyKind::InconsistentOffsets, "values 11 and 12");
}

#[test]
fn history_that_proves_too_little_is_inconclusive() {
    let unconfirmed = START.replace("1 ok share-ack", "1 info share-ack");
    let unconfirmed = [&unconfirmed, DELIVER, "1 info share-acknowledge [[1 1 11 :accept]]"];
    assert_inconclusive(&report(&serial(&unconfirmed.join("\n"))), "0 of 2 acknowledgements");
    let untimed = after_start(&[DELIVER, ACCEPT, "2 ok share-poll nil -> [[1 1 11 2 5]]"]);
    assert_inconclusive(&untimed, "needs a :time");
    let undeclared = "0 info send [[:send 2 5]]\n1 ok share-poll nil -> [[2 0 5 1 nil]]";
    assert_inconclusive(&after_start(&[DELIVER, ACCEPT, undeclared]), "declares key 2");
    let malformed = after_start(&[DELIVER, "1 ok share-acknowledge [[1 1 11 :take]]"]);
    assert_inconclusive(&malformed, "was not checked");
}

#[test]
fn malformed_entry_in_a_file_is_an_error_with_its_line() {
    let invoke = "{:type :invoke, :process 0, :f :share-poll}\n";
    let polls = ["nil", "[[1 0 10]]", "[[1 0 10 0 nil]]", "[[1 0 10 1 :now]]"]
        .map(|value| format!("{{:type :ok, :process 0, :f :share-poll, :value {value}}}"));
    let others = [
        "{:type :invoke, :process 1, :f :share-acknowledge, :value [[1 0 10]]}",
        "{:type :info, :process :nemesis, :f :share-group, :value {:keys [1]}}",
    ];
    for line in polls.iter().map(String::as_str).chain(others) {
        let error = History::read(format!("{invoke}{line}").as_bytes()).unwrap_err();
        assert!(error.line == 2 && error.problem.starts_with(":value is not"), "{line}: {error}");
    }
}
