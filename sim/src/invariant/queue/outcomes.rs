//! The fate of each record: it was accepted, or else rejected or exhausted and then dead-lettered.

use std::{collections::BTreeMap, str::FromStr, time::Duration};

use client::ConsumerRecord;
use protocol::{
    Offset, PartitionIndex, TopicPartition,
    api::share_fetch::{ACKNOWLEDGE_ACCEPT, ACKNOWLEDGE_REJECT},
};

use super::{Outcome, QueueModel, RecordHistory, deliveries::Lock};
use crate::{
    property::{
        ACQUIRED_RANGES_VALID, DEAD_LETTERS_MATCH, NO_RECORD_SKIPPED, Verdict, Violation, demand,
    },
    workload::queue::{GROUP, history::Position},
};

/// The evidence on one offset.
#[derive(Default)]
struct Fate<'a> {
    /// `None` for a marker, an aborted record, or an offset beyond the log.
    original: Option<&'a ConsumerRecord>,
    is_finished: bool,
    letters: Vec<&'a ConsumerRecord>,
}

pub(super) fn check(
    model: &QueueModel<'_>,
    logs: &BTreeMap<TopicPartition, Vec<ConsumerRecord>>,
    ends: &BTreeMap<TopicPartition, Offset>,
    dead_letters: &[ConsumerRecord],
) -> Result<(), Violation> {
    let mut fates: BTreeMap<_, _> = model.records.keys().map(|at| (*at, Fate::default())).collect();
    for record in logs.values().flatten() {
        let fate = fates.entry((record.partition.partition, record.offset)).or_default();
        (fate.original, fate.is_finished) = (Some(record), record.offset < ends[&record.partition]);
    }
    for letter in dead_letters {
        // Without these headers, it is the letter of no record.
        let partition = PartitionIndex(header(letter, "partition").unwrap_or(-1));
        let offset = Offset(header(letter, "offset").unwrap_or(-1));
        fates.entry((partition, offset)).or_default().letters.push(letter);
    }
    let unseen = RecordHistory::default();
    fates.iter().try_for_each(|(at, fate)| {
        model.explain(*at, check_fate(model, *at, model.records.get(at).unwrap_or(&unseen), fate))
    })
}

fn check_fate(
    model: &QueueModel<'_>,
    at: Position,
    record: &RecordHistory<'_>,
    Fate { original, is_finished, letters }: &Fate<'_>,
) -> Verdict {
    for delivery in &record.deliveries {
        demand!(
            delivery.value == original.map(|it| &it.value),
            ACQUIRED_RANGES_VALID,
            "{delivery} has {:?}, but the committed log has {original:?}",
            delivery.value
        );
    }
    let may_have = |kind| {
        record.acknowledgements.iter().any(|it| it.kind == kind && it.outcome != Outcome::Refused)
    };
    let certainly_has = |kind| {
        let mut locks = record.deliveries.iter().map(|it| Lock::of(model, record, it));
        locks.any(|lock| lock.ended_by.is_some_and(|ack| ack.kind == kind))
    };
    let limit = usize::from(model.settings.delivery_limit.unsigned_abs());
    let attempts = model.attempts_max(at, record, Duration::MAX);
    for letter in letters {
        demand!(
            !certainly_has(ACKNOWLEDGE_ACCEPT),
            DEAD_LETTERS_MATCH,
            "it was accepted under a live lock, but has the dead letter {letter:?}"
        );
        let count = header(letter, "delivery.count").unwrap_or(0);
        demand!(
            (1..=attempts.min(limit)).contains(&count)
                && (count == limit || may_have(ACKNOWLEDGE_REJECT)),
            DEAD_LETTERS_MATCH,
            "no reject and none of at most {attempts} deliveries explain {letter:?}"
        );
        demand!(
            original.is_some_and(|original| is_letter_of(model, letter, original)),
            DEAD_LETTERS_MATCH,
            "{letter:?} is not the dead letter of {original:?}"
        );
    }
    if !is_finished {
        return Ok(());
    }
    let is_accepted = may_have(ACKNOWLEDGE_ACCEPT) && !certainly_has(ACKNOWLEDGE_REJECT);
    demand!(
        is_accepted || may_have(ACKNOWLEDGE_REJECT) || attempts >= limit,
        NO_RECORD_SKIPPED,
        "it is finished without an accept or a reject, after at most {attempts} deliveries"
    );
    demand!(
        is_accepted || !letters.is_empty() || !model.settings.has_dead_letters,
        DEAD_LETTERS_MATCH,
        "it is finished without an accept, but has no dead letter"
    );
    Ok(())
}

fn is_letter_of(
    model: &QueueModel<'_>,
    letter: &ConsumerRecord,
    original: &ConsumerRecord,
) -> bool {
    let own_headers = &letter.headers
        [..letter.headers.partition_point(|(key, _)| !key.starts_with("__dlq.errors."))];
    let has_contents = match model.settings.copies_records {
        true => {
            (&letter.key, &letter.value, header(letter, "timestamp"), own_headers)
                == (
                    &original.key,
                    &original.value,
                    Some(original.timestamp.0),
                    &original.headers[..],
                )
        }
        false => letter.key.is_none() && letter.value.is_none() && own_headers.is_empty(),
    };
    let text = |name| header::<String>(letter, name);
    has_contents
        && text("topic").as_deref() == Some(model.topic.as_str())
        && text("group").as_deref() == Some(GROUP)
        && text("message").is_some()
}

fn header<T: FromStr>(letter: &ConsumerRecord, name: &str) -> Option<T> {
    let mut headers = letter.headers.iter();
    let (_, value) = headers.find(|(key, _)| key.strip_prefix("__dlq.errors.") == Some(name))?;
    std::str::from_utf8(value.as_ref()?).ok()?.parse().ok()
}
