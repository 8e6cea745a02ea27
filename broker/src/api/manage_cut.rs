//! ManageCut: a backup has this broker's transaction coordinators refuse new commits for a moment, or
//! reports its success.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use base::{
    runtime::YieldBudget,
    security::{Operation, Resource},
};
use coordinator::transaction::HoldRefusal;
use protocol::{
    ErrorCode, Offset, TopicId, Uuid,
    api::manage_cut::{
        CHECK, HOLD, LIST_RESTORING, ManageCutRequest, ManageCutResponse, RELEASE, REPORT,
    },
};
use replica_manager::partition::Partition;
use tokio::time::{Instant, sleep};

use crate::{
    api::{Broker, RequestContext},
    coordinators::{
        internal_topics::TRANSACTIONS_TOPIC, markers::OpenTransaction, transaction::Held,
    },
};

/// How long a check waits for the commits in flight. The backup then repeats it.
const COMMITS_WAIT_MAX: Duration = Duration::from_millis(100);

/// How often a check looks at the markers. It is short, because producers wait meanwhile.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ManageCutRequest,
) -> ManageCutResponse {
    if !context.allows(&broker, Operation::Alter, Resource::Cluster) {
        let message = "a cut needs Alter on the cluster";
        return refusal(ErrorCode::ClusterAuthorizationFailed, message);
    }

    match request.action {
        HOLD => hold(&broker, request.cut_id).await,
        CHECK => check(&broker, request.cut_id).await,
        RELEASE => release(&broker, request.cut_id).await,
        REPORT => report(&broker, request.age_ms),
        LIST_RESTORING => ManageCutResponse {
            restoring_topics: restoring_topics(&broker),
            ..ManageCutResponse::default()
        },
        other => refusal(ErrorCode::InvalidRequest, &format!("unknown action {other}")),
    }
}

async fn hold(broker: &Broker, cut_id: Uuid) -> ManageCutResponse {
    match broker.transactions.hold(cut_id).await {
        Ok(()) => match broker.transactions.held(cut_id).await {
            Some(held) => respond(broker, held),
            None => no_hold(),
        },
        Err(HoldRefusal::Disabled) => {
            refusal(ErrorCode::PolicyViolation, "ottla.backup.hold.max.ms is 0")
        }
        Err(HoldRefusal::TooSoon(wait)) => ManageCutResponse {
            retry_after_ms: millis(wait),
            ..refusal(ErrorCode::ThrottlingQuotaExceeded, "another cut holds, or has just ended")
        },
    }
}

async fn check(broker: &Broker, cut_id: Uuid) -> ManageCutResponse {
    let arrived_at = Instant::now();
    if let Err(error) = broker.read_barrier.wait(arrived_at).await {
        return no_controller(error);
    }

    loop {
        let Some(held) = broker.transactions.held(cut_id).await else { return no_hold() };
        let is_drained = held.coordinators.iter().all(|held| held.commits_in_flight == 0);
        if is_drained || arrived_at.elapsed() >= COMMITS_WAIT_MAX {
            let awaits_markers = awaits_markers(broker, held.remaining / 2).await;
            return ManageCutResponse { awaits_markers, ..respond(broker, held) };
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Whether a log from the trash may lack the marker of a recorded commit below its high watermark.
/// Nothing else waits for the replication of such a marker, so this does, for at most `wait_max`.
async fn awaits_markers(broker: &Broker, wait_max: Duration) -> bool {
    let started_at = Instant::now();
    let image = broker.cluster.metadata.owned_image();

    let mut ends = Vec::new();
    let mut budget = YieldBudget::start();
    for partition in OpenTransaction::candidates(&image, &broker.replicas.partitions, broker.id()) {
        budget.maybe_yield().await;
        let open = OpenTransaction::all(&image, &partition);
        if open.iter().any(|open| open.ending.is_some_and(|ending| ending.committed)) {
            return true;
        }

        // The backup cannot read the end of an offline replica either.
        if let Ok(replica) = partition.describe(false) {
            ends.push((partition, replica.log_end_offset));
        }
    }

    loop {
        ends.retain(|(partition, end)| !is_committed(partition, *end));
        if ends.is_empty() || started_at.elapsed() >= wait_max {
            return !ends.is_empty();
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn is_committed(partition: &Partition, end: Offset) -> bool {
    partition.describe(false).is_ok_and(|replica| replica.high_watermark >= end)
}

/// Commits go on before the leaderships are confirmed: a confirmation covers all the time before it.
async fn release(broker: &Broker, cut_id: Uuid) -> ManageCutResponse {
    let Some(mut held) = broker.transactions.release(cut_id).await else { return no_hold() };

    if let Err(error) = broker.read_barrier.wait(Instant::now()).await {
        return no_controller(error);
    }
    held.coordinators.retain(|held| broker.transactions.still_leads(held));
    respond(broker, held)
}

fn report(broker: &Broker, age_ms: i64) -> ManageCutResponse {
    if age_ms < 0 {
        return refusal(ErrorCode::InvalidRequest, &format!("the age {age_ms} is negative"));
    }

    let taken_at_ms = u64::try_from(broker.env.clock.now().0.saturating_sub(age_ms)).unwrap_or(0);
    broker.metrics.last_backup_ms.fetch_max(taken_at_ms, Ordering::Relaxed);
    ManageCutResponse::default()
}

fn respond(broker: &Broker, Held { remaining, coordinators }: Held) -> ManageCutResponse {
    let image = broker.image();
    let count = image.topics().get(TRANSACTIONS_TOPIC).map_or(0, |topic| topic.partition_count());
    let read_only = image.mirrors().topics().filter(|topic| !topic.is_stopped);
    let read_only_topics = read_only.map(|topic| topic.topic_id).collect();

    ManageCutResponse {
        remaining_ms: millis(remaining),
        coordinator_count: i32::try_from(count).unwrap_or(i32::MAX),
        coordinators,
        read_only_topics,
        restoring_topics: restoring_topics(broker),
        ..ManageCutResponse::default()
    }
}

fn restoring_topics(broker: &Broker) -> Vec<TopicId> {
    let image = broker.image();
    let restoring = image.mirrors().topics().filter(|topic| topic.is_restoring());
    restoring.map(|topic| topic.topic_id).collect()
}

fn no_hold() -> ManageCutResponse {
    let message = "the cut has no hold, or it took longer than ottla.backup.hold.max.ms";
    refusal(ErrorCode::InvalidTxnState, message)
}

fn no_controller(error_code: ErrorCode) -> ManageCutResponse {
    refusal(error_code, "the active controller has not confirmed this broker's metadata")
}

fn refusal(error_code: ErrorCode, message: &str) -> ManageCutResponse {
    ManageCutResponse {
        error_code,
        error_message: Some(message.to_owned()),
        ..ManageCutResponse::default()
    }
}

/// Rounds up, so that a client that waits this long is not early.
fn millis(time: Duration) -> i32 {
    i32::try_from(time.as_nanos().div_ceil(1_000_000)).unwrap_or(i32::MAX)
}
