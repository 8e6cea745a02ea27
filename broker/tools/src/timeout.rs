//! `--timeout`: the limit of a whole command, or of each wait in a command that streams records.

use std::{future::ready, time::Duration};

use clap::Args;
use client::{Cluster, Endpoint, Env};
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::{
    Error,
    diagnosis::{Diagnosis, connect_to, diagnose},
};

/// Shorter than a client library's default, because a user waits at the terminal.
const DEFAULT_LIMIT: Duration = Duration::from_secs(10);

/// Without `--timeout`, a cluster that is up gets this long: creating thousands of partitions takes time.
const SLOW_CLUSTER_LIMIT: Duration = Duration::from_secs(60);

/// How long before the deadline the diagnosis starts, at most.
const DIAGNOSIS_TIME_MAX: Duration = Duration::from_secs(5);

/// Retries end at most this long before the deadline, so that the last attempt's own error is reported.
const LAST_ATTEMPT_TIME_MAX: Duration = Duration::from_millis(500);

/// How often a streaming command checks that a broker still responds.
const PING_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct Timeout {
    /// Give up after this many seconds; 0 = no retries [default: 10, or 60 while the cluster is up].
    ///
    /// It limits the whole command. For produce, consume, perf and events --follow it limits the start. If given, it
    /// then limits the wait for each acknowledgement, and how long a consumer goes on while no broker responds. For
    /// backup create and restore it limits the start, and each wait without progress.
    #[arg(long = "timeout", value_name = "SECONDS")]
    seconds: Option<u32>,
}

impl Timeout {
    pub(crate) fn of_seconds(seconds: u32) -> Self {
        Self { seconds: Some(seconds) }
    }

    /// The limit, if the command line sets one.
    pub(crate) fn explicit(self) -> Option<Duration> {
        let seconds = self.seconds.filter(|seconds| *seconds > 0)?;
        Some(Duration::from_secs(seconds.into()))
    }

    pub(crate) fn limit(self) -> Duration {
        self.explicit().unwrap_or(DEFAULT_LIMIT)
    }

    /// How long a request is retried.
    pub(crate) fn retry_for(self) -> Duration {
        if self.seconds == Some(0) {
            return Duration::ZERO;
        }
        self.limit().saturating_sub(LAST_ATTEMPT_TIME_MAX.min(self.limit() / 10))
    }

    /// Runs `work` until the limit. The cause is diagnosed before the deadline, so it adds no time.
    pub(crate) async fn bound<T>(
        self,
        env: &Env,
        bootstrap: &[Endpoint],
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        tokio::select! {
            biased;
            error = self.expiry(env, bootstrap) => Err(error),
            done = Box::pin(work) => done,
        }
    }

    /// Completes at the limit, with a diagnosis.
    fn expiry<'a>(self, env: &'a Env, bootstrap: &'a [Endpoint]) -> BoxFuture<'a, Error> {
        let start = Instant::now();
        Box::pin(async move {
            let mut limit = self.limit();
            let mut diagnosis = diagnose_before(env, bootstrap, start, limit).await;
            if !diagnosis.is_outage && self.explicit().is_none() {
                limit = SLOW_CLUSTER_LIMIT;
                diagnosis = diagnose_before(env, bootstrap, start, limit).await;
            }
            sleep_until(start + limit).await;
            let message = format!("timed out after {} s: {}", limit.as_secs(), diagnosis.cause);
            Error::Cluster(message).with_tip(
                "--timeout SECONDS waits longer; a change that was already sent may still take effect",
            )
        })
    }

    /// Runs `work` for as long as it takes. With an explicit limit, fails once no broker has responded for that long.
    pub(crate) async fn while_reachable<T>(
        self,
        bootstrap: &[Endpoint],
        cluster: &Cluster,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let Some(limit) = self.explicit() else { return work.await };
        let outage = async {
            loop {
                sleep(PING_INTERVAL).await;
                let responded = async {
                    while !any_broker_responds(cluster, limit).await {
                        sleep(PING_INTERVAL).await;
                    }
                    Ok(())
                };
                if let Err(error) = self.bound(cluster.env(), bootstrap, responded).await {
                    return error;
                }
            }
        };
        tokio::select! {
            biased;
            error = Box::pin(outage) => Err(error),
            done = work => done,
        }
    }
}

/// Diagnoses the cluster in the last part of the time limit.
async fn diagnose_before(
    env: &Env,
    bootstrap: &[Endpoint],
    start: Instant,
    limit: Duration,
) -> Diagnosis {
    let time = DIAGNOSIS_TIME_MAX.min(limit / 2);
    sleep_until(start + limit.saturating_sub(time)).await;
    diagnose(env, bootstrap, time).await
}

async fn any_broker_responds(cluster: &Cluster, limit: Duration) -> bool {
    if matches!(timeout(PING_INTERVAL, cluster.refresh(&[])).await, Ok(Ok(_))) {
        return true;
    }
    let brokers = cluster.brokers();
    let probes: FuturesUnordered<_> =
        brokers.iter().map(|broker| connect_to(cluster.env(), &broker.endpoint, limit)).collect();
    probes.any(|probe| ready(probe.is_ok())).await
}
