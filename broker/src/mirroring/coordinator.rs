//! A mirror's coordinator: the one broker that copies the source's topics, configs and ACLs, and completes a
//! promotion.
//!
//! It keeps no state that a successor would need. Two at once do no harm: the controller refuses a change for an
//! earlier epoch of the mirror, and the next refresh corrects an outdated config.

use std::{sync::Arc, time::Duration};

use client::warnings::Warnings;
use metadata::ClusterImage;
use protocol::{
    api::update_mirror::{UpdateMirrorRequest, UpdateMirrorResponse},
    records::crc32c,
};
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::{Mirror, Problem, acls, problem, promotion, topics};

/// How often a broker checks whether it has become the coordinator, and the pause after a failed refresh.
const ELECTION_INTERVAL: Duration = Duration::from_secs(1);

/// The most problems that the status shows.
const PROBLEMS_MAX: usize = 1000;

/// The coordinator's results, for the status.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) problems: Vec<Problem>,
    pub(super) promotion_waits: Vec<String>,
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
                refresh_at =
                    Instant::now() + if is_complete { interval } else { interval.min(pause) };
            }
            if let Some(pattern) = &mirror.record.promotion {
                let attempt = Box::pin(promotion::attempt(&mirror, pattern)).await;
                (mirror.findings.lock().promotion_waits, pause) = (attempt.waits, attempt.pause);
            }
            pause = pause.min(refresh_at.saturating_duration_since(Instant::now()));
        } else {
            *mirror.findings.lock() = Findings::default();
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
        let copied = self.copy_metadata().await;
        let is_complete = copied.is_ok();
        let mut problems = copied.unwrap_or_else(|problem| vec![problem]);
        problems.truncate(PROBLEMS_MAX);
        let mut findings = self.findings.lock();
        let is_due = !is_complete && warnings.are_due();
        for Problem { topic, cause, remedy } in
            problems.iter().filter(|it| is_due || (is_complete && !findings.problems.contains(it)))
        {
            let (mirror, topic) = (&self.record.name, topic.as_ref().map(|it| it.as_str()));
            warn!(mirror, topic, cause, remedy, "cannot copy the source's metadata; retrying");
        }
        findings.problems = problems;
        is_complete
    }

    /// Copies topics, partitions, configs and ACLs. Returns the problems of single topics, and that of the ACLs.
    pub(super) async fn copy_metadata(&self) -> Result<Vec<Problem>, Problem> {
        let mut problems = topics::copy(self).await?;
        if self.config.copies_acls {
            problems.extend(acls::copy(self).await.err());
        }
        Ok(problems)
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
        let failed = |cause: String| {
            let cause = format!("this cluster's controller has not applied a change: {cause}");
            problem(
                cause,
                "the mirror retries by itself; if this lasts, see `ottla cluster status`",
            )
        };
        let response = self.context.cluster.channel.call(&request, |it| it.error_code).await;
        let response = response.map_err(|error| failed(error.to_string()))?;
        if !response.error_code.is_none() {
            let code = response.error_code;
            return Err(failed(response.error_message.unwrap_or_else(|| code.to_string())));
        }
        let applied = self.context.read_barrier.wait(Instant::now()).await;
        applied.map_err(|_| failed("this broker's metadata lags".to_owned()))?;
        Ok(response)
    }
}
