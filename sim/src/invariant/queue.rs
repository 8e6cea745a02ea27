//! The guarantees of a share group, checked against the times of its requests and responses.
//!
//! A request takes effect between its two times, or at any later time if it has no response. The
//! checks therefore compare a response's time only with another request's time of sending.
//!
//! | module | checks |
//! |---|---|
//! | this one | `acquired-ranges-valid`, for each response |
//! | `deliveries` | `one-record-holder`, `delivery-counts` and `no-delivery-after-accept` |
//! | `outcomes` | `no-record-skipped` and `dead-letters-match`, once the lag is 0 |

mod deliveries;
mod outcomes;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, fmt, time::Duration};

use bytes::Bytes;
use client::ConsumerRecord;
use protocol::{ErrorCode, LeaderEpoch, Offset, TopicName, TopicPartition};

use crate::{
    property::{ACQUIRED_RANGES_VALID, Finding, Verdict, Violation, demand},
    workload::queue::{
        QueueSettings,
        history::{Exchange, Position, Reply},
    },
};

/// The history of a queue, ordered by record.
pub(crate) struct QueueModel<'a> {
    topic: &'a TopicName,
    settings: QueueSettings,
    history: &'a [Exchange],
    records: BTreeMap<Position, RecordHistory<'a>>,
    /// The fetches without a response. Each may have acquired any record once.
    lost_fetches: Vec<&'a Exchange>,
    /// For each session, a time until which the broker has kept it.
    open_until: BTreeMap<usize, Duration>,
}

#[derive(Default)]
struct RecordHistory<'a> {
    deliveries: Vec<Delivery<'a>>,
    acknowledgements: Vec<Acknowledgement<'a>>,
}

/// A request, as far as it concerns one partition.
#[derive(Clone, Copy)]
struct Call<'a> {
    /// Its index in the history, which the debug log has too.
    index: usize,
    request: &'a Exchange,
    /// `Duration::MAX` if it has no response.
    received_at: Duration,
    leader_epoch: Option<LeaderEpoch>,
}

#[derive(Debug)]
struct Delivery<'a> {
    count: i16,
    call: Call<'a>,
    value: Option<&'a Option<Bytes>>,
}

#[derive(Debug)]
struct Acknowledgement<'a> {
    /// An `ACKNOWLEDGE_*` constant.
    kind: i8,
    outcome: Outcome,
    call: Call<'a>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// It has had no effect if the record was already below the start offset.
    Confirmed,
    Refused,
    Unknown,
}

impl<'a> QueueModel<'a> {
    pub(crate) fn new(
        topic: &'a TopicName,
        settings: QueueSettings,
        history: &'a [Exchange],
    ) -> Self {
        let mut records = BTreeMap::<Position, RecordHistory<'a>>::new();
        let mut open_until = BTreeMap::new();
        for (index, request) in history.iter().enumerate() {
            let reply = request.reply.as_ref();
            let partition = |at: Position| reply.and_then(|reply| reply.partitions.get(&at.0));
            let call = |at| Call {
                index,
                request,
                received_at: reply.map_or(Duration::MAX, |reply| reply.at),
                leader_epoch: partition(at).and_then(|it| it.leader_epoch),
            };
            let has_failed = reply.is_some_and(|reply| !reply.error.is_none());
            for (&at, &kind) in &request.acknowledgements {
                let outcome = match partition(at).map(|it| it.acknowledge_error) {
                    _ if has_failed => Outcome::Refused,
                    Some(ErrorCode::None) => Outcome::Confirmed,
                    Some(ErrorCode::InvalidRecordState | ErrorCode::InvalidRequest) => {
                        Outcome::Refused
                    }
                    _ => Outcome::Unknown,
                };
                let acknowledgement = Acknowledgement { kind, outcome, call: call(at) };
                records.entry(at).or_default().acknowledgements.push(acknowledgement);
            }
            for (at, count) in reply.map(Reply::acquired).unwrap_or_default() {
                let value = partition(at).and_then(|it| it.values.get(&at.1));
                let delivery = Delivery { count, call: call(at), value };
                records.entry(at).or_default().deliveries.push(delivery);
            }
            if reply.is_some() && !has_failed {
                open_until.insert(request.session, request.sent_at);
            }
        }
        let lost = history.iter().filter(|it| it.fetch.is_some() && it.reply.is_none());
        Self { topic, settings, history, records, lost_fetches: lost.collect(), open_until }
    }

