//! The model's histories are valid, each mutation of one is detected, and no history panics.

use std::cell::RefCell;
use std::collections::BTreeSet;

use jepsen::transactions::Anomaly::{self, *};
use jepsen::transactions::{
    Event, History, Outcome, Protocol, Reader, Source, TransactionNumber, check,
};
use jepsen::{Key, Offset, Process, Record, Value};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::TestRunner;

use super::model::run;

/// Changes a valid history at a place that the index picks, or returns `None` if there is none.
type Mutation = fn(&mut Vec<Event>, Index) -> Option<()>;

const MUTATIONS: &[(Anomaly, Mutation)] = &[
    (Malformed, |events, at| {
        events
            .insert(0, pick(events.iter().filter(|e| matches!(e, Event::End { .. })), at)?.clone());
        Some(())
    }),
    (EmptyHistory, |events, _| {
        events.clear();
        Some(())
    }),
    (InconsistentOffsets, |events, at| {
        let (key, records) = final_read(events, at)?;
        let record = Record { value: records[1].value, ..records[0] };
        events.push(poll(key, record));
        Some(())
    }),
    (Duplicate, |events, at| {
        let (_, records) = final_read(events, at)?;
        records.push(Record { offset: Offset(i64::MAX), ..*at.get(records) });
        Some(())
    }),
    (PhantomRead, |events, at| {
        at.get_mut(final_read(events, at)?.1).value = Value(-1);
        Some(())
    }),
    (AbortedRead, |events, at| {
        let victim = pick(committed(events), at)?;
        events[victim.end] = Event::End { transaction: victim.number, outcome: Outcome::Aborted };
        Some(())
    }),
    (UncommittedRead, |events, at| {
        let (send, key, record) = *at.get(&pick(committed(events), at)?.sends);
        events.insert(send + 1, poll(key, record));
        Some(())
    }),
    (LostTransaction, |events, at| {
        pick(committed(events), at)?.sends.iter().for_each(|send| lose(events, send.2.value));
        Some(())
    }),
    (TornTransaction, |events, at| {
        let value = at.get(&pick(committed(events), at)?.sends).2.value;
        lose(events, value);
        Some(())
    }),
    (TornTransaction, |events, at| {
        let victim = pick(committed(events), at)?;
        events[victim.end] = Event::End { transaction: victim.number, outcome: Outcome::Unknown };
        lose(events, at.get(&victim.sends).2.value);
        Some(())
    }),
    (LostWrite, |events, at| {
        let plain = events.iter().filter_map(|event| match event {
            Event::PlainSend { value, .. } => Some(*value),
            _ => None,
        });
        let value = pick(plain, at)?;
        lose(events, value);
        Some(())
    }),
    (PollSkip, |events, at| {
        let records = polled(events, at)?;
        records.remove(at.index(records.len() - 1));
        Some(())
    }),
    (NonmonotonicPoll, |events, at| polled(events, at).map(|records| records.swap(0, 1))),
    (NonmonotonicSend, |events, at| {
        let same_key = committed(events).into_iter().filter(|t| t.sends[0].1 == t.sends[1].1);
        let victim = pick(same_key, at)?;
        events.swap(victim.sends[0].0, victim.sends[1].0);
        Some(())
    }),
    (OffsetWithoutOutput, |events, _| final_offset(events)?.as_mut().map(|offset| offset.0 += 999)),
    (OutputWithoutOffset, |events, _| final_offset(events)?.take().map(drop)),
    (ReprocessedInput, |events, at| repeat_source(events, at)),
    (SkippedInput, |events, at| repeat_source(events, at)),
    (UnfencedWrite, |events, _| {
        check(&events.iter().cloned().collect()).found(WriteCycle).next()?;
        for event in events {
            if let Event::Begin { transactional_id, .. } = event {
                transactional_id.clear();
            }
        }
        Some(())
    }),
    (CircularRead, |events, at| {
        let all = committed(events);
        let pair = pick(all.windows(2), at)?;
        events.retain(|event| {
            !matches!(event, Event::End { transaction, .. }
                if pair.iter().any(|victim| victim.number == *transaction))
        });
        for (reader, writer) in [(&pair[0], &pair[1]), (&pair[1], &pair[0])] {
            let (reader, (_, key, record)) = (Reader::Transaction(reader.number), writer.sends[0]);
            events.push(Event::Poll { reader, key, from: None, records: vec![record] });
        }
        Some(())
    }),
];

fn choices() -> impl Strategy<Value = Vec<u32>> {
    vec(any::<u32>(), 20..400)
}

/// Runs a property, and returns the union of the anomalies that its cases exercised.
fn exercised<S: Strategy>(
    cases: u32,
    strategy: S,
    property: impl Fn(S::Value) -> Result<Vec<Anomaly>, TestCaseError>,
) -> BTreeSet<Anomaly> {
    let all = RefCell::new(BTreeSet::new());
    let config = ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(cases) };
    let result = TestRunner::new(config)
        .run(&strategy, |case| property(case).map(|found| all.borrow_mut().extend(found)));
    result.unwrap_or_else(|error| panic!("{error}"));
    all.into_inner()
}

#[test]
fn histories_of_protocol_2_are_valid_despite_interleaved_writes() {
    let allowed = exercised(128, choices(), |choices| {
        let history = run(&choices, Protocol::V2);
        let verdict = check(&history);
        prop_assert!(verdict.valid() && verdict.excused.is_empty(), "{verdict}");
        Ok(verdict.allowed.into_keys().collect())
    });
    assert_eq!(allowed, [WriteCycle, MixedCycle].into());
}

