//! The consumer's response handlers. Offset reset and truncation are in [`super::reset`].

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, TopicName, TopicPartition, api::fetch::PartitionData,
    records::BatchError,
};
use tokio::time::Instant;

use super::{
    Consumer,
    aborted::Aborted,
    assigned::Watermarks,
    errors::Subject,
    fetch_session::{Answers, FetchSession, Wanted},
    fetched::{Fetched, Point},
    read_ahead::Held,
    requests::{self, Check, EpochEnd},
};
use crate::{
    deadline::after,
    error::Error,
    offsets::{Found, Place},
};

/// How many failures are attributed to a stale leader before an unknown epoch counts as truncation.
const DEPOSED_ASKED_MAX: u32 = 6;

/// A completed request.
pub(super) enum Event {
    Fetched {
        broker: BrokerId,
        session: FetchSession,
        partitions: Vec<TopicPartition>,
        is_partial: bool,
        result: Result<Answers, Error>,
    },
    Located {
        broker: BrokerId,
        sought: BTreeMap<TopicPartition, (Place, LeaderEpoch)>,
        result: Result<BTreeMap<TopicPartition, Result<Found, Error>>, Error>,
    },
    Checked {
        broker: BrokerId,
        checks: BTreeMap<TopicPartition, Check>,
        result: Result<BTreeMap<TopicPartition, Result<EpochEnd, Error>>, Error>,
    },
    MetadataAsked(Result<BTreeMap<TopicName, ErrorCode>, Error>),
}

impl Consumer {
    pub(super) fn on(&mut self, event: Event) {
        self.has_changed = true;
        match event {
            Event::Fetched { broker, session, partitions, is_partial, result } => {
                let peer = self.peers.entry(broker).or_default();
                peer.session_end = session.end();
                peer.session = Some(session);
                match result {
                    Ok(answers) => self.on_answers(broker, answers, is_partial),
                    Err(error) => self.on_broker_failed(broker, &partitions, &error),
                }
            }
            Event::Located { broker, sought, result } => {
                self.peers.entry(broker).or_default().is_locating = false;
                match result {
                    Ok(mut answers) => {
                        for (at, (place, leader_epoch)) in sought {
                            let answer = answers.remove(&at).unwrap_or_else(|| left_out(&at));
                            self.hear_whether_it_leads(broker, &at, answer.as_ref().err());
                            self.on_located(&at, place, leader_epoch, answer);
                        }
                    }
                    Err(error) => self.on_broker_failed(broker, sought.keys(), &error),
                }
            }
            Event::Checked { broker, checks, result } => {
                self.peers.entry(broker).or_default().is_checking = false;
                match result {
                    Ok(mut answers) => {
                        for (at, check) in checks {
                            let answer = answers.remove(&at).unwrap_or_else(|| left_out(&at));
                            let answer = answer.and_then(|end| self.believed(&at, check, end));
                            self.hear_whether_it_leads(broker, &at, answer.as_ref().err());
                            self.on_checked(&at, check, answer);
                        }
                    }
                    // The broker is too old to validate positions, so accept them as they are.
                    Err(Error::UnsupportedVersion { .. }) => {
                        for (at, check) in checks {
                            let end = Some((check.point.epoch, check.point.offset));
                            self.on_checked(&at, check, Ok(end));
                        }
                    }
                    Err(error) => self.on_broker_failed(broker, checks.keys(), &error),
                }
            }
            Event::MetadataAsked(result) => self.on_metadata(result),
        }
    }

    fn on_answers(&mut self, broker: BrokerId, answers: Answers, is_partial: bool) {
        let bytes = answers.values().filter_map(|(_, data)| data.records.as_ref());
        let bytes = bytes.map(Bytes::len).sum();
        let peer = self.peers.entry(broker).or_default();
        let held = Arc::new(peer.memory.hold(bytes));
        let is_idle = is_partial && bytes == 0;
        peer.partial_from = is_idle.then(|| after(Instant::now(), self.options.max_wait));
        for (at, (wanted, data)) in answers {
            let error = Error::check(data.error_code, &at, None).err();
            self.hear_whether_it_leads(broker, &at, error.as_ref());
            self.on_fetched(&at, &wanted, data, &held);
            self.stand_in_line(&at);
        }
    }

