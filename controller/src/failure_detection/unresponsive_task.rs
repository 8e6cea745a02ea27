//! The task that probes overdue brokers and fences the unresponsive ones. The rules are in
//! [`super::unresponsive`].

use std::{future::pending, pin::pin, sync::Arc, time::Duration};

use futures_util::{StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use metadata::{ClusterImage, Decision, EarlyFencing, Settings};
use protocol::{BrokerEpoch, BrokerId, sync::Mutex};
use tokio::time::{Instant, sleep, sleep_until};

use super::sessions::Sessions;
use super::{
    FailoverConfig,
    probe_broker::{self, ProbeBrokerRequest, sleep_and_check_running},
    unresponsive::{Declined, Reports, Verdict},
};
use crate::{BrokerAccess, published::Published, quorum_loop::Proposer, raft::Quorum};

/// Witnesses are asked only if the controller's own probe has had no response for this long. A new
/// controller probes every broker, and nearly all respond at once.
const WITNESS_DELAY: Duration = Duration::from_millis(100);

/// The time for connecting to a witness and for its response, beyond the probe's timeout.
const WITNESS_GRACE: Duration = Duration::from_secs(1);

/// Runs on every controller, and acts while this node is the active one.
pub(crate) struct UnresponsiveBrokerDetector {
    pub node: BrokerId,
    pub cluster_id: Arc<str>,
    pub settings: Arc<Settings>,
    pub brokers: BrokerAccess,
    pub quorum: Arc<Quorum>,
    pub published: Arc<Published>,
    pub sessions: Arc<Mutex<Sessions>>,
    pub proposer: Proposer,
}

/// One round of probes of one broker.
#[derive(Clone, Copy, Debug)]
struct Round {
    term: u64,
    target: BrokerId,
    epoch: BrokerEpoch,
    started_at: Instant,
    probe_timeout: Duration,
}

impl UnresponsiveBrokerDetector {
    pub(crate) async fn run(self) {
        let _panic_guard = self.quorum.panic_guard("the detection of unresponsive brokers");
        // At most one for each registered broker. A round outlives a loss of leadership, because its
        // proposal may still be committed.
        let mut rounds = FuturesUnordered::<BoxFuture<'_, ()>>::new();
        while !rounds.is_empty() || self.quorum.wait_for_leadership().await.is_ok() {
            for round in self.due_rounds() {
                rounds.push(Box::pin(self.run_round(round)));
            }
            let mut next_check = pin!(sleep(self.next_check()));
            loop {
                tokio::select! {
                    biased;
                    _ = rounds.next(), if !rounds.is_empty() => {}
                    () = &mut next_check => break,
                }
            }
        }
    }

    fn next_check(&self) -> Duration {
        let image = self.published.current().image.clone();
        self.sessions.lock().liveness.next_check(&image, self.node, Instant::now())
    }

    fn due_rounds(&self) -> Vec<Round> {
        let image = self.published.current().image.clone();
        let config = FailoverConfig::resolve(&image, self.node, &self.settings.static_config);
        let Some((term, probe_timeout)) = self.quorum.leading_term().zip(config.probe_timeout)
        else {
            return Vec::new();
        };
        let started_at = Instant::now();
        let due = self.sessions.lock().liveness.start_probes(&image, self.node, started_at);
        let round = |(target, epoch)| Round { term, target, epoch, started_at, probe_timeout };
        due.into_iter().map(round).collect()
    }

    async fn run_round(&self, round: Round) {
        let image = self.published.current().image.clone();
        let limit = WITNESS_DELAY + round.probe_timeout + WITNESS_GRACE;
        let own_probe = async {
            if self.call(&image, round.target, round, limit).await.is_none() {
                pending::<()>().await;
            }
        };
        let verdict = tokio::select! {
            biased;
            // After a pause of this process the reports are out of date, so this comes first.
            _ = sleep_and_check_running(limit) => None,
            () = own_probe => Some(Verdict::Responsive),
            verdict = self.collect_reports(&image, round) => verdict,
        };
        if let Some(Verdict::Unresponsive(witnesses)) = verdict {
            // The target's leases must have expired, even if a witness has reported too soon.
            sleep_until(round.started_at + round.probe_timeout).await;
            self.fence(round, &witnesses).await;
        }
        self.sessions.lock().liveness.finish_probes(round.target, Instant::now());
    }

    async fn collect_reports(&self, image: &ClusterImage, round: Round) -> Option<Verdict> {
        sleep(WITNESS_DELAY).await;
        let (peers, now) = (image.isr_peers(round.target), Instant::now());
        let witnesses = self.sessions.lock().liveness.witnesses(image, round.target, &peers, now);
        let mut reports = Reports::new(self.node, peers, witnesses.len());
        let limit = round.probe_timeout + WITNESS_GRACE;
        let mut calls = FuturesUnordered::new();
        for witness in witnesses {
            calls.push(async move { (witness, self.call(image, witness, round, limit).await) });
        }
        while let Some((witness, report)) = calls.next().await {
            let verdict = report.and_then(|has_responded| reports.add(witness, has_responded));
            if verdict.is_some() {
                return verdict;
            }
        }
        None
    }

    /// Whether the round's target responds to `receiver`. `None` if the receiver does not say.
    async fn call(
        &self,
        image: &ClusterImage,
        receiver: BrokerId,
        round: Round,
        limit: Duration,
    ) -> Option<bool> {
        let request = ProbeBrokerRequest {
            cluster_id: self.cluster_id.to_string(),
            receiver_id: receiver,
            target_id: round.target,
            timeout_ms: i32::try_from(round.probe_timeout.as_millis()).unwrap_or(i32::MAX),
        };
        let endpoints = &image.brokers().get(receiver)?.endpoints;
        let voters = self.quorum.initial_voters().iter().map(|it| it.directory_id).collect();
        let first = probe_broker::expecting(&self.cluster_id, voters, receiver);
        probe_broker::call(&self.brokers, endpoints, (&first, &request), limit).await
    }

    async fn fence(&self, round: Round, witnesses: &[BrokerId]) {
        let Round { term, target, epoch, started_at, .. } = round;
        let (sessions, quorum) = (self.sessions.clone(), self.quorum.clone());
        let fencing = self.proposer.submit(move |image, context| {
            // The controller of a term in between may have renewed the broker's leases.
            if quorum.leading_term() != Some(term) {
                return Decision::unchanged(Ok(false));
            }
            let Decision { records, response } =
                image.fence_unresponsive_broker(target, epoch, context.settings);
            let (mut sessions, now) = (sessions.lock(), Instant::now());
            let timeout = sessions.timeout();
            let checked = sessions.liveness.check_fencing(image, target, started_at, timeout, now);
            Decision::unchanged(match (response, checked) {
                (EarlyFencing::NotApplicable, _) => Ok(false),
                (_, Err(declined)) => Err(declined),
                (EarlyFencing::WouldLoseRecords, Ok(())) => Err(Declined::UncleanElection),
                (EarlyFencing::Fenced, Ok(())) => {
                    sessions.liveness.record_fencing(target, now);
                    return Decision { records, response: Ok(true) };
                }
            })
        });
        let result = fencing.await;
        let witnesses: Vec<_> = witnesses.iter().map(|id| id.0).collect();
        match result {
            Ok(Ok(true)) => tracing::warn!(
                broker = %target, broker_epoch = %epoch, ?witnesses,
                "fenced broker: it responds to neither the controller nor other brokers"
            ),
            Ok(Ok(false) | Err(Declined::Contact)) => {}
            Ok(Err(reason)) => tracing::warn!(
                broker = %target, ?witnesses, %reason,
                "broker is unresponsive; waiting for its session to expire"
            ),
            Err(error) => tracing::warn!(broker = %target, %error, "failed to fence broker"),
        }
    }
}
