//! A mirror's coordinator: the one broker that copies the source's topics, configs and ACLs, and completes a
//! promotion.
//!
//! It keeps no state that a successor would need. Two at once do no harm: the controller refuses a change for an
//! earlier epoch of the mirror, and the next refresh corrects an outdated config.

use std::{sync::Arc, time::Duration};

use client::warnings::Warnings;
use metadata::ClusterImage;
use protocol::{
    api::{
        describe_mirrors::{MirrorComparison, MirrorDifference},
        update_mirror::{UpdateMirrorRequest, UpdateMirrorResponse},
    },
    records::crc32c,
};
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::{
    Mirror, Problem, acls, comparison::Comparison, problem, promotion, source_ends,
    stored_differences, topics, visibility,
};

/// How often a broker checks whether it has become the coordinator, and the pause after a failed refresh.
const ELECTION_INTERVAL: Duration = Duration::from_secs(1);

/// The most problems that the status shows.
const PROBLEMS_MAX: usize = 1000;

/// The coordinator's results, for the status.
#[derive(Debug, Default)]
pub(super) struct Results {
    pub(super) problems: Vec<Problem>,
    pub(super) promotion_waits: Vec<String>,
    /// Of topics, configs and ACLs, as of the last complete refresh.
    pub(super) comparison: MirrorComparison,
    /// The differences that the promotion's last attempt has found.
    pub(super) promotion_differences: Vec<MirrorDifference>,
}

/// Runs until it is aborted.
pub(super) async fn run(mirror: Arc<Mirror>) {
    let (mut refresh_at, mut warnings) = (Instant::now(), Warnings::default());
    loop {
        let mut pause = ELECTION_INTERVAL;
        if mirror.is_coordinated_here(&mirror.context.cluster.metadata.image()) {
            if refresh_at <= Instant::now() {
                let interval = mirror.config.refresh_interval;
                let is_complete = Box::pin(mirror.refresh(&mut warnings)).await;
                if is_complete {
                    Box::pin(stored_differences::update(&mirror)).await;
                }
                refresh_at =
                    Instant::now() + if is_complete { interval } else { interval.min(pause) };
            }
            if let Some(pattern) = &mirror.record.promotion {
                let attempt = Box::pin(promotion::attempt(&mirror, pattern)).await;
                let results = &mut *mirror.coordination.lock();
                (results.promotion_waits, results.promotion_differences, pause) =
                    (attempt.waits, attempt.differences, attempt.pause);
            }
            pause = pause.min(refresh_at.saturating_duration_since(Instant::now()));
        } else {
            *mirror.coordination.lock() = Results::default();
        }
        sleep(pause).await;
    }
}

impl Mirror {
    fn is_coordinated_here(&self, image: &ClusterImage) -> bool {
        let active: Vec<_> = image.brokers().iter().filter(|broker| broker.is_active()).collect();
        let hash = usize::try_from(crc32c(self.record.name.as_bytes())).unwrap_or(0);
        let chosen = hash.checked_rem(active.len()).map(|index| active[index].id);
        chosen == Some(self.context.cluster.node_id)
    }

    /// Copies the source's metadata. Returns false if the source or the controller was out of reach.
    async fn refresh(&self, warnings: &mut Warnings) -> bool {
        let mut comparison = Comparison::accepting(&self.record.accepted);
        let copied = self.copy_metadata(&|_| true, &mut comparison).await;
        if let Ok(copied) = &copied {
            source_ends::find_uncommitted(self, &copied.under_replicated, &mut comparison).await;
        }
        let is_complete = copied.is_ok();
        let mut problems = copied.map_or_else(|problem| vec![problem], |it| it.problems);
        problems.truncate(PROBLEMS_MAX);
        let mut results = self.coordination.lock();
        let is_due = !is_complete && warnings.are_due();
        for Problem { topic, cause, remedy } in
            problems.iter().filter(|it| is_due || (is_complete && !results.problems.contains(it)))
        {
            let (mirror, topic) = (&self.record.name, topic.as_ref().map(|it| it.as_str()));
            warn!(mirror, topic, cause, remedy, "cannot copy the source's metadata; retrying");
        }
        results.problems = problems;
        if is_complete {
            results.comparison = comparison.to_wire();
        }
        is_complete
    }

    /// Copies topics, partitions, configs and ACLs, and compares the topics that are `in_scope`.
    pub(super) async fn copy_metadata(
        &self,
        in_scope: topics::Scope<'_>,
        comparison: &mut Comparison,
    ) -> Result<topics::Copied, Problem> {
        let mut copied = topics::copy(self, in_scope, comparison).await?;
        let acls = acls::read(self).await?;
        visibility::check(self, &acls, in_scope, comparison).await?;
        copied.problems.extend(acls::copy(self, acls, comparison).await.err());
        Ok(copied)
    }

    /// Has the controller apply `changes`, and waits until this broker's metadata has them.
    pub(super) async fn update(
        &self,
        changes: UpdateMirrorRequest,
    ) -> Result<UpdateMirrorResponse, Problem> {
        let request = UpdateMirrorRequest {
            name: self.record.name.clone(),
            mirror_id: self.record.id,
            mirror_epoch: self.record.epoch,
            ..changes
        };
        let response = self.context.cluster.channel.call(&request, |it| it.error_code).await;
        let response = response.map_err(|error| not_applied(&error.to_string()))?;
        if !response.error_code.is_none() {
            let code = response.error_code;
            return Err(not_applied(&response.error_message.unwrap_or_else(|| code.to_string())));
        }
        let applied = self.context.read_barrier.wait(Instant::now()).await;
        applied.map_err(|_| not_applied("this broker's metadata lags"))?;
        Ok(response)
    }
}

pub(super) fn not_applied(cause: &str) -> Problem {
    let cause = format!("this cluster's controller has not applied a change: {cause}");
    problem(cause, "the mirror retries by itself; if this lasts, see `ottla cluster status`")
}