#[test]
fn violations_of_protocol_1_are_excused_only_with_evidence() {
    let excused = exercised(256, choices(), |choices| {
        let history = run(&choices, Protocol::V1);
        let verdict = check(&history);
        prop_assert!(verdict.valid(), "{verdict}");
        let events = history.events().iter().filter(|e| !matches!(e, Event::LateEnd { .. }));
        let unexplained: History = events.cloned().collect();
        let errors = check(&unexplained).errors;
        prop_assert!(verdict.excused.keys().all(|anomaly| errors.contains_key(anomaly)));
        Ok(verdict.excused.into_keys().collect())
    });
    assert!(excused.is_superset(&[AbortedRead, TornTransaction, ReprocessedInput].into()));
}

#[test]
fn every_mutation_is_detected() {
    let detected = exercised(48, (choices(), any::<Index>()), |(choices, at)| {
        let valid = run(&choices, Protocol::V2);
        let mut detected = Vec::new();
        for (anomaly, mutate) in MUTATIONS {
            let mut events = valid.events().to_vec();
            if mutate(&mut events, at).is_some() {
                let history = events.into_iter().collect();
                let verdict = check(&history);
                prop_assert!(verdict.errors.contains_key(anomaly), "no {anomaly} in {verdict}");
                detected.push(*anomaly);
            }
        }
        Ok(detected)
    });
    let errors = Anomaly::ALL.iter().copied().filter(|anomaly| !anomaly.allowed());
    assert_eq!(detected, errors.collect());
}

#[test]
fn scrambled_histories_do_not_panic() {
    let edits = vec((any::<Index>(), any::<Index>(), 0..4), 1..60);
    let found = exercised(128, (choices(), edits), |(choices, edits)| {
        let mut events = run(&choices, Protocol::V1).events().to_vec();
        for (a, b, kind) in edits {
            let (from, to) = (a.index(events.len()), b.index(events.len()));
            match (kind, &mut events[from]) {
                (0, Event::Poll { records, .. } | Event::FinalRead { records, .. }) => {
                    let extremes = [i64::MAX, i64::MIN].map(Offset);
                    records.extend(extremes.map(|offset| Record { offset, value: Value(3) }));
                }
                (1, _) => events[to] = events[from].clone(),
                _ => events.swap(from, to),
            }
        }
        let history = events.into_iter().collect();
        let verdict = check(&history);
        prop_assert_eq!(verdict.to_string().starts_with("valid"), verdict.valid());
        Ok(verdict.errors.into_keys().collect())
    });
    assert!(found.contains(&Malformed));
}

/// A committed transaction with at least two sends.
struct Victim {
    number: TransactionNumber,
    end: usize,
    /// The position of each send, with its record in the final read.
    sends: Vec<(usize, Key, Record)>,
}

fn committed(events: &[Event]) -> Vec<Victim> {
    let final_records = events.iter().flat_map(|event| match event {
        Event::FinalRead { records, .. } => &records[..],
        _ => &[],
    });
    let final_records: Vec<_> = final_records.collect();
    let victims = events.iter().enumerate().filter_map(|(end, event)| {
        let Event::End { transaction: number, outcome: Outcome::Committed } = *event else {
            return None;
        };
        let sends = (number.0..end).filter_map(|send| match events[send] {
            Event::Send { transaction, key, value, .. } if transaction == number => {
                Some((send, key, **final_records.iter().find(|record| record.value == value)?))
            }
            _ => None,
        });
        Some(Victim { number, end, sends: sends.collect() })
    });
    victims.filter(|victim| victim.sends.len() > 1).collect()
}

fn pick<T>(items: impl IntoIterator<Item = T>, at: Index) -> Option<T> {
    let mut items: Vec<_> = items.into_iter().collect();
    (!items.is_empty()).then(|| items.swap_remove(at.index(items.len())))
}

fn poll(key: Key, record: Record) -> Event {
    let reader = Reader::Process(Process::Client(u64::MAX));
    Event::Poll { reader, key, from: None, records: vec![record] }
}

/// A final read of at least two records.
fn final_read(events: &mut [Event], at: Index) -> Option<(Key, &mut Vec<Record>)> {
    let reads = events.iter_mut().filter_map(|event| match event {
        Event::FinalRead { key, records } if records.len() > 1 => Some((*key, records)),
        _ => None,
    });
    pick(reads, at)
}

/// A poll of at least two records.
fn polled(events: &mut [Event], at: Index) -> Option<&mut Vec<Record>> {
    let polls = events.iter_mut().filter_map(|event| match event {
        Event::Poll { records, .. } if records.len() > 1 => Some(records),
        _ => None,
    });
    pick(polls, at)
}

fn final_offset(events: &mut [Event]) -> Option<&mut Option<Offset>> {
    events.iter_mut().find_map(|event| match event {
        Event::FinalOffset { offset, .. } => Some(offset),
        _ => None,
    })
}

/// Removes a value from the final reads. The model's values are unique across keys.
fn lose(events: &mut [Event], value: Value) {
    for event in events {
        if let Event::FinalRead { records, .. } = event {
            records.retain(|record| record.value != value);
        }
    }
}

/// Makes the pipeline transform one input record twice, in place of the next.
fn repeat_source(events: &mut [Event], at: Index) -> Option<()> {
    let source_of = |send: usize| -> Option<Source> {
        let Event::Send { source, .. } = events[send] else { return None };
        source
    };
    let pairs = committed(events).into_iter();
    let (first, second) =
        pick(pairs.filter_map(|t| Some((source_of(t.sends[0].0)?, t.sends[1].0))), at)?;
    let Event::Send { source, .. } = events.get_mut(second)? else { return None };
    *source = Some(first);
    Some(())
}
