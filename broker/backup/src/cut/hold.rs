//! Holds the commits of all transaction coordinators, and reads the groups and the ends meanwhile.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use client::Error;
use futures_util::future::join_all;
use protocol::{
    BrokerId, ErrorCode, Message as _, Offset, Timestamp, TopicId, TopicPartition, Uuid,
    api::manage_cut::{CHECK, HOLD, ManageCutRequest, ManageCutResponse, RELEASE},
};
use tokio::time::{Instant, sleep, timeout};

use super::{
    coverage::{Coverage, Responses, are_restoring, unsettled},
    layout::{Layout, OFFSETS_TOPIC, TRANSACTIONS_TOPIC},
    offsets::{self, Led},
    source::{Source, check},
    survey::Survey,
};
use crate::groups::{self, Kinds, Positions};

/// The least pause before the next attempt. It leaves time for an election.
const RETRY_PAUSE_MIN: Duration = Duration::from_secs(1);

/// The longest pause that a broker can demand.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(300);

/// A broker refuses a hold for this many times the length of the last one.
const PAUSE_FACTOR: u32 = 4;

/// The pause between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// The things that were read during a hold.
#[derive(Debug)]
pub(super) struct HeldReading {
    pub(super) taken_at: Timestamp,
    /// From the first request until the last release was confirmed.
    pub(super) length: Duration,
    /// Without the share groups.
    pub(super) groups: Positions,
    /// Of every partition that is available in the survey.
    pub(super) ends: BTreeMap<TopicPartition, Offset>,
    /// The topics that were read-only at some point.
    pub(super) read_only: BTreeSet<TopicId>,
}

/// The reason why there is no reading.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NoHold {
    /// The cluster offers this user no hold, whatever its health.
    Impossible(String),
    Retry {
        after: Duration,
        reason: String,
    },
}

impl NoHold {
    fn retry(reason: String) -> Self {
        Self::Retry { after: RETRY_PAUSE_MIN, reason }
    }

    fn not_before(self, pause: Duration) -> Self {
        match self {
            Self::Retry { after, reason } => {
                Self::Retry { after: after.max(pause).min(RETRY_PAUSE_MAX), reason }
            }
            Self::Impossible(_) => self,
        }
    }
}

impl From<Error> for NoHold {
    fn from(error: Error) -> Self {
        match error.code() {
            Some(ErrorCode::ClusterAuthorizationFailed | ErrorCode::PolicyViolation) => {
                Self::Impossible(error.to_string())
            }
            _ if matches!(error, Error::UnsupportedVersion { .. }) => Self::Impossible(
                "a broker has no API for it: it is Apache Kafka, or an older Ottla".to_owned(),
            ),
            _ => Self::retry(error.to_string()),
        }
    }
}

/// Takes a hold, reads, and releases it, also after a failure. If this future is dropped, the hold ends
/// by itself.
pub(super) async fn read(source: &Source, survey: &Survey) -> Result<HeldReading, NoHold> {
    let layout = &survey.layout;
    let Some(&first_broker) = layout.brokers.first() else {
        return Err(NoHold::retry("no broker is live".to_owned()));
    };
    prepare(source, layout, first_broker).await?;
    let available = survey.available();

    let mut hold = Hold {
        source,
        brokers: &layout.brokers,
        cut_id: source.new_cut_id(),
        started_at: Instant::now(),
        read_only: BTreeSet::new(),
    };
    let read = hold.start_and_read(survey, &available).await;
    let released = hold.send(RELEASE).await;
    let length = hold.started_at.elapsed();

    let pause = |failure: NoHold| failure.not_before(length * PAUSE_FACTOR);
    let (coverage, mut reading) = read.map_err(pause)?;
    let released = released.map_err(pause)?;
    confirm(&coverage, &released).map_err(pause)?;
    if !are_restoring(&survey.restoring, &released) {
        return Err(pause(NoHold::retry("the restore of a topic has ended".to_owned())));
    }
    (reading.length, reading.read_only) = (length, hold.read_only);

    // The release has passed a read barrier, so this metadata is from after the last read.
    let current = source.layout(first_broker).await.map_err(|error| pause(error.into()))?;
    match layout.changed_topic(&current) {
        Some(topic) => Err(pause(NoHold::retry(format!("topic {topic} or its leaders changed")))),
        None => Ok(reading),
    }
}

/// Connects to every broker, and makes the checks that need no hold.
async fn prepare(source: &Source, layout: &Layout, first_broker: BrokerId) -> Result<(), NoHold> {
    let mut connecting = Vec::new();
    for broker in &layout.brokers {
        connecting.push(source.version::<ManageCutRequest>(*broker, ManageCutRequest::VERSIONS));
    }
    let versions = join_all(connecting).await;
    worst(versions.into_iter().filter_map(Result::err).map(NoHold::from))?;

    let offline = layout.offline_coordinators();
    if let Some(at) = offline.iter().find(|at| at.topic.as_str() == TRANSACTIONS_TOPIC) {
        return Err(NoHold::retry(format!("{at} is offline")));
    }

    // A listing silently lacks the groups of a coordinator that is offline or has moved.
    if layout.offsets_topic.is_none() && source.is_hidden(first_broker, OFFSETS_TOPIC).await? {
        return Err(NoHold::Impossible(format!("a cut needs Describe on {OFFSETS_TOPIC}")));
    }
    Ok(())
}

struct Hold<'a> {
    source: &'a Source,
    brokers: &'a [BrokerId],
    cut_id: Uuid,
    started_at: Instant,
    read_only: BTreeSet<TopicId>,
}

