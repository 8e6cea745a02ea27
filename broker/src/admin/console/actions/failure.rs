//! The reason that an action, or one of its parts, such as a partition, has failed.

use std::{collections::BTreeMap, fmt::Display};

use base::security::ActionOutcome;
use hyper::StatusCode;
use protocol::{ErrorCode, TopicPartition};
use serde_json::{Value, json};

use crate::admin::console::error::ApiError;

/// The status of an action that may or may not have taken effect.
const UNKNOWN: StatusCode = StatusCode::GATEWAY_TIMEOUT;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Failure {
    pub(super) status: StatusCode,
    pub(super) message: String,
    /// The text for the audit log, which quotes no record and no value of a key.
    pub(super) reason: String,
}

impl Failure {
    pub(super) fn new(status: StatusCode, message: impl ToString) -> Self {
        let message = message.to_string();
        Self { status, reason: message.clone(), message }
    }

    pub(super) fn invalid(message: impl ToString) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    pub(super) fn conflict(message: impl ToString) -> Self {
        Self::new(StatusCode::CONFLICT, message)
    }

    /// A failure before anything was sent.
    pub(super) fn unsent(cause: &str) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, format!("{cause}; nothing was changed"))
    }

    /// A failure after which the request may still have taken effect.
    pub(super) fn unknown(cause: &str) -> Self {
        let advice = "the outcome is unknown, so check it before you try again";
        Self::new(UNKNOWN, format!("{cause}; {advice}"))
    }

    pub(super) fn logged_as(self, reason: impl ToString) -> Self {
        Self { reason: reason.to_string(), ..self }
    }

    /// An error in a Kafka response, with the broker's message if it has one.
    pub(super) fn of_code(code: ErrorCode, message: Option<&str>) -> Self {
        use ErrorCode as E;
        let fallback = match code {
            E::MessageTooLarge => "the record exceeds the topic's max.message.bytes",
            E::NotEnoughReplicas => "the partition's ISR is smaller than min.insync.replicas",
            E::PolicyViolation => "the topic's cleanup.policy or its mirror forbids this",
            E::TopicDeletionDisabled => "topics cannot be deleted: delete.topic.enable=false",
            E::UnknownTopicOrPartition | E::UnknownTopicId => "the topic does not exist",
            E::UnknownMemberId | E::NonEmptyGroup => "the group has members: stop them first",
            E::NotController => "no active controller has responded",
            E::RequestTimedOut => "the replicas have not responded in time",
            E::NotLeaderOrFollower | E::NotCoordinator => "the leader has changed",
            _ => "the broker has responded with an error",
        };
        let text = message.filter(|it| !it.is_empty()).unwrap_or(fallback).trim_end_matches('.');
        let text = format!("{text} ({code})");
        let failure = match code {
            // A broker also returns these after an append, or after it has forwarded the request.
            E::RequestTimedOut
            | E::NotEnoughReplicasAfterAppend
            | E::NotLeaderOrFollower
            | E::KafkaStorageError
            | E::NotCoordinator
            | E::CoordinatorNotAvailable
            | E::NotController
            | E::UnknownServerError => Self::unknown(&text),
            E::UnknownTopicOrPartition | E::UnknownTopicId | E::GroupIdNotFound => {
                Self::new(StatusCode::NOT_FOUND, text)
            }
            E::TopicAlreadyExists | E::UnknownMemberId | E::NonEmptyGroup => Self::conflict(text),
            E::ClusterAuthorizationFailed => Self::new(StatusCode::FORBIDDEN, text),
            E::ThrottlingQuotaExceeded => Self::new(StatusCode::TOO_MANY_REQUESTS, text),
            _ if code.is_retriable() => Self::new(StatusCode::SERVICE_UNAVAILABLE, text),
            _ => Self::invalid(text),
        };
        failure.logged_as(code)
    }

    pub(super) fn outcome(&self) -> ActionOutcome {
        match self.status {
            UNKNOWN => ActionOutcome::Unknown,
            StatusCode::FORBIDDEN => ActionOutcome::Denied,
            _ => ActionOutcome::Failed,
        }
    }
}

impl From<ApiError> for Failure {
    fn from(ApiError { status, message }: ApiError) -> Self {
        Self::new(status, message)
    }
}

/// The result of an action in each partition.
pub(super) type Results = BTreeMap<TopicPartition, Result<(), Failure>>;

/// [`report_parts`] for partitions. Each failure also has its topic and its index.
pub(super) fn report(results: &Results) -> Result<Value, Failure> {
    report_with(results, |at| json!({ "topic": at.topic.as_str(), "partition": at.partition.0 }))
}

/// The body for an action with several parts, or its failure if all have failed alike. A body with
/// `failures` makes the action a partial one.
pub(super) fn report_parts<P: Display>(
    results: &BTreeMap<P, Result<(), Failure>>,
) -> Result<Value, Failure> {
    report_with(results, |_| json!({}))
}

fn report_with<P: Display>(
    results: &BTreeMap<P, Result<(), Failure>>,
    fields_of: impl Fn(&P) -> Value,
) -> Result<Value, Failure> {
    let failed: Vec<_> =
        results.iter().filter_map(|(part, result)| Some((part, result.as_ref().err()?))).collect();
    if let Some((_, first)) = failed.first()
        && failed.len() == results.len()
        && failed.iter().all(|(_, failure)| failure == first)
    {
        return Err((*first).clone());
    }

    let mut failures = Vec::new();
    for &(part, failure) in &failed {
        let mut row = fields_of(part);
        row["name"] = json!(part.to_string());
        row["outcome"] = json!(failure.outcome().name());
        row["error"] = json!(failure.message);
        failures.push(row);
    }
    Ok(json!({ "changed": results.len() - failed.len(), "failures": failures }))
}
