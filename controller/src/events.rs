//! The cluster event log for operators: broker state changes, leader changes and their causes.
//!
//! Every controller derives the same events as it applies the log, and keeps the latest in memory.
//! They therefore survive a failover, and a restarted controller rebuilds them from the entries it
//! still has. Each entry carries the deciding controller's id and wall-clock time, which are
//! informational only.
//!
//! Kafka has no API for this, so Ottla adds ClusterEvents. Unlike a separate port, an API is
//! reachable by every client of the cluster and shares its authorization.

mod sentence;

use std::collections::VecDeque;

use metadata::{DamageEvent, Event, LeaderChange, ReassignmentStage, record::DamageKind};
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, PartitionIndex, Timestamp, TopicName, limit, sync::Mutex,
    variation::Limit,
};

use crate::{
    published::signed,
    raft::{Position, Stamp},
};

/// The maximum number of retained events. A broker failure can cause one for each partition that
/// the broker led.
const EVENTS_KEPT_MAX: Limit = limit!(10_000, 1..=16);
/// The maximum number of events in a response, regardless of the requested limit.
const RESPONSE_EVENTS_MAX: usize = 1_000;

protocol::api! {
    key ClusterEvents, versions 0..=0, flexible 0..;

    /// Requests the latest cluster events.
    request ClusterEventsRequest {
        /// Return only events after this metadata log index; -1 for all retained events.
        after_index: i64 { 0.., default -1 },
        /// The maximum number of events. The latest ones are returned.
        limit: i32 { 0.., default i32::MAX },
    }

    /// The events, oldest first.
    response ClusterEventsResponse {
        error_code: ErrorCode { 0.. },
        /// The last log index covered, to be passed as `after_index` in the next request.
        index: i64 { 0.., default -1 },
        /// The number of older matching events omitted because of the limit.
        left_out: i32 { 0.. },
        events: Vec<ClusterEvent> { 0.. },
    }

    /// One event. Fields that do not apply to its kind have their default values.
    struct ClusterEvent {
        /// The index of the metadata log entry that caused the event.
        index: i64 { 0.. },
        /// The time of the decision; -1 if unknown.
        timestamp: Timestamp { 0.. },
        /// The event type, such as `broker-fenced`.
        kind: String { 0.. },
        /// A human-readable reason. For a leader change, the kind of election.
        reason: Option<String> { 0.. },
        /// A description of the event in the same entry that caused this one.
        because: Option<String> { 0.. },
        /// The broker that the event is about.
        broker: BrokerId { 0.. },
        /// The topic of a leader change.
        topic: Option<TopicName> { 0.. },
        partition: PartitionIndex { 0.. },
        /// The previous leader; -1 if none.
        previous_leader: BrokerId { 0.. },
        /// The new leader; -1 if none.
        leader: BrokerId { 0.. },
        leader_epoch: LeaderEpoch { 0.. },
    }
}

impl ClusterEventsRequest {
    /// Creates a request for the events after a log index.
    #[must_use]
    pub fn after(index: i64) -> Self {
        Self { after_index: index, ..Self::default() }
    }
}

impl ClusterEvent {
    /// The topic that the event names, if any. Except for a leader change, it is only in the
    /// `reason`.
    #[must_use]
    pub fn named_topic(&self) -> Option<TopicName> {
        if self.kind.starts_with("topic-") {
            return self.reason.as_deref()?.split(':').next().map(TopicName::from);
        }

        if !self.kind.starts_with("reassignment-") && !self.kind.starts_with("replica-") {
            return self.topic.clone();
        }
        let partition = self.reason.as_deref()?.split(' ').next()?;
        Some(partition.rsplit_once('-').map_or(partition, |(topic, _)| topic).into())
    }
}

/// The most recent cluster events.
#[derive(Debug, Default)]
pub(crate) struct EventLog {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    events: VecDeque<ClusterEvent>,
    /// The term of the last stamped entry. An entry of a later term means a controller change.
    term: u64,
    /// The index of the last recorded entry.
    index: i64,
}

