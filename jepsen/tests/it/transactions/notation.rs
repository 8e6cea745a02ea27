//! A short notation for histories, with events separated by `;`.
//!
//! `T` is a transaction, `K` a key, `V` a value and `O` an offset. There is one group.
//!
//! | notation | event |
//! |---|---|
//! | `begin T [ID [PROTOCOL [PROCESS]]]` | by default with its own id, in protocol 2 |
//! | `send T K V [from K V]`, `plain K V`, `ack K V O`, `offset T K O` | sends |
//! | `request T`, `committed T`, `aborted T`, `unknown T` | `commit T` is the first two |
//! | `poll T K [from O] V@O..`, `fetch K O` | `T` is `-` outside a transaction |
//! | `pipeline K`, `final K V@O..`, `final-offset K [O]` | |
//! | `late commit T T`, `late abort T T` | the second is the one that it was meant for |

use jepsen::transactions::{
    Anomaly, Event, Findings, Group, History, Outcome, Protocol, Reader, Source, TransactionNumber,
    check,
};
use jepsen::{Key, Offset, Process, Record, Value};

pub(super) const GROUP: Group = Group(0);

pub(super) fn history(text: &str) -> History {
    let steps = text.split(';').map(|step| step.split_whitespace().collect::<Vec<_>>());
    steps
        .flat_map(|words| match words[..] {
            [] => vec![],
            ["commit", t] => vec![event(&["request", t]), event(&["committed", t])],
            _ => vec![event(&words)],
        })
        .collect()
}

/// Asserts exactly which anomalies are errors, excused and allowed.
#[track_caller]
pub(super) fn assert_verdict(
    text: &str,
    errors: &[Anomaly],
    excused: &[Anomaly],
    allowed: &[Anomaly],
) {
    let history = history(text);
    let verdict = check(&history);
    let kinds = |findings: &Findings<'_>| findings.keys().copied().collect::<Vec<_>>();
    let found = [&verdict.errors, &verdict.excused, &verdict.allowed].map(kinds);
    assert_eq!(found, [errors, excused, allowed], "{text}\n{verdict}");
    assert_eq!(verdict.valid(), errors.is_empty());
}

#[track_caller]
pub(super) fn assert_errors(text: &str, errors: &[Anomaly]) {
    assert_verdict(text, errors, &[], &[]);
}

fn event(words: &[&str]) -> Event {
    let number = |word: &str| TransactionNumber(word.parse().unwrap());
    let key = |word: &str| Key(word.parse().unwrap());
    let value = |word: &str| Value(word.parse().unwrap());
    let offset = |word: &str| Offset(word.parse().unwrap());
    let records = |words: &[&str]| -> Vec<Record> {
        let pairs = words.iter().map(|word| word.split_once('@').unwrap());
        pairs.map(|(v, o)| Record { offset: offset(o), value: value(v) }).collect()
    };
    let end = |t, outcome| Event::End { transaction: number(t), outcome };
    let group = GROUP;
    match *words {
        ["begin", t, ref rest @ ..] => Event::Begin {
            transaction: number(t),
            transactional_id: (*rest.first().unwrap_or(&t)).to_owned(),
            protocol: if rest.get(1) == Some(&"v1") { Protocol::V1 } else { Protocol::V2 },
            process: Process::Client(rest.get(2).map_or(0, |word| word.parse().unwrap())),
        },
        ["send", t, k, v, ref rest @ ..] => {
            let source = rest.get(1..).map(|from| Source::new(group, key(from[0]), value(from[1])));
            Event::Send { transaction: number(t), key: key(k), value: value(v), source }
        }
        ["plain", k, v] => Event::PlainSend { key: key(k), value: value(v) },
        ["ack", k, v, o] => {
            Event::Acknowledge { key: key(k), value: value(v), offset: Some(offset(o)) }
        }
        ["offset", t, k, o] => {
            Event::SendOffset { transaction: number(t), group, key: key(k), offset: offset(o) }
        }
        ["request", t] => Event::RequestCommit { transaction: number(t) },
        ["committed", t] => end(t, Outcome::Committed),
        ["aborted", t] => end(t, Outcome::Aborted),
        ["unknown", t] => end(t, Outcome::Unknown),
        ["poll", t, k, ref rest @ ..] => {
            let reader = match t {
                "-" => Reader::Process(Process::Client(9)),
                _ => Reader::Transaction(number(t)),
            };
            let (from, rest) = match rest {
                ["from", o, rest @ ..] => (Some(offset(o)), rest),
                _ => (None, rest),
            };
            Event::Poll { reader, key: key(k), from, records: records(rest) }
        }
        ["fetch", k, o] => Event::FetchOffset { group, key: key(k), offset: offset(o) },
        ["pipeline", k] => Event::Pipeline { group, key: key(k) },
        ["final", k, ref rest @ ..] => Event::FinalRead { key: key(k), records: records(rest) },
        ["final-offset", k, ref rest @ ..] => {
            Event::FinalOffset { group, key: key(k), offset: rest.first().map(|o| offset(o)) }
        }
        ["late", kind, t, meant_for] => Event::LateEnd {
            transaction: number(t),
            meant_for: number(meant_for),
            committed: kind == "commit",
        },
        _ => panic!("unknown notation: {words:?}"),
    }
}
