//! `/api/rehearsal`: the nodes and their zones, and the effect of losing those that `lose` names.
//!
//! The inputs, the rules and the text of the findings are those of `ottla cluster rehearse`. The
//! inputs are read as the node's principal, so the viewer's rights are checked here.

use std::sync::Arc;

use base::{
    runtime::offload::{self, Lane},
    security::{Operation, Resource},
};
use controller::{
    blocking,
    rehearsal::{GatherError, gather},
};
use metadata::{
    ClusterImage,
    rehearsal::{Finding, Inputs, Outcome, Plan, Prediction, Report, Target, rehearse},
};
use protocol::BrokerId;
use serde_json::{Value, json};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

use super::{error::ApiError, query::Query, source::Source};

/// The limit on running rehearsals. Each holds a copy of the metadata, and queries every broker.
const RUNNING_MAX: usize = 1;

/// The limit on running and waiting rehearsals, which leaves most API requests to the other pages.
const ADMITTED_MAX: usize = 4;

/// The limit on the nodes, zones and disks of one loss.
const TARGETS_MAX: usize = 256;

/// The limits of a response, so that its size does not grow with the number of partitions.
const FIXES_MAX: usize = 20;
const PARTITIONS_MAX: usize = 50;

/// The queue of rehearsals, in order of arrival.
pub(super) struct Queue {
    admitted: Semaphore,
    running: Arc<Semaphore>,
}

impl Queue {
    pub(super) fn new() -> Self {
        Self {
            admitted: Semaphore::new(ADMITTED_MAX),
            running: Arc::new(Semaphore::new(RUNNING_MAX)),
        }
    }

    /// Waits for the permit to run. Fails at once if the queue is full.
    async fn enter(&self) -> Result<(SemaphorePermit<'_>, OwnedSemaphorePermit), ApiError> {
        let Ok(admitted) = self.admitted.try_acquire() else {
            let message = format!("this node already has {ADMITTED_MAX} rehearsals to run");
            return Err(ApiError::unavailable(message));
        };

        let running = Arc::clone(&self.running).acquire_owned().await;
        Ok((admitted, running.expect("the semaphore is never closed")))
    }
}

pub(super) async fn describe(
    source: &Source<'_>,
    query: &Query,
    queue: &Queue,
) -> Result<Value, ApiError> {
    source.require(Operation::Describe, Resource::Cluster)?;
    source.require(Operation::DescribeConfigs, Resource::Cluster)?;
    require_all_topics(source, &source.image).await?;
    let targets = parse_targets(query)?;

    let (_admitted, running) = queue.enter().await?;
    let inputs = Box::pin(read_inputs(source)).await?;
    // The inputs may have topics that the local image lacked.
    require_all_topics(source, inputs.image()).await?;

    // The job keeps the permit, because it outlives a request that times out or is cancelled.
    blocking::run(move || {
        let _running = running;
        let has_loss = !targets.is_empty();
        let rehearsed = rehearse(&inputs, &Plan::Lose(targets));
        let report = rehearsed.map_err(|unknown| ApiError::not_found(unknown.to_string()))?;
        Ok(report_json(&report, has_loss))
    })
    .await
}

/// A verdict depends on every topic and its settings. The refusal names no topic.
async fn require_all_topics(source: &Source<'_>, image: &ClusterImage) -> Result<(), ApiError> {
    offload::leave_worker(Lane::Listings).await;

    let viewer = &source.viewer;
    for operation in [Operation::Describe, Operation::DescribeConfigs] {
        let mut topics = image.topics().iter();
        if !topics.all(|topic| viewer.may_see(operation, Resource::Topic(&topic.name))) {
            let user = &viewer.principal;
            let message = format!("no verdict: {user} lacks {operation:?} on some topics");
            return Err(ApiError::forbidden(message));
        }
    }
    Ok(())
}

/// The parameter `lose`, in the form of the command's `--lose`.
fn parse_targets(query: &Query) -> Result<Vec<Target>, ApiError> {
    let Some(list) = query.text("lose") else { return Ok(Vec::new()) };
    if list.split(',').count() > TARGETS_MAX {
        return Err(ApiError::bad_request(format!("lose has more than {TARGETS_MAX} targets")));
    }

    let parse = |text: &str| {
        let invalid = |reason: String| ApiError::bad_request(format!("lose={text}: {reason}"));
        text.parse::<Target>().map_err(invalid)
    };
    list.split(',').map(parse).collect()
}

