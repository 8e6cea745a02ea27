//! Copies the offsets of a mirror's groups. Each broker handles the groups that it coordinates: at
//! intervals, and once more before a promotion.

mod members;
mod round;
mod source_groups;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use client::warnings::Warnings;
use protocol::{
    GroupId, TopicId, api::copy_mirror_offsets::CopyMirrorOffsetsResponse, sync::Mutex,
};
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::{Mirror, Problem};
use round::Round;

/// The longest pause after a failed round, unless the mirror's interval is shorter.
const RETRY_BACKOFF_MAX: Duration = Duration::from_secs(5);

/// The state of the copying, for one epoch of a mirror.
#[derive(Debug, Default)]
pub(super) struct OffsetCopier {
    /// The groups that earlier rounds have listed. A round holds the lock from its first read to its
    /// last commit, so that older offsets never overtake newer ones.
    seen: tokio::sync::Mutex<BTreeSet<GroupId>>,
    status: Mutex<Status>,
}

#[derive(Debug, Default)]
struct Status {
    /// The start of the last complete round.
    copied_at: Option<Instant>,
    problem: Option<Problem>,
}

impl OffsetCopier {
    /// The age of the last complete copy, and the failure that persists since then.
    pub(super) fn status(&self) -> (Option<Duration>, Option<Problem>) {
        let status = self.status.lock();
        (status.copied_at.map(|at| at.elapsed()), status.problem.clone())
    }
}

/// Copies the offsets at the mirror's interval. Never returns.
pub(super) async fn run(mirror: Arc<Mirror>) {
    let (interval, mut warnings) = (mirror.config.offsets_interval, Warnings::default());
    loop {
        let started_at = Instant::now();
        let Some(problem) = Box::pin(Round::run(&mirror, None)).await.failure else {
            warnings.end();
            *mirror.offsets.status.lock() = Status { copied_at: Some(started_at), problem: None };
            sleep(interval).await;
            continue;
        };
        // An election in either cluster fails a single round, which is no problem to report.
        if warnings.are_due() {
            let previous = mirror.offsets.status.lock().problem.replace(problem.clone());
            if previous.is_none_or(|previous| previous.cause != problem.cause) {
                let (name, cause) = (&mirror.record.name, &problem.cause);
                warn!(mirror = %name, cause, "copy of group offsets is incomplete; retrying");
            }
        }
        sleep(interval.min(RETRY_BACKOFF_MAX)).await;
    }
}

/// Copies the offsets for `topics` once more. They are final for the response's shards if it has no waits.
pub(super) async fn copy_for_promotion(
    mirror: &Mirror,
    topics: &[TopicId],
) -> CopyMirrorOffsetsResponse {
    let outcome = Box::pin(Round::run(mirror, Some(topics))).await;
    let (shards, waits) = (outcome.shards.into_iter().collect(), outcome.waits);
    CopyMirrorOffsetsResponse { shards, waits, ..CopyMirrorOffsetsResponse::default() }
}