    fn on_fetched(
        &mut self,
        at: &TopicPartition,
        wanted: &Wanted,
        data: PartitionData,
        held: &Arc<Held>,
    ) {
        let Some(assigned) = self.assigned.get_mut(at) else { return };
        let from = Point { offset: wanted.offset, epoch: wanted.last_epoch };
        if data.error_code.is_none() {
            // The watermarks are valid even if the position has moved since the request.
            assigned.watermarks = Some(Watermarks {
                high_watermark: data.high_watermark,
                last_stable_offset: data.last_stable_offset,
            });
        }
        if !assigned.is_fetching(from) {
            return;
        }
        let has_answered = matches!(data.error_code, ErrorCode::None | ErrorCode::OffsetOutOfRange);
        if has_answered && assigned.is_of_another(wanted.topic_id) {
            return assigned.begin_anew();
        }
        if data.error_code == ErrorCode::OffsetOutOfRange {
            return self.on_out_of_range(at, from.offset);
        }
        if let Err(error) = Error::check(data.error_code, at, None) {
            if data.error_code == ErrorCode::CorruptMessage {
                // CORRUPT_MESSAGE is retriable for producers, but corruption on the leader's disk
                // persists, so report it to the application.
                self.errors.put(Subject::Partition(at.clone()), error.clone());
            }
            let leader = &data.current_leader;
            // If the response names a newer leader, fetch from it without backoff (KIP-951).
            if !self.cluster.learn_leader(at, leader.leader_id, leader.leader_epoch) {
                self.on_failed(at, error);
            }
            return;
        }
        let diverging = &data.diverging_epoch;
        if let Some(end) = requests::epoch_end(diverging.epoch, diverging.end_offset) {
            return self.on_truncated(at, from, Some(end));
        }
        let Some(bytes) = data.records.filter(|bytes| !bytes.is_empty()) else {
            return assigned.fetched((wanted.topic_id, wanted.leader_epoch), None);
        };
        let transactions = data.aborted_transactions.unwrap_or_default();
        let aborted = Aborted::new(self.options.isolation, transactions);
        match Fetched::new(from, bytes, aborted, held.clone()) {
            Ok(fetched) => {
                self.turns += 1;
                assigned.turn = self.turns;
                assigned.fetched((wanted.topic_id, wanted.leader_epoch), Some(fetched));
            }
            Err(source) => self.on_corrupt(at, from.offset, source),
        }
    }

    fn on_metadata(&mut self, result: Result<BTreeMap<TopicName, ErrorCode>, Error>) {
        let failures = self.metadata_pace.failures();
        let wait = self.cluster.options().backoff.after(failures, &*self.cluster.doors().entropy);
        self.metadata_pace.end(Instant::now() + wait);
        match result {
            Ok(refused) => {
                for (topic, code) in refused {
                    let error = Error::answer(code, format_args!("topic {topic}"), None);
                    if !error.is_retriable() {
                        self.errors.put(Subject::Topic(topic), error);
                    }
                }
            }
            Err(error) => tracing::debug!(%error, "metadata refresh failed"),
        }
    }

    fn on_broker_failed<'a>(
        &mut self,
        broker: BrokerId,
        partitions: impl IntoIterator<Item = &'a TopicPartition>,
        error: &Error,
    ) {
        self.cluster.invalidate_broker(broker);
        if !error.is_retriable() {
            self.errors.put(Subject::Broker(broker), error.clone());
        }
        for partition in partitions {
            self.rest(partition);
        }
    }

    /// Turns "unknown epoch" into a retriable error if the position's epoch is newer than the
    /// leader's, which may have been deposed without noticing. If this persists, the topic was
    /// probably re-created, and the result is accepted.
    fn believed(
        &self,
        at: &TopicPartition,
        check: Check,
        end: EpochEnd,
    ) -> Result<EpochEnd, Error> {
        let asked = self.assigned.get(at).map_or(0, |assigned| assigned.failures);
        if end.is_none() && check.point.epoch > check.leader_epoch && asked < DEPOSED_ASKED_MAX {
            return Err(Error::answer(ErrorCode::NotLeaderOrFollower, at, None));
        }
        Ok(end)
    }

    /// Clears the cached leader if the broker's error indicates stale metadata.
    fn hear_whether_it_leads(&self, broker: BrokerId, at: &TopicPartition, error: Option<&Error>) {
        if error.is_some_and(Error::is_of_stale_metadata) {
            self.cluster.forget_leader(at, broker);
        }
    }

    /// Backs off a partition after an error, and reports the error unless it is retriable.
    pub(super) fn on_failed(&mut self, at: &TopicPartition, error: Error) {
        tracing::debug!(partition = %at, %error, "partition read failed");
        if !error.is_retriable() {
            self.errors.put(Subject::Partition(at.clone()), error);
        }
        self.rest(at);
    }

    pub(super) fn on_corrupt(&mut self, at: &TopicPartition, offset: Offset, source: BatchError) {
        let source = Arc::new(source);
        self.on_failed(at, Error::Corrupt { partition: at.clone(), offset, source });
    }

    fn rest(&mut self, at: &TopicPartition) {
        self.has_changed = true;
        let Some(assigned) = self.assigned.get_mut(at) else { return };
        assigned.failures += 1;
        let entropy = &*self.cluster.doors().entropy;
        let wait = self.cluster.options().backoff.after(assigned.failures, entropy);
        assigned.rests_until = Some(Instant::now() + wait);
    }
}

fn left_out<T>(at: &TopicPartition) -> Result<T, Error> {
    let message = "the partition is missing from the response";
    Err(Error::answer(ErrorCode::UnknownServerError, at, Some(message)))
}
