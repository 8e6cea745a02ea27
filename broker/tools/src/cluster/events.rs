//! `ottla cluster events`: recent broker state changes and leader changes, with their causes.

use std::{io, time::Duration};

use clap::Args;
use client::Cluster;
use controller::events::{ClusterEvent, ClusterEventsRequest, ClusterEventsResponse};
use protocol::ApiKey;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::{
    Context, Error,
    connect::Connect,
    output::{Format, Output, Table, ignore_broken_pipe},
    time::rfc3339,
};

const EXAMPLES: &str = "\
Examples:
  ottla cluster events
  ottla cluster events --limit 1000 -o json
  ottla cluster events --follow

The cluster keeps the last 10000 events, as far back as the controllers' logs reach. Times are from
the clock of the controller that was active.";

/// The poll interval of `--follow`.
const FOLLOW_INTERVAL: Duration = Duration::from_millis(500);

/// The backoff after a retriable error.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Events {
    /// Show at most this many of the latest events.
    #[arg(long, value_name = "COUNT", default_value_t = 100)]
    #[arg(value_parser = clap::value_parser!(i32).range(1..=1000))]
    limit: i32,
    /// Keep printing new events. With JSON output, each event is one line.
    #[arg(long, short = 'f')]
    follow: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// An event as printed. Fields that do not apply to its kind are omitted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct EventView {
    /// The index of the metadata log entry that caused the event.
    index: i64,
    /// Milliseconds since 1970.
    timestamp: Option<i64>,
    time: Option<String>,
    event: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    broker: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    topic: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    partition: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    previous_leader: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    leader: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    leader_epoch: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    /// The event in the same log entry that caused this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    because: Option<String>,
    #[serde(skip)]
    line: String,
}

impl Events {
    /// Whether the command runs until it is interrupted.
    pub(super) fn is_endless(&self) -> bool {
        self.follow
    }

    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let request = ClusterEventsRequest { limit: self.limit, ..Default::default() };
        let start = async {
            let cluster = self.connect.cluster(false).await?;
            Ok((fetch_events(&cluster, &request).await?, cluster))
        };
        let (mut response, cluster) = self.connect.within(start).await?;
        let is_text = self.output.format == Format::Table;
        if response.left_out > 0 && is_text {
            let older = response.left_out;
            context.note(format!("{older} older events are not shown; raise --limit to see more"));
        }
        if !self.follow {
            let view = to_views(&response.events);
            let print = |events: &Vec<EventView>| table(events);
            return ignore_broken_pipe(self.output.print(&mut *context.output, &view, print));
        }
        loop {
            let out = &mut *context.output;
            for event in to_views(&response.events) {
                match self.output.format {
                    Format::Table => writeln!(out, "{}  {}", event.time_text(), event.line)?,
                    Format::Json => {
                        serde_json::to_writer(&mut *out, &event).map_err(io::Error::from)?;
                        writeln!(out)?;
                    }
                }
            }
            out.flush()?;
            sleep(FOLLOW_INTERVAL).await;
            let request = ClusterEventsRequest::after(response.index);
            response = self.connect.within(fetch_events(&cluster, &request)).await?;
            if response.left_out > 0 && is_text {
                context.note(format!("{} events before these are not shown", response.left_out));
            }
        }
    }
}

/// Sends ClusterEvents, and retries retriable errors such as those of a controller failover.
pub(crate) async fn fetch_events(
    cluster: &Cluster,
    request: &ClusterEventsRequest,
) -> Result<ClusterEventsResponse, Error> {
    let deadline = Instant::now() + cluster.options().retry_for;
    loop {
        let attempt = async {
            let response = cluster.any().await?.call(request).await?;
            match response.error_code {
                code if code.is_none() => Ok(response),
                code => {
                    let subject = "ClusterEvents".into();
                    Err(client::Error::Answer { subject, code, message: None })
                }
            }
        };
        match attempt.await {
            Ok(response) => return Ok(response),
            Err(error) if error.is_retriable() && Instant::now() < deadline => {
                sleep(RETRY_PAUSE).await;
            }
            Err(error) => return Err(explain(error)),
        }
    }
}

fn explain(error: client::Error) -> Error {
    match error {
        client::Error::UnsupportedVersion { api: ApiKey::ClusterEvents, .. } => Error::from(error)
            .with_tip(
                "only Ottla serves ClusterEvents; this may be another Kafka implementation or \
                 an older Ottla",
            ),
        error => error.into(),
    }
}

fn to_views(events: &[ClusterEvent]) -> Vec<EventView> {
    events.iter().map(EventView::of).collect()
}