impl EventLog {
    /// Continues after a snapshot at `position`. A snapshot yields no events.
    pub(crate) fn reset_to(&self, position: Option<Position>) {
        let mut state = self.state.lock();
        state.term = position.map_or(0, |position| position.term);
        state.index = position.map_or(-1, |position| signed(position.index));
    }

    /// Records the events of an applied entry.
    pub(crate) fn record(&self, position: Position, stamp: Stamp, events: Vec<Event>) {
        let mut state = self.state.lock();
        state.index = signed(position.index);
        let entry = ClusterEvent { index: state.index, timestamp: stamp.at, ..Default::default() };
        if position.term > state.term && stamp.by >= BrokerId(0) {
            state.term = position.term;
            let reason = Some(format!("elected in term {}", position.term));
            let kind = "controller-changed".to_owned();
            state.push(ClusterEvent { kind, reason, broker: stamp.by, ..entry.clone() });
        }
        // Only broker events are searched for causes, because one entry can have 100,000 leader
        // changes.
        let mut causes: Vec<&Event> = Vec::new();
        for event in &events {
            let because = if let Event::LeaderChanged(change) = event {
                causes.iter().rev().find_map(|earlier| cause(earlier, change))
            } else if matches!(event, Event::Reassignment(_) | Event::Trash(_)) {
                None
            } else {
                // Damage can cause only the leader change that follows it.
                causes.pop_if(|last| matches!(last, Event::Damage(_)));
                causes.push(event);
                None
            };
            state.push(describe(event, ClusterEvent { because, ..entry.clone() }));
        }
    }

    /// Builds the response to a ClusterEvents request.
    pub(crate) fn respond(&self, request: &ClusterEventsRequest) -> ClusterEventsResponse {
        let state = self.state.lock();
        let limit = usize::try_from(request.limit).unwrap_or(0).min(RESPONSE_EVENTS_MAX);
        // Events are sorted by log index.
        let skipped = state.events.partition_point(|event| event.index <= request.after_index);
        let matching = state.events.len() - skipped;
        let left_out = matching.saturating_sub(limit);
        ClusterEventsResponse {
            index: state.index,
            left_out: i32::try_from(left_out).unwrap_or(i32::MAX),
            events: state.events.range(skipped + left_out..).cloned().collect(),
            ..ClusterEventsResponse::default()
        }
    }

    pub(crate) fn retained(&self) -> Vec<ClusterEvent> {
        self.state.lock().events.iter().cloned().collect()
    }
}

impl State {
    fn push(&mut self, event: ClusterEvent) {
        if self.events.len() == EVENTS_KEPT_MAX.get() {
            self.events.pop_front();
        }
        self.events.push_back(event);
    }
}

/// Converts an event to its wire form.
fn describe(event: &Event, entry: ClusterEvent) -> ClusterEvent {
    let broker_event = |kind: &str, broker: &BrokerId, reason| ClusterEvent {
        kind: kind.to_owned(),
        broker: *broker,
        reason,
        ..entry.clone()
    };
    match event {
        Event::Registered(broker) => broker_event("broker-registered", broker, None),
        Event::Unfenced(broker) => broker_event("broker-unfenced", broker, None),
        Event::Fenced(broker, why) => broker_event("broker-fenced", broker, Some(why.to_string())),
        Event::ControlledShutdown(broker) => broker_event("broker-leaving", broker, None),
        Event::LostDirectories(broker, count) => {
            let reason = format!("{count} of its log directories failed");
            broker_event("broker-lost-directories", broker, Some(reason))
        }
        Event::SlowDirectories { broker, before, after } => {
            let kind = if after > before { "broker-disk-slow" } else { "broker-disk-recovered" };
            broker_event(kind, broker, Some(format!("slow log directories: {after}")))
        }
        Event::Unregistered(broker) => broker_event("broker-unregistered", broker, None),
        // The partition is only in the reason: 69bfdfb shows any event with a topic as an election.
        Event::Reassignment(reassignment) => {
            let kind = match reassignment.stage {
                ReassignmentStage::Started => "reassignment-started",
                ReassignmentStage::Completed => "reassignment-completed",
                ReassignmentStage::Cancelled => "reassignment-cancelled",
            };
            broker_event(kind, &BrokerId::default(), Some(reassignment.to_string()))
        }
        Event::Mirror(event) => {
            broker_event(event.kind, &BrokerId::default(), Some(event.description.clone()))
        }
        Event::Trash(event) => {
            broker_event(event.kind, &BrokerId::default(), Some(event.to_string()))
        }
        Event::Damage(event) => {
            let kind = match (event.is_over, event.damage.kind) {
                (false, _) => "replica-damaged",
                (true, DamageKind::NoCopy) => "replica-damage-discarded",
                (true, _) => "replica-repaired",
            };
            broker_event(kind, &event.damage.broker, Some(event.to_string()))
        }
        Event::LeaderChanged(LeaderChange { topic, partition, from, to, leader_epoch, .. }) => {
            let kind = if to.is_some() { "leader-changed" } else { "partition-offline" };
            ClusterEvent {
                kind: kind.to_owned(),
                reason: to.map(|(_, kind)| kind.to_string()),
                topic: Some(topic.clone()),
                partition: *partition,
                previous_leader: from.unwrap_or_default(),
                leader: to.map(|(leader, _)| leader).unwrap_or_default(),
                leader_epoch: *leader_epoch,
                ..entry
            }
        }
    }
}