async fn read_inputs(source: &Source<'_>) -> Result<Inputs, ApiError> {
    // A dedicated controller has only the other brokers to read from.
    let own = source.broker.id();
    let mut brokers: Vec<BrokerId> =
        source.image.brokers().unfenced().map(|broker| broker.id).collect();
    brokers.sort_by_key(|id| *id != own);
    let bootstrap: Vec<_> = brokers.into_iter().filter_map(|id| source.endpoint(id)).collect();
    if bootstrap.is_empty() {
        return Err(ApiError::unavailable("no verdict: the cluster has no unfenced broker"));
    }

    let connected = source.peers.cluster(source.broker.env.for_client(), bootstrap).await;
    let cluster = connected.map_err(|error| no_verdict(&GatherError::Client(error)))?;
    gather(&cluster).await.map_err(|error| no_verdict(&error))
}

/// The page repeats a request only after the status 503.
fn no_verdict(error: &GatherError) -> ApiError {
    let remedy = error.remedy().map(|remedy| format!("; {remedy}")).unwrap_or_default();
    match error {
        GatherError::Client(_) => ApiError::unavailable(format!("no verdict: {error}")),
        GatherError::NoController | GatherError::Unsettled => {
            ApiError::unavailable(format!("{error}{remedy}"))
        }
        // The error's own text speaks of "this user", which here is not the viewer.
        GatherError::Hidden(_) => {
            ApiError::conflict(format!("no verdict: this node's principal lacks rights{remedy}"))
        }
        _ => ApiError::conflict(format!("{error}{remedy}")),
    }
}

fn report_json(report: &Report, has_loss: bool) -> Value {
    let outcome = report.losses.first().filter(|_| has_loss).map(outcome_json);
    json!({
        "metadata_index": report.metadata_index,
        "nodes": report.nodes,
        "degraded": findings_json(&report.degraded),
        "outcome": outcome,
        "assumptions": report.assumptions,
    })
}

fn outcome_json(outcome: &Outcome) -> Value {
    let mut problems: Vec<&Prediction> =
        outcome.partitions.iter().filter(|prediction| prediction.is_problem()).collect();
    problems.sort_by_key(|prediction| {
        let loses_records = prediction.is_unclean_election || prediction.records_lost.is_some();
        (!loses_records, prediction.after.service)
    });
    let partition_count = problems.len();
    problems.truncate(PARTITIONS_MAX);

    let fixes: Vec<_> = outcome.fixes.iter().take(FIXES_MAX).collect();
    json!({
        "nodes": outcome.nodes,
        "quorum": outcome.quorum,
        "space": outcome.space,
        "findings": findings_json(&outcome.findings),
        "fixes": fixes,
        "fix_count": outcome.fixes.len(),
        "partitions": problems,
        "partition_count": partition_count,
    })
}

fn findings_json(findings: &[Finding]) -> Vec<Value> {
    let with_label = |finding: &Finding| {
        let mut body = json!(finding);
        body["label"] = json!(finding.kind.label());
        body
    };
    findings.iter().map(with_label).collect()
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use hyper::StatusCode;

    use super::*;

    #[tokio::test]
    async fn queue_is_bounded_and_a_job_that_outlives_its_request_delays_the_next() {
        let queue = Queue::new();
        let (admitted, running) = queue.enter().await.unwrap();
        let mut waiting: Vec<_> = (1..ADMITTED_MAX).map(|_| Box::pin(queue.enter())).collect();
        for next in &mut waiting {
            assert!(next.as_mut().now_or_never().is_none());
        }
        assert_eq!(queue.enter().await.unwrap_err().status, StatusCode::SERVICE_UNAVAILABLE);

        drop(admitted);
        assert!(waiting[0].as_mut().now_or_never().is_none());

        drop(running);
        assert!(waiting[1].as_mut().now_or_never().is_none());
        assert!(waiting[0].as_mut().now_or_never().unwrap().is_ok());
    }

    #[test]
    fn targets_are_limited() {
        let parse = |count: usize| {
            parse_targets(&Query::parse(&format!("lose={}", vec!["1"; count].join(","))))
        };
        assert_eq!(parse(0), Ok(Vec::new()));
        assert_eq!(parse(TARGETS_MAX).unwrap().len(), TARGETS_MAX);
        assert_eq!(parse(TARGETS_MAX + 1).unwrap_err().status, StatusCode::BAD_REQUEST);
    }
}