    /// Checks the guarantees that hold at any time.
    pub(crate) fn check_deliveries(&self) -> Result<(), Violation> {
        for (index, request) in self.history.iter().enumerate() {
            check_ranges(request).map_err(|Finding { property, details }| Violation {
                property,
                partition: None,
                details: format!("request {index}: {details}: {request:?}"),
            })?;
        }
        self.records
            .iter()
            .try_for_each(|(at, record)| self.explain(*at, deliveries::check(self, *at, record)))
    }

    /// Checks the fate of every record. The group has finished those below `ends`. `logs` has all
    /// records that it may deliver, and was read after its last request.
    pub(crate) fn check_outcomes(
        &self,
        logs: &BTreeMap<TopicPartition, Vec<ConsumerRecord>>,
        ends: &BTreeMap<TopicPartition, Offset>,
        dead_letters: &[ConsumerRecord],
    ) -> Result<(), Violation> {
        outcomes::check(self, logs, ends, dead_letters)
    }

    /// The most deliveries that a record can have had by `time`.
    fn attempts_max(&self, at: Position, record: &RecordHistory<'_>, time: Duration) -> usize {
        let lost = self.lost_fetches.iter().filter(|request| {
            request.fetch.as_ref().is_some_and(|fetch| fetch.partitions.contains(&at.0))
        });
        let seen = record.deliveries.iter().map(|delivery| delivery.call.request);
        seen.chain(lost.copied()).filter(|request| request.sent_at <= time).count()
    }

    /// Adds the record's whole history to a finding.
    fn explain(&self, at: Position, verdict: Verdict) -> Result<(), Violation> {
        verdict.map_err(|Finding { property, details }| {
            let record = self.records.get(&at);
            let deliveries = record.iter().flat_map(|it| &it.deliveries);
            let deliveries = deliveries.map(|it| (it.call.index, it.to_string()));
            let acknowledgements = record.iter().flat_map(|it| &it.acknowledgements);
            let mut lines: Vec<_> =
                acknowledgements.map(|it| (it.call.index, it.to_string())).collect();
            lines.extend(deliveries);
            lines.sort_by_key(|(index, _)| *index);
            let lines: Vec<_> = lines.into_iter().map(|(_, line)| line).collect();
            Violation {
                property,
                partition: Some(TopicPartition { topic: self.topic.clone(), partition: at.0 }),
                details: format!(
                    "offset {}: {details}. Its history is [{}], with {:?}",
                    at.1,
                    lines.join("; "),
                    self.settings
                ),
            }
        })
    }
}

fn check_ranges(request: &Exchange) -> Verdict {
    let (Some(fetch), Some(reply)) = (&request.fetch, &request.reply) else { return Ok(()) };
    for (index, partition) in &reply.partitions {
        let ranges = &partition.acquired;
        demand!(
            ranges.iter().all(|it| it.first_offset <= it.last_offset)
                && ranges.is_sorted_by(|before, after| before.last_offset < after.first_offset),
            ACQUIRED_RANGES_VALID,
            "the ranges of partition {index} are inverted, overlap, or are not in order"
        );
        demand!(
            ranges.is_empty() || fetch.partitions.contains(index),
            ACQUIRED_RANGES_VALID,
            "partition {index} is not in the session"
        );
    }
    let count = reply.acquired().len();
    demand!(
        !fetch.is_exact || i32::try_from(count).is_ok_and(|count| count <= fetch.records_max),
        ACQUIRED_RANGES_VALID,
        "{count} records exceed the record limit"
    );
    Ok(())
}

impl Call<'_> {
    /// Whether both were certainly served from the same state in a leader's memory.
    fn shares_leader_epoch(&self, other: &Self) -> bool {
        self.leader_epoch.is_some() && self.leader_epoch == other.leader_epoch
    }
}

impl fmt::Debug for Call<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Exchange { member, broker, session, sent_at, .. } = self.request;
        write!(f, "request {} of {member} in session {session} at broker {broker}", self.index)?;
        if let Some(epoch) = self.leader_epoch {
            write!(f, " in leader epoch {epoch}")?;
        }
        match self.received_at {
            Duration::MAX => write!(f, ", sent at {sent_at:?} without a response"),
            received_at => write!(f, ", from {sent_at:?} to {received_at:?}"),
        }
    }
}

impl fmt::Display for Delivery<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "delivery {} ({:?})", self.count, self.call)
    }
}

impl fmt::Display for Acknowledgement<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = ["gap", "accept", "release", "reject", "renewal"];
        let name = names[usize::from(self.kind.unsigned_abs())];
        write!(f, "{name}: {:?} ({:?})", self.outcome, self.call)
    }
}
