//! Copies the offsets of a mirror's groups. Each broker handles the groups that it coordinates: at
//! intervals, and once more before a promotion.

mod members;
mod round;
mod share_groups;
mod source_groups;
mod write;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use client::warnings::Warnings;
use protocol::{
    GroupId,
    api::{
        copy_mirror_offsets::{CopyMirrorOffsetsRequest, CopyMirrorOffsetsResponse},
        describe_mirrors::MirrorComparison,
    },
    sync::Mutex,
};
use round::Round;
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::{Mirror, Problem, source::Source};

/// The longest pause after a failed round, unless the mirror's interval is shorter.
const RETRY_BACKOFF_MAX: Duration = Duration::from_secs(5);

/// The state of the copying, for one epoch of a mirror.
#[derive(Debug, Default)]
pub(super) struct OffsetCopier {
    /// The groups of earlier rounds, and whether each is a share group.
    /// A round holds the lock from its first read to its
    /// last commit, so that older offsets never overtake newer ones.
    seen: tokio::sync::Mutex<BTreeMap<GroupId, bool>>,
    status: Mutex<Status>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Status {
    /// The start of the last complete round.
    pub(super) copied_at: Option<Instant>,
    /// The failure that persists since then, or else a group that it could not copy.
    pub(super) problem: Option<Problem>,
    pub(super) comparison: MirrorComparison,
}

impl OffsetCopier {
    pub(super) fn status(&self) -> Status {
        self.status.lock().clone()
    }
}

/// Copies the offsets at the mirror's interval. Never returns.
pub(super) async fn run(mirror: Arc<Mirror>) {
    let (interval, mut warnings) = (mirror.config.offsets_interval, Warnings::default());
    loop {
        let started_at = Instant::now();
        let outcome = Box::pin(Round::run(&mirror, None, &mirror.record.accepted)).await;
        let Some(problem) = outcome.failure else {
            warnings.end();
            *mirror.offsets.status.lock() = Status {
                copied_at: Some(started_at),
                problem: outcome.uncopied,
                comparison: outcome.comparison.to_wire(),
            };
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

/// The source's groups that are `wanted`, sorted. It fails if any broker does.
pub(super) async fn list_groups(
    source: &Source,
    wanted: impl FnMut(&GroupId) -> bool,
) -> Result<Vec<GroupId>, Problem> {
    match source_groups::list(source, wanted).await? {
        (_, Some(failure)) => Err(failure),
        (listing, None) => Ok(listing.into_keys().collect()),
    }
}

/// Copies the offsets for some topics once more. They are final for the response's shards if it has no waits and no
/// blocking difference.
pub(super) async fn copy_for_promotion(
    mirror: &Mirror,
    request: &CopyMirrorOffsetsRequest,
) -> CopyMirrorOffsetsResponse {
    let outcome = Box::pin(Round::run(mirror, Some(&request.topics), &request.accepted)).await;
    CopyMirrorOffsetsResponse {
        shards: outcome.shards.into_iter().collect(),
        waits: outcome.waits,
        comparison: outcome.comparison.to_wire(),
        ..CopyMirrorOffsetsResponse::default()
    }
}
