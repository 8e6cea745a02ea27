//! `/api/events`: the timeline of broker state changes and leader elections.

use std::{cmp::Ordering, collections::BTreeMap};

use controller::events::{ClusterEvent, ClusterEventsRequest};
use protocol::{TopicPartition, sync::Mutex};
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    error::ApiError,
    listing::{Listing, Long, PartitionSet},
    query::Query,
    quorum::{self, Voters},
    source::Source,
};

/// An event, or the leader changes of one log entry that differ only in their partition.
#[derive(Debug, Serialize)]
struct EventRow {
    index: Long,
    timestamp: Option<i64>,
    kind: String,
    text: String,
    because: Option<String>,
    partitions: PartitionSet,
}

pub(super) async fn list(
    source: &Source<'_>,
    query: &Query,
    last_voters: &Mutex<Voters>,
) -> Result<Value, ApiError> {
    let listing = Listing::parse(query, &["time"])?;
    let show = query.choice("show", &["all", "nodes", "partitions"])?;
    let (mut events, left_out) = match &source.broker.controller {
        // Every controller has the events, which matters most while none is active.
        Some(controller) => (controller.retained_events(), 0),
        None => {
            let request = ClusterEventsRequest::default();
            let response = quorum::call_active(source, last_voters, &request, |it| it.error_code);
            let response = response.await.ok_or_else(|| {
                ApiError::unavailable(
                    "no active controller is reachable; the console of any controller still \
                     shows the events",
                )
            })?;
            (response.events, response.left_out)
        }
    };

    events.retain(|event| event.named_topic().is_none_or(|it| source.viewer.sees_topic(&it)));
    events.retain(|event| {
        let is_of_partition = event.topic.is_some()
            || ["reassignment-", "topic-"].iter().any(|prefix| event.kind.starts_with(prefix));
        let is_shown = show == "all" || (show == "partitions") == is_of_partition;
        let partition = partition_of(event).map(|at| at.to_string()).unwrap_or_default();
        let because = event.because.as_deref().unwrap_or_default();
        is_shown
            && [&event.headline(), &partition, because].iter().any(|text| listing.matches(text))
    });

    let mut body = json!(listing.page(fold(&events), |_, _| Ordering::Equal));
    body["left_out"] = json!(left_out);
    Ok(body)
}

/// The rows, newest first. Without folding, one broker failure would fill many pages.
fn fold(events: &[ClusterEvent]) -> Vec<EventRow> {
    let mut rows = Vec::new();
    for entry in events.chunk_by(|a, b| a.index == b.index) {
        let mut alike: Vec<Vec<&ClusterEvent>> = Vec::new();
        let mut positions = BTreeMap::new();
        for event in entry {
            let position =
                *positions.entry((event.headline(), &event.because)).or_insert(alike.len());
            if position == alike.len() {
                alike.push(Vec::new());
            }
            alike[position].push(event);
        }
        rows.extend(alike.iter().map(|events| EventRow {
            index: Long(events[0].index),
            timestamp: Some(events[0].timestamp.0).filter(|timestamp| *timestamp >= 0),
            kind: events[0].kind.clone(),
            text: events[0].headline(),
            because: events[0].because.clone(),
            partitions: PartitionSet::new(events.iter().filter_map(|it| partition_of(it))),
        }));
    }
    rows.reverse();
    rows
}

fn partition_of(event: &ClusterEvent) -> Option<TopicPartition> {
    Some(TopicPartition { topic: event.topic.clone()?, partition: event.partition })
}

#[cfg(test)]
mod tests {
    use protocol::{BrokerId, PartitionIndex};

    use super::*;

    #[test]
    fn mirror_event_names_its_mirror() {
        let (kind, reason) = ("mirror-failed-over".to_owned(), Some("eu: all topics".to_owned()));
        let event = ClusterEvent { kind, reason, ..ClusterEvent::default() };
        assert_eq!(event.headline(), "Mirror eu was failed over: all topics");
    }

    #[test]
    fn leader_changes_of_one_entry_are_folded_by_new_leader() {
        let change = |index, partition, leader| ClusterEvent {
            index,
            kind: "leader-changed".to_owned(),
            topic: Some("orders".into()),
            partition: PartitionIndex(partition),
            previous_leader: BrokerId(1),
            leader: BrokerId(leader),
            ..ClusterEvent::default()
        };
        let kind = "broker-fenced".to_owned();
        let fenced = ClusterEvent { index: 7, kind, broker: BrokerId(1), ..Default::default() };
        let rows =
            fold(&[fenced, change(7, 0, 2), change(7, 1, 3), change(7, 2, 2), change(8, 3, 2)]);
        let rows: Vec<_> = rows.iter().map(|row| (&*row.text, row.partitions.count)).collect();
        assert_eq!(
            rows,
            [
                ("Leader changed from 1 to 2", 1),
                ("Leader changed from 1 to 3", 1),
                ("Leader changed from 1 to 2", 2),
                ("Broker 1 was fenced", 0),
            ]
        );
    }
}