/// Describes the broker event as the cause of the leader change, if it is one.
fn cause(event: &Event, change: &LeaderChange) -> Option<String> {
    let was_leader = |broker: &BrokerId| change.from == Some(*broker);
    match event {
        Event::Fenced(broker, why) if was_leader(broker) => {
            Some(format!("broker {broker} was fenced: {why}"))
        }
        Event::ControlledShutdown(broker) if was_leader(broker) => {
            Some(format!("broker {broker} is shutting down"))
        }
        Event::LostDirectories(broker, count) if was_leader(broker) => {
            Some(format!("{count} log directories of broker {broker} failed"))
        }
        Event::SlowDirectories { broker, after: 1.., .. } if was_leader(broker) => {
            Some(format!("a log directory of broker {broker} is slow"))
        }
        Event::Damage(DamageEvent { topic, partition, damage, is_over: false })
            if was_leader(&damage.broker)
                && (topic, partition) == (&change.topic, &change.partition) =>
        {
            Some(format!("the replica on broker {} is damaged", damage.broker))
        }
        Event::Registered(broker) if was_leader(broker) => {
            Some(format!("broker {broker} restarted"))
        }
        Event::Unregistered(broker) if was_leader(broker) => {
            Some(format!("broker {broker} was unregistered"))
        }
        Event::Unfenced(broker) if change.from.is_none() => {
            Some(format!("broker {broker} was unfenced"))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use metadata::{ElectionKind, record::FenceReason};
    use protocol::PartitionEpoch;

    use super::*;

    fn position(term: u64, index: u64) -> Position {
        Position { term, index }
    }

    fn stamp(at: i64) -> Stamp {
        Stamp { at: Timestamp(at), by: BrokerId(3) }
    }

    fn query(log: &EventLog, after_index: i64, limit: i32) -> (Vec<(i64, String)>, i32, i64) {
        let response = log.respond(&ClusterEventsRequest { after_index, limit });
        let events = response.events.into_iter().map(|event| (event.index, event.kind)).collect();
        (events, response.left_out, response.index)
    }

    #[test]
    fn returns_the_latest_events_after_an_index_in_order() {
        let log = EventLog::default();
        log.reset_to(Some(position(1, 5)));
        let fenced = Event::Fenced(BrokerId(1), FenceReason::Gone);
        log.record(position(1, 6), stamp(100), vec![fenced, Event::Unfenced(BrokerId(2))]);
        log.record(position(1, 7), stamp(101), vec![]);
        log.record(position(1, 8), stamp(102), vec![Event::Registered(BrokerId(1))]);
        let kinds = |all: &[(i64, &str)]| -> Vec<_> {
            all.iter().map(|(index, kind)| (*index, (*kind).to_owned())).collect()
        };
        let all = [(6, "broker-fenced"), (6, "broker-unfenced"), (8, "broker-registered")];
        assert_eq!(query(&log, -1, 10), (kinds(&all), 0, 8));
        assert_eq!(query(&log, -1, 2), (kinds(&all[1..]), 1, 8));
        assert_eq!(query(&log, 6, 10), (kinds(&all[2..]), 0, 8));
        assert_eq!(query(&log, 8, 10), (vec![], 0, 8));
        assert_eq!(query(&log, -1, -1), (vec![], 3, 8));
        let first = &log.respond(&ClusterEventsRequest::default()).events[0];
        assert_eq!((first.timestamp, first.broker), (Timestamp(100), BrokerId(1)));
        assert_eq!(first.reason.as_deref(), Some("its listener refuses connections"));
    }

    #[test]
    fn leader_change_names_the_broker_event_that_caused_it() {
        let moves = |from: Option<i32>, to: Option<i32>| {
            Event::LeaderChanged(LeaderChange {
                topic: "t".into(),
                partition: PartitionIndex(0),
                from: from.map(BrokerId),
                to: to.map(|id| (BrokerId(id), ElectionKind::Eligible)),
                leader_epoch: LeaderEpoch(3),
                partition_epoch: PartitionEpoch(4),
            })
        };
        let log = EventLog::default();
        let events = vec![
            Event::Fenced(BrokerId(1), FenceReason::Silent),
            moves(Some(1), None),
            moves(Some(2), Some(3)),
            Event::Unfenced(BrokerId(3)),
            moves(None, Some(3)),
        ];
        log.record(position(0, 1), stamp(0), events);
        let recorded = log.respond(&ClusterEventsRequest::default()).events;
        let because: Vec<_> = recorded.iter().map(|event| event.because.as_deref()).collect();
        let silent = "broker 1 was fenced: it was silent for its session timeout";
        let back = "broker 3 was unfenced";
        assert_eq!(because, [None, Some(silent), None, None, Some(back)]);
        let kinds: Vec<_> = recorded.iter().map(|event| event.kind.as_str()).collect();
        assert_eq!((kinds[1], kinds[4]), ("partition-offline", "leader-changed"));
        assert_eq!(recorded[4].reason.as_deref(), Some("eligible"));
    }

    #[test]
    fn stamped_entry_of_a_new_term_is_a_controller_change() {
        let log = EventLog::default();
        log.reset_to(Some(position(4, 5)));
        log.record(position(4, 6), stamp(1), vec![]);
        assert!(query(&log, -1, 10).0.is_empty());
        // An older build does not stamp its entries.
        log.record(position(5, 7), Stamp::default(), vec![]);
        log.record(position(5, 8), stamp(2), vec![]);
        log.record(position(5, 9), stamp(3), vec![]);
        assert_eq!(query(&log, -1, 10).0, [(8, "controller-changed".to_owned())]);
    }

    #[test]
    fn reassignment_and_undelete_name_their_topic_in_the_reason() {
        let event = |kind: &str, reason: &str| ClusterEvent {
            kind: kind.to_owned(),
            reason: Some(reason.to_owned()),
            ..ClusterEvent::default()
        };
        let started = event("reassignment-started", "eu-orders-1-12 from 1,2 to 2,3");
        assert_eq!(started.named_topic(), Some("eu-orders-1".into()));
        let undeleted = event("topic-undeleted", "eu-orders-1: id AQ");
        assert_eq!(undeleted.named_topic(), Some("eu-orders-1".into()));
        assert_eq!(undeleted.line(), "topic eu-orders-1 is undeleted: id AQ");
        assert_eq!(event("broker-fenced", "it was silent").named_topic(), None);
    }

    #[test]
    fn oldest_events_are_evicted() {
        let log = EventLog::default();
        for index in 0..EVENTS_KEPT_MAX.get() as u64 + 1 {
            log.record(position(0, index), stamp(0), vec![Event::Unfenced(BrokerId(1))]);
        }
        let response = log.respond(&ClusterEventsRequest::default());
        assert_eq!(response.events.len(), RESPONSE_EVENTS_MAX);
        assert_eq!(response.left_out as usize, EVENTS_KEPT_MAX.get() - RESPONSE_EVENTS_MAX);
        assert_eq!(log.state.lock().events.front().unwrap().index, 1);
    }
}