impl Hold<'_> {
    async fn start_and_read(
        &mut self,
        survey: &Survey,
        available: &[Led],
    ) -> Result<(Coverage, HeldReading), NoHold> {
        // Only the coordinators that are active now take the hold, so waiting completes no coverage.
        let responses = self.send(HOLD).await?;
        let coverage = Coverage::of(&responses).map_err(NoHold::retry)?;

        let remaining_ms = responses.iter().map(|(_, response)| response.remaining_ms).min();
        let remaining = duration(remaining_ms.unwrap_or(0));
        let reading = Box::pin(self.read(&coverage, survey, available, remaining / 2));
        let Ok(reading) = timeout(remaining, reading).await else {
            let reason = "the cut took longer than ottla.backup.hold.max.ms";
            return Err(NoHold::retry(reason.to_owned()));
        };
        Ok((coverage, reading?))
    }

    async fn read(
        &mut self,
        coverage: &Coverage,
        survey: &Survey,
        available: &[Led],
        markers_wait_max: Duration,
    ) -> Result<HeldReading, NoHold> {
        self.await_markers(coverage, markers_wait_max).await?;
        let taken_at = self.source.now();

        let coordinators = survey.layout.group_coordinators();
        let groups = groups::read(self.source, &coordinators, Kinds::Committed).await;
        if let Some(error) = groups.new_failure(&survey.groups) {
            return Err(NoHold::retry(error.to_string()));
        }

        // A commit that has just completed may have left its outcome with the controller, for a log
        // from the trash. Only a later check shows that.
        self.await_markers(coverage, markers_wait_max).await?;

        let mut ends = BTreeMap::new();
        for (at, end) in offsets::ends(self.source, available).await {
            ends.insert(at, end?);
        }
        let (length, read_only) = (Duration::ZERO, BTreeSet::new());
        Ok(HeldReading { taken_at, length, groups, ends, read_only })
    }

    /// Checks until every earlier commit has all its markers.
    async fn await_markers(
        &mut self,
        coverage: &Coverage,
        wait_max: Duration,
    ) -> Result<(), NoHold> {
        let started_at = Instant::now();
        loop {
            let responses = self.send(CHECK).await?;
            confirm(coverage, &responses)?;

            let Some(broker) = unsettled(&responses) else { return Ok(()) };
            if started_at.elapsed() >= wait_max {
                return Err(NoHold::retry(format!(
                    "broker {broker} awaits the markers of a commit"
                )));
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Sends an action to all brokers, and waits for each of them.
    async fn send(&mut self, action: i8) -> Result<Responses, NoHold> {
        let request = ManageCutRequest { cut_id: self.cut_id, action, age_ms: 0 };

        let (mut responses, mut failures) = (Vec::new(), Vec::new());
        for (broker, result) in self.source.call_all(self.brokers, &request).await {
            match result.map_err(NoHold::from).and_then(|response| accept(broker, response)) {
                Ok(response) => {
                    self.read_only.extend(response.read_only_topics.iter().copied());
                    responses.push((broker, response));
                }
                Err(failure) => failures.push(failure),
            }
        }
        worst(failures).map(|()| responses)
    }
}

fn accept(broker: BrokerId, response: ManageCutResponse) -> Result<ManageCutResponse, NoHold> {
    let message = response.error_message.as_deref();
    let checked = check(response.error_code, format_args!("broker {broker}"), message);
    checked.map_err(|error| NoHold::from(error).not_before(duration(response.retry_after_ms)))?;
    Ok(response)
}

/// Requires that the same coordinators are still held.
fn confirm(coverage: &Coverage, responses: &[(BrokerId, ManageCutResponse)]) -> Result<(), NoHold> {
    match Coverage::of(responses).map_err(NoHold::retry)? == *coverage {
        true => Ok(()),
        false => Err(NoHold::retry("the transaction coordinators changed".to_owned())),
    }
}

/// Fails with the failure that lasts longest, if there is one.
fn worst(failures: impl IntoIterator<Item = NoHold>) -> Result<(), NoHold> {
    let worst = failures.into_iter().max_by_key(|failure| match failure {
        NoHold::Impossible(_) => Duration::MAX,
        NoHold::Retry { after, .. } => *after,
    });
    worst.map_or(Ok(()), Err)
}

fn duration(millis: i32) -> Duration {
    Duration::from_millis(u64::try_from(millis).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(error_code: ErrorCode, retry_after_ms: i32) -> NoHold {
        let response = ManageCutResponse { error_code, retry_after_ms, ..Default::default() };
        accept(BrokerId(1), response).unwrap_err()
    }

    fn pause(failures: impl IntoIterator<Item = NoHold>) -> Option<Duration> {
        match worst(failures).unwrap_err() {
            NoHold::Impossible(_) => None,
            NoHold::Retry { after, .. } => Some(after),
        }
    }

    #[test]
    fn refused_right_or_policy_ends_the_attempts() {
        for code in [ErrorCode::ClusterAuthorizationFailed, ErrorCode::PolicyViolation] {
            assert_eq!(pause([refusal(code, 0), refusal(ErrorCode::InvalidTxnState, 0)]), None);
        }
    }

    #[test]
    fn retry_waits_for_the_most_throttled_broker_within_a_limit() {
        let throttled = |wait_ms| refusal(ErrorCode::ThrottlingQuotaExceeded, wait_ms);

        assert_eq!(pause([refusal(ErrorCode::InvalidTxnState, 0)]), Some(RETRY_PAUSE_MIN));
        assert_eq!(pause([throttled(8000), throttled(2000)]), Some(Duration::from_secs(8)));
        assert_eq!(pause([throttled(i32::MAX)]), Some(RETRY_PAUSE_MAX));
    }
}