fn table(events: &[EventView]) -> Table {
    let mut table = Table::new(["TIME", "EVENT"]);
    for event in events {
        table.row([event.time_text(), event.line.clone()]);
    }
    table
}

impl EventView {
    fn of(event: &ClusterEvent) -> Self {
        let is_partition_event = event.topic.is_some();
        let known = |id: i32| Some(id).filter(|id| *id >= 0);
        let timestamp = Some(event.timestamp.0).filter(|timestamp| *timestamp >= 0);
        Self {
            index: event.index,
            timestamp,
            time: timestamp.map(rfc3339),
            event: event.kind.clone(),
            broker: known(event.broker.0),
            topic: event.topic.as_ref().map(ToString::to_string),
            partition: is_partition_event.then_some(event.partition.0),
            previous_leader: known(event.previous_leader.0),
            leader: known(event.leader.0),
            leader_epoch: is_partition_event.then_some(event.leader_epoch.0),
            reason: event.reason.clone(),
            because: event.because.clone(),
            line: event.line(),
        }
    }

    fn time_text(&self) -> String {
        self.time.clone().unwrap_or_else(|| "(unknown time)".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use protocol::{BrokerId, LeaderEpoch, PartitionIndex, Timestamp};

    use super::*;

    fn broker_event(index: i64, kind: &str, broker: i32, reason: Option<&str>) -> ClusterEvent {
        ClusterEvent {
            index,
            timestamp: Timestamp(1_769_862_600_123),
            kind: kind.to_owned(),
            broker: BrokerId(broker),
            reason: reason.map(str::to_owned),
            ..ClusterEvent::default()
        }
    }

    fn leader_event(from: i32, to: i32, reason: Option<&str>, because: &str) -> ClusterEvent {
        ClusterEvent {
            topic: Some("orders".into()),
            partition: PartitionIndex(3),
            previous_leader: BrokerId(from),
            leader: BrokerId(to),
            leader_epoch: LeaderEpoch(5),
            because: Some(because.to_owned()).filter(|because| !because.is_empty()),
            ..broker_event(7, "leader-changed", -1, reason)
        }
    }

    fn descriptions(events: &[ClusterEvent]) -> Vec<String> {
        events.iter().map(ClusterEvent::line).collect()
    }

    #[test]
    fn leader_changes_show_their_cause() {
        let gone = Some("its listener refuses connections");
        assert_eq!(
            descriptions(&[
                broker_event(7, "broker-fenced", 1, gone),
                leader_event(1, 2, Some("in sync"), "broker 1 is shutting down"),
                leader_event(1, -1, None, "broker 1 is shutting down"),
                leader_event(2, 3, Some("in sync"), ""),
                broker_event(9, "broker-unfenced", 1, None),
                leader_event(-1, 1, Some("eligible"), "broker 1 is unfenced"),
            ]),
            [
                "broker 1 is fenced: its listener refuses connections",
                "orders-3 leader changed from 1 to 2 (in sync), because broker 1 is shutting down",
                "orders-3 is offline: no eligible leader to replace 1, because broker 1 is \
                 shutting down",
                "orders-3 leader changed from 2 to 3 (in sync)",
                "broker 1 is unfenced",
                "orders-3 is back online with leader 1 (eligible), because broker 1 is unfenced",
            ]
        );
    }

    #[test]
    fn mirror_events_name_their_mirror() {
        let events = [
            broker_event(1, "mirror-paused", -1, Some("eu")),
            broker_event(2, "mirror-promoted", -1, Some("eu: all topics")),
        ];
        let expected = ["mirror eu is paused", "mirror eu is promoted: all topics"];
        assert_eq!(descriptions(&events), expected);
    }

    #[test]
    fn unknown_event_kind_is_printed() {
        let events = [broker_event(1, "broker-sneezed", 4, Some("dust"))];
        assert_eq!(descriptions(&events), ["broker 4: broker-sneezed: dust"]);
    }

    #[test]
    fn unsupported_api_error_has_a_tip() {
        let error = explain(client::Error::UnsupportedVersion {
            address: "kafka:9092".into(),
            api: ApiKey::ClusterEvents,
            ours: 0..=0,
        });
        assert!(error.tip().is_some_and(|tip| tip.contains("only Ottla serves")));
    }

    #[test]
    fn json_omits_inapplicable_fields() {
        let view = to_views(&[broker_event(7, "broker-unfenced", 1, None)]);
        assert_eq!(
            serde_json::to_string(&view).unwrap(),
            r#"[{"index":7,"timestamp":1769862600123,"time":"2026-01-31T12:30:00.123Z","event":"broker-unfenced","broker":1}]"#
        );
    }
}
