//! `ottla cluster can-stop`: gathers the cluster's current state for [`StopCheck`].
//!
//! It uses only standard Kafka APIs, so it also works against Apache Kafka.

use std::{collections::BTreeMap, time::Duration};

use clap::Args;
use client::{Admin, Cluster, Connection, ConnectionOptions, admin::Quorum};
use controller::join::join_all;
use futures_util::future::join;
use metadata::can_stop::{Replicas, Report, StopCheck, Verdict, VoterWatch};
use protocol::{BrokerId, api::describe_cluster::DescribeClusterBroker};
use tokio::time::{Instant, sleep, timeout};

use super::{current::Current, status::min_isr_by_topic};
use crate::{
    Context, Error, access,
    connect::Connect,
    output::{Output, ignore_broken_pipe},
    reassignments::Reassignments,
    wait::{self, WAIT_LIMIT, WaitNotes},
};

/// How long the active controller may take to respond. An election takes less.
const QUORUM_WAIT_MAX: Duration = Duration::from_secs(5);

/// The limit of one check of `--wait`, so that a broker that falls silent does not end the wait.
const CHECK_TIME_MAX: Duration = Duration::from_secs(30);

/// The pause between two checks of `--wait`.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

const EXAMPLES: &str = "\
Examples:
  ottla cluster can-stop 2
  ottla cluster can-stop 2 --wait --timeout 600
  ottla cluster can-stop 2 -o json

The verdict is safe, not-now or never-safe. The exit code is 0 for safe, and with --wait also for never-safe.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct CanStop {
    /// The `node.id` of a broker or a controller.
    #[arg(value_name = "ID")]
    id: i32,
    /// Wait until the stop is safe, or until waiting cannot help; by default for at most 300 s.
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl CanStop {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let node = format!("node {}", self.id);
        let mut refusal = format!("{node} cannot be stopped safely now");
        let report = if self.wait {
            let limit = self.connect.timeout.explicit().unwrap_or(WAIT_LIMIT);
            refusal = format!("timed out after {} s: {refusal}", limit.as_secs());
            let mut last = self.unknown("no check of the cluster has completed");
            timeout(limit, self.wait(&mut context, &mut last)).await.unwrap_or(Ok(()))?;
            last
        } else {
            self.connect.within(self.check()).await?
        };
        let text = |report: &Report| format!("{report}\n");
        ignore_broken_pipe(self.output.print_text(&mut *context.output, &report, text))?;
        match report.verdict {
            Verdict::Safe => Ok(()),
            Verdict::NeverSafe => wait::never_safe(&mut context, &node, self.wait),
            _ => Err(Error::Cluster(refusal)),
        }
    }

    /// Checks until the verdict is other than not-now, and leaves the latest report in `last`.
    async fn wait(&self, context: &mut Context, last: &mut Report) -> Result<(), Error> {
        let mut notes = WaitNotes::default();
        loop {
            *last = match timeout(CHECK_TIME_MAX, Box::pin(self.check())).await {
                Ok(Ok(report)) => report,
                Ok(Err(error @ (Error::Usage(_) | Error::NotFound(_)))) => return Err(error),
                Ok(Err(error)) if access::is_refusal(&error) => return Err(error),
                Ok(Err(error)) => self.unknown(error.to_string()),
                Err(_) => self.unknown("the brokers do not respond"),
            };
            if last.verdict != Verdict::NotNow {
                return Ok(());
            }
            notes.note(context, &last.reasons);
            sleep(RETRY_PAUSE).await;
        }
    }

    fn unknown(&self, reason: impl Into<String>) -> Report {
        Report::unknown(BrokerId(self.id), reason)
    }

    async fn check(&self) -> Result<Report, Error> {
        let node = BrokerId(self.id);
        let bootstrap = self.connect.cluster(false).await?;
        let limit = QUORUM_WAIT_MAX.min(self.connect.timeout.limit() / 2);
        let Some(Current { cluster, described, quorum, .. }) =
            Current::find(bootstrap, limit).await?
        else {
            return Ok(self.unknown("no active controller responds"));
        };
        let quorum = quorum.map(|liveness| liveness.quorum);
        let members = quorum.iter().flat_map(|it| it.voters.iter().chain(&it.observers));
        let brokers = described.brokers.iter().map(|broker| broker.broker_id);
        if !members.map(|member| member.replica_id).chain(brokers).any(|id| id == node) {
            return Err(Error::NotFound(format!("the cluster has no broker or controller {node}")));
        }

        access::require_all_topics(&cluster).await?;
        let admin = Admin::new(cluster.clone());
        let handshakes = join_all(described.brokers.iter().map(|it| liveness(&cluster, it)));
        let (voters, brokers) = join(watch_voters(&admin, quorum, node), handshakes).await;
        let mut check = StopCheck::new(node, BTreeMap::from_iter(brokers));
        check.quorum(&voters?);

        let (mut topics, moving) = Reassignments::with_all_topics(&admin, limit / 2).await?;
        topics.retain(|topic| topic.partitions.values().any(|it| it.replicas.contains(&node)));
        let minimums = min_isr_by_topic(&cluster, &topics).await?;
        for topic in &topics {
            let name = topic.name.as_str();
            let Some(&min_isr) = minimums.get(&topic.name) else {
                return Ok(self.unknown(format!("min.insync.replicas of {name} is unknown")));
            };
            for (index, partition) in &topic.partitions {
                let replicas = Replicas::new(&partition.replicas, &partition.isr, min_isr)
                    .adding(moving.adding(&topic.name, *index, partition))
                    .offline_on_node(partition.offline_replicas.contains(&node));
                check.partition(name, *index, replicas);
            }
        }
        Ok(check.finish())
    }
}

/// Whether a broker is unfenced and completes a handshake. One whose machine has failed is not
/// fenced until its session expires.
async fn liveness(cluster: &Cluster, broker: &DescribeClusterBroker) -> (BrokerId, bool) {
    let options =
        ConnectionOptions { connect_timeout: VoterWatch::WAIT_MAX, ..ConnectionOptions::default() };
    let is_live = match u16::try_from(broker.port) {
        Ok(port) if !broker.is_fenced => {
            Connection::open(&*cluster.env().net, &broker.host, port, &options).await.is_ok()
        }
        _ => false,
    };
    (broker.broker_id, is_live)
}

/// The state of the voters. `first` is `None` for a cluster without a quorum.
async fn watch_voters(
    admin: &Admin,
    first: Option<Quorum>,
    node: BrokerId,
) -> Result<VoterWatch, client::Error> {
    let (mut watch, started_at) = (VoterWatch::default(), Instant::now());
    let Some(mut quorum) = first else { return Ok(watch) };
    loop {
        watch.observe(quorum.leader, quorum.leader_epoch, quorum.high_watermark, &quorum.voters);
        if watch.is_settled(node) || started_at.elapsed() >= VoterWatch::WAIT_MAX {
            return Ok(watch);
        }
        sleep(VoterWatch::POLL_INTERVAL).await;
        quorum = admin.describe_quorum().await?;
    }
}
