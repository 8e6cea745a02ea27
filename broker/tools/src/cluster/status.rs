//! `ottla cluster status`: the cluster's health on one screen.
//!
//! It needs only standard Kafka APIs, so it also works against Apache Kafka, which has no balancer
//! and whose nodes report no version.

mod balancer;
mod health;
mod probe;
mod single_copies;
mod transactions;
mod upgrade;
mod versions;

use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroUsize,
    time::Duration,
};

use clap::Args;
use client::{Admin, Cluster};
use controller::join::join_all;
use futures_util::future::{join3, join5};
use protocol::{BrokerId, api::describe_cluster::DescribeClusterBroker};
use serde::Serialize;
use tokio::time::{Instant, timeout};

use self::{
    balancer::BalancerView,
    health::{DegradedPartition, Health},
    probe::{LogDir, Probe},
    single_copies::SingleCopyTopic,
    upgrade::UpgradeView,
    versions::{NodeVersion, Versions},
};
use super::{
    super::{
        Context, Error, access,
        connect::Connect,
        damage::{self, Damage},
        mirror,
        output::{Output, Table, ignore_broken_pipe, optional_cell},
        reassignments::Reassignments,
        trash::{
            summary::{self, TrashSummary},
            survey::Survey,
        },
        txn::find_hanging::Hanging,
    },
    FeatureView, api_versions,
    current::{Current, describe_cluster, no_active_controller},
    describe_metadata, features,
    liveness::{Liveness, State},
    loss_notice::LossNoticeView,
};

/// How long the active controller may take to respond. An election takes less.
const QUORUM_WAIT_MAX: Duration = Duration::from_secs(5);

/// How long a broker may take to respond before it counts as unreachable.
const PROBE_TIME_MAX: Duration = Duration::from_secs(3);

const EXAMPLES: &str = "\
Examples:
  ottla cluster status
  ottla cluster status --check        exit code 1 if anything is degraded
  ottla cluster status --limit 1000 -o json";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Status {
    /// List at most this many degraded partitions, the worst first.
    #[arg(long, value_name = "COUNT", default_value_t = 10)]
    limit: usize,
    /// Exit with code 1 if anything is degraded: a node, a log directory, a partition, a replica, a transaction or a mirror.
    ///
    /// Without an active controller, the exit code is 1 in any case.
    #[arg(long)]
    check: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct StatusView {
    cluster_id: String,
    features: Vec<FeatureView>,
    /// `None` if the cluster has no quorum or no active controller.
    controller: Option<ControllerView>,
    topics: usize,
    partitions: usize,
    under_replicated_partitions: usize,
    under_min_isr_partitions: usize,
    offline_partitions: usize,
    /// Left out while nothing moves. A reassignment is not a problem.
    #[serde(skip_serializing_if = "Option::is_none")]
    reassigning_partitions: Option<NonZeroUsize>,
    brokers: Vec<BrokerStatus>,
    /// The most degraded partitions, up to `--limit`.
    worst: Vec<DegradedPartition>,
    /// The topics with one replica, which are no problem by themselves. Left out if there are none, or
    /// if the cluster has one broker.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    single_copy_topics: Vec<SingleCopyTopic>,
    /// The ranges that replicas have lost. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    damage: Vec<Damage>,
    /// The contents of the responding brokers' trash, the largest first. Left out if it is empty.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    trash: Vec<TrashSummary>,
    /// The unacknowledged elections that may have lost records. They are in the past, and so are not
    /// among the problems. Left out if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    loss_notice: Option<LossNoticeView>,
    /// `None` if the search failed, or the brokers do not support it.
    hanging_transactions: Option<Vec<Hanging>>,
    /// No broker reaches an active controller, so brokers and partitions are as last known.
    stale: bool,
    /// A description of each problem. Empty for a healthy cluster.
    problems: Vec<String>,
    /// The nodes that responded run different builds. This is normal during an upgrade, and so is
    /// not among the problems.
    mixed_versions: bool,
    /// The pending rise of `metadata.version`, which is no problem either. Left out if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    upgrade: Option<UpgradeView>,
    /// `None` if the cluster has no balancer, or no active controller.
    balancer: Option<BalancerView>,
}

#[derive(Serialize)]
struct ControllerView {
    id: i32,
    epoch: i32,
    voters: Vec<VoterView>,
}

#[derive(Serialize)]
struct VoterView {
    id: i32,
    /// The number of metadata log entries by which the voter trails the leader, if known.
    lag: Option<i64>,
    state: State,
    #[serde(flatten)]
    version: NodeVersion,
}

#[derive(Serialize)]
struct BrokerStatus {
    id: i32,
    state: &'static str,
    host: Option<String>,
    port: Option<i32>,
    rack: Option<String>,
    /// The number of partitions that the broker leads.
    leaders: usize,
    replicas: usize,
    /// The number of its replicas that are not in the ISR.
    out_of_sync: usize,
    /// None if the broker did not describe them.
    log_dirs: Option<Vec<LogDir>>,
    #[serde(flatten)]
    version: NodeVersion,
}

impl Status {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let (view, degraded_count) = self.collect(&mut context).await?;
        let text = |view: &StatusView| view.text(degraded_count, self.limit);
        ignore_broken_pipe(self.output.print_text(&mut *context.output, &view, text))?;
        if view.stale {
            return Err(no_active_controller());
        }
        if self.check && !view.problems.is_empty() {
            let problems = counted(view.problems.len(), "problem");
            return Err(Error::Cluster(format!("the cluster is degraded: {problems}")));
        }
        Ok(())
    }

    /// The status, and the number of degraded partitions. Each wait for a node that may be down gets only a part of
    /// the time that is left, so that a degraded cluster is still shown within `--timeout`.
    async fn collect(&self, context: &mut Context) -> Result<(StatusView, usize), Error> {
        let deadline = Instant::now() + self.connect.timeout.limit();
        let left = || deadline.saturating_duration_since(Instant::now());
        let bootstrap = self.connect.cluster(false).await?;
        let current =
            Current::find_for_any_user(bootstrap, QUORUM_WAIT_MAX.min(left() / 2)).await?;
        if let Some(denial) = current.as_ref().and_then(|current| current.denial.clone()) {
            if self.check {
                return Err(denial.into());
            }
            context.warn(
                "the quorum and the log directories are left out: this user lacks Describe on the cluster",
            );
        }
        let stale = current.is_none();
        let (cluster, described, quorum) = if let Some(current) = current {
            (current.cluster, current.described, current.quorum)
        } else {
            // Brokers keep serving without a controller, and their last metadata is better than none.
            let cluster = self.connect.cluster(false).await?;
            let described = describe_cluster(&cluster, false).await?;
            (cluster, described, None)
        };
        let features = features(api_versions(&cluster).await?);
        let topics_check = access::require_all_topics(&cluster).await;
        if topics_check.is_err_and(|error| error.is_authorization_failure()) {
            context.warn("only the topics that this user may describe are counted");
        }
        let notice_wait = PROBE_TIME_MAX.min(left() / 4);
        let loss_notice = Box::pin(fetch_loss_notice(&cluster, self.limit, notice_wait)).await;
        let loss_notice = loss_notice.unwrap_or_else(|cause| {
            context.warn(format!("elections that may have lost records are left out: {cause}"));
            None
        });
        let admin = Admin::new(cluster.clone());
        let (topics, reassignments) = match stale {
            true => (admin.list_topics().await?, Reassignments::default()),
            false => Box::pin(Reassignments::with_all_topics(&admin, left() / 4)).await?,
        };

        let limit = PROBE_TIME_MAX.min(left() * 2 / 3);
        let probes = described
            .brokers
            .iter()
            .map(async |broker| (broker.broker_id, Probe::of(cluster.env(), broker, limit).await));
        let min_isr_by_topic = async {
            let min_isr_by_topic = min_isr_by_topic(&cluster, &topics);
            match stale {
                // DescribeConfigs waits for the controller first.
                true => {
                    timeout(limit, min_isr_by_topic).await.unwrap_or_else(|_| Ok(BTreeMap::new()))
                }
                false => min_isr_by_topic.await,
            }
        };
        let hanging = Box::pin(transactions::find_hanging(&cluster, &topics, limit));
        let voters = quorum.as_ref().map(|liveness| &liveness.quorum);
        let versions =
            Box::pin(Versions::fetch(&*cluster.env().net, &described.brokers, voters, limit));
        let balancer = Box::pin(async {
            if stale { None } else { BalancerView::fetch(&cluster, limit).await }
        });
        let records = Box::pin(timeout(limit, describe_metadata(&cluster, None)));
        let trash = Box::pin(Survey::of(&cluster, &described.brokers, None, limit));
        let extensions = join3(balancer, records, trash);
        let (probes, min_isr_by_topic, hanging, versions, (balancer, records, trash)) =
            join5(join_all(probes), min_isr_by_topic, hanging, versions, extensions).await;
        let hanging_transactions = hanging.unwrap_or_else(|cause| {
            context.warn(format!("the search for hanging transactions failed: {cause}"));
            None
        });
        // Apache Kafka does not describe its metadata.
        let records = records.ok().and_then(Result::ok);
        let probes = BTreeMap::from_iter(probes);
        let health = Health::of(&topics, &min_isr_by_topic?, &reassignments);
        let mut view = StatusView {
            cluster_id: described.cluster_id,
            features,
            controller: quorum.as_ref().map(|quorum| ControllerView::of(quorum, &versions)),
            topics: topics.len(),
            partitions: health.partitions,
            under_replicated_partitions: health.under_replicated,
            under_min_isr_partitions: health.under_min_isr,
            offline_partitions: health.offline,
            reassigning_partitions: NonZeroUsize::new(health.reassigning),
            brokers: brokers(&described.brokers, &probes, &health, &versions),
            worst: health.worst(self.limit),
            single_copy_topics: single_copies::find(&topics, described.brokers.len()),
            damage: records.as_ref().map(damage::in_metadata).unwrap_or_default(),
            trash: summary::summarize(&trash.unwrap_or_default().entries),
            loss_notice,
            hanging_transactions,
            stale,
            problems: Vec::new(),
            mixed_versions: versions.are_mixed(),
            upgrade: None,
            balancer,
        };
        view.problems = view.find_problems(&probes);
        for name in records.iter().flat_map(|records| &records.restoring_topics) {
            view.problems.push(format!(
                "{} is closed to clients until its restore finishes: if that has stopped, run \
                 `ottla backup restore` again for the same backup, or delete the topic",
                crate::printable::printable(name.as_str())
            ));
        }
        for id in view.balancer.iter().flat_map(|balancer| &balancer.slow_brokers) {
            view.problems.push(format!(
                "broker {id} has a slow disk: its replicas there lead nothing, and leave the ISRs \
                 that have two others; check the disk"
            ));
        }

        let is_to_grow = |name| view.balancer.iter().any(|it| it.topics_to_grow.contains(name));
        for topic in topics.iter().filter(|it| {
            is_to_grow(&it.name) && it.partitions.values().any(|it| it.replicas.len() == 1)
        }) {
            view.problems.push(format!(
                "{} has only one replica: `ottla cluster rebalance` adds more",
                crate::printable::printable(topic.name.as_str())
            ));
        }
        // Last, because the responses wait for unreachable nodes, and occupy the connection.
        if !stale {
            let described = upgrade::describe(&cluster, PROBE_TIME_MAX.min(left() / 2)).await;
            view.upgrade = UpgradeView::of(described, &versions);

            let mirrors = mirror::try_describe(&admin, PROBE_TIME_MAX.min(left() / 2)).await;
            view.problems.extend(mirrors.iter().filter_map(mirror::problem_line));
        }
        Ok((view, health.degraded.len()))
    }
}

/// The notice with at most `limit` topics. Apache Kafka has none.
async fn fetch_loss_notice(
    cluster: &Cluster,
    limit: usize,
    wait: Duration,
) -> Result<Option<LossNoticeView>, String> {
    match timeout(wait, LossNoticeView::fetch(cluster, None, limit)).await {
        Ok(Ok(notice)) => Ok(notice),
        Ok(Err(client::Error::UnsupportedVersion { .. })) => Ok(None),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err("the broker did not respond".to_owned()),
    }
}

/// `min.insync.replicas` of each topic.
pub(super) async fn min_isr_by_topic(
    cluster: &Cluster,
    topics: &[std::sync::Arc<client::metadata_cache::Topic>],
) -> Result<health::MinIsrByTopic, Error> {
    let mut min_isr_by_topic = health::MinIsrByTopic::new();
    for chunk in topics.chunks(health::TOPICS_PER_REQUEST) {
        let request = health::request(chunk);
        let response = cluster.any().await?.call(&request).await?;
        min_isr_by_topic.extend(health::parse_min_isr(response));
    }
    Ok(min_isr_by_topic)
}

pub(crate) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// The registered brokers, and the unregistered ones that still have replicas assigned.
fn brokers(
    described: &[DescribeClusterBroker],
    probes: &BTreeMap<BrokerId, Probe>,
    health: &Health,
    versions: &Versions,
) -> Vec<BrokerStatus> {
    let mut ids: Vec<BrokerId> = described.iter().map(|broker| broker.broker_id).collect();
    ids.extend(health.by_broker.keys());
    ids.sort();
    ids.dedup();
    let view = ids.into_iter().map(|id| {
        let known = described.iter().find(|broker| broker.broker_id == id);
        let load = health.by_broker.get(&id).copied().unwrap_or_default();
        let probe = probes.get(&id);
        BrokerStatus {
            id: id.0,
            state: match known {
                Some(broker) if broker.is_fenced => "fenced",
                Some(_) if matches!(probe, Some(Probe::Unreachable(_))) => "unreachable",
                Some(_) => "up",
                None => "away",
            },
            host: known.map(|broker| broker.host.clone()),
            port: known.map(|broker| broker.port),
            rack: known.and_then(|broker| broker.rack.clone()),
            leaders: load.leaders,
            replicas: load.replicas,
            out_of_sync: load.out_of_sync,
            log_dirs: match probe {
                Some(Probe::Described { log_dirs, .. }) => Some(log_dirs.clone()),
                _ => None,
            },
            version: versions.of(id),
        }
    });
    view.collect()
}

impl ControllerView {
    fn of(liveness: &Liveness, versions: &Versions) -> Self {
        let quorum = &liveness.quorum;
        let voters = quorum.voters.iter().map(|voter| {
            let state = liveness.voter_state(voter);
            let lag = quorum.lag(voter).filter(|_| state != State::NeverSeen);
            VoterView { id: voter.replica_id.0, lag, state, version: versions.of(voter.replica_id) }
        });
        Self { id: quorum.leader.0, epoch: quorum.leader_epoch.0, voters: voters.collect() }
    }

    fn line(&self) -> String {
        let lag = |voter: &VoterView| match (voter.state, voter.lag) {
            (State::Up, _) => voter.id.to_string(),
            (State::Lagging, Some(lag)) => format!("{} (lags by {lag})", voter.id),
            (state, _) => format!("{} ({state})", voter.id),
        };
        let voters: Vec<_> = self.voters.iter().map(lag).collect();
        let Self { id, epoch, .. } = self;
        format!("controller {id} is active in epoch {epoch}, voters are {}", voters.join(", "))
    }
}

impl StatusView {
    fn find_problems(&self, probes: &BTreeMap<BrokerId, Probe>) -> Vec<String> {
        let mut problems = Vec::from_iter(self.stale.then(|| "no active controller".to_owned()));
        for VoterView { id, state, .. } in self.controller.iter().flat_map(|it| &it.voters) {
            match state {
                State::Up => {}
                State::NeverSeen => problems.push(format!(
                    "controller {id} has not responded to the active controller since the election"
                )),
                state => problems.push(format!("controller {id} is {state}")),
            }
        }

        for BrokerStatus { id, state, .. } in &self.brokers {
            if !matches!(*state, "up" | "unreachable") {
                problems.push(format!("broker {id} is {state}"));
            }
            let found = probes.get(&BrokerId(*id)).map(Probe::problems).unwrap_or_default();
            problems.extend(found.iter().map(|problem| format!("broker {id} {problem}")));
        }

        for (count, state) in [
            (self.offline_partitions, "offline"),
            (self.under_min_isr_partitions, "under min.insync.replicas"),
            (self.under_replicated_partitions, "under-replicated"),
        ] {
            if count > 0 {
                problems.push(format!("{} {state}", counted(count, "partition")));
            }
        }

        let in_state = |states: &'static [damage::State]| {
            self.damage.iter().filter(|it| states.contains(&it.state))
        };
        let (lost, repairable) = (
            in_state(&[damage::State::NoCopy]),
            in_state(&[damage::State::Repairing, damage::State::Refetching]),
        );
        for (state, text) in [
            (&[damage::State::Unwritable], "cannot be written"),
            (&[damage::State::NoSpace], "cannot be repaired for lack of free space"),
            (&[damage::State::MissingOnLeader], "with committed records that the leader lacks"),
        ] {
            if let count @ 1.. =
                BTreeSet::from_iter(in_state(state).map(|it| (&it.topic, it.partition, it.broker)))
                    .len()
            {
                problems.push(format!("{} {text}", counted(count, "replica")));
            }
        }

        let lost = BTreeSet::from_iter(lost.map(|it| (&it.topic, it.partition)));
        if !lost.is_empty() {
            let partitions = counted(lost.len(), "partition");
            problems
                .push(format!("{partitions} with unreadable records: see `ottla topic explain`"));
        }

        let repairable =
            BTreeSet::from_iter(repairable.map(|it| (&it.topic, it.partition, it.broker)));
        if !repairable.is_empty() {
            problems.push(format!("{} under repair", counted(repairable.len(), "damaged replica")));
        }

        if let Some(count @ 1..) = self.hanging_transactions.as_ref().map(Vec::len) {
            let hanging = counted(count, "hanging transaction");
            problems.push(format!("{hanging}: see `ottla txn find-hanging`"));
        }
        problems
    }

    fn text(&self, degraded_count: usize, limit: usize) -> String {
        let features =
            self.features.iter().map(|feature| format!(", {} {}", feature.name, feature.level));
        let mut text = format!("cluster {}{}\n", self.cluster_id, features.collect::<String>());
        if let Some(controller) = &self.controller {
            text.push_str(&format!("{}\n", controller.line()));
        }
        text.extend(self.upgrade.iter().map(UpgradeView::line));
        text.extend(self.balancer.iter().map(BalancerView::lines));
        if self.stale {
            text.push_str(
                "no active controller: metadata cannot change, and failed leaders are not \
                 replaced\nSTALE: the partitions below are from one broker's last known \
                 metadata\n",
            );
        }

        text.push_str(&format!(
            "{}, {}: {} under-replicated, {} under min.insync.replicas, {} offline\n\n",
            counted(self.topics, "topic"),
            counted(self.partitions, "partition"),
            self.under_replicated_partitions,
            self.under_min_isr_partitions,
            self.offline_partitions
        ));
        text.push_str(&self.brokers_table().to_string());
        if let Some(table) = self.controllers_table() {
            text.push_str(&format!("\n{table}"));
        }

        if let Some(count) = self.reassigning_partitions {
            let partitions = counted(count.get(), "partition");
            text.push_str(&format!(
                "\nreassigning {partitions}: see `ottla cluster reassignments`\n"
            ));
        }
        if self.mixed_versions {
            text.push_str("\nmixed versions: the nodes do not all run the same build\n");
        }

        if !self.worst.is_empty() {
            text.push_str(&format!("\n{}", health::table(&self.worst)));
        }
        let more = degraded_count - self.worst.len();
        if more > 0 {
            text.push_str(&format!("and {more} more: raise --limit to see them\n"));
        }
        if let shown @ [_, ..] = &self.damage[..limit.min(self.damage.len())] {
            text.push_str(&format!("\n{}", damage::table(shown)));
        }
        if let more @ 1.. = self.damage.len().saturating_sub(limit) {
            text.push_str(&format!("and {more} more: raise --limit to see them\n"));
        }

        if !self.single_copy_topics.is_empty() {
            text.push_str(&format!("\n{}", single_copies::text(&self.single_copy_topics, limit)));
        }
        if !self.trash.is_empty() {
            text.push_str(&format!("\n{}", summary::text(&self.trash, limit)));
        }
        if let Some(notice) = &self.loss_notice {
            text.push_str(&format!("\n{}", notice.text()));
            text.push_str("`ottla cluster acknowledge` removes this notice\n");
        }
        if !self.problems.is_empty() {
            text.push('\n');
        }
        for problem in &self.problems {
            text.push_str(&format!("problem: {problem}\n"));
        }
        text
    }

    fn brokers_table(&self) -> Table {
        let headings =
            ["BROKER", "STATE", "ADDRESS", "RACK", "LEADS", "REPLICAS", "OUT OF SYNC", "VERSION"];
        let mut table = Table::new(headings);
        for broker in &self.brokers {
            let address = broker.host.as_ref().zip(broker.port);
            table.row([
                broker.id.to_string(),
                broker.state.to_owned(),
                optional_cell(address.map(|(host, port)| format!("{host}:{port}"))),
                optional_cell(broker.rack.as_ref()),
                broker.leaders.to_string(),
                broker.replicas.to_string(),
                broker.out_of_sync.to_string(),
                broker.version.to_string(),
            ]);
        }
        table
    }

    /// The controllers that are not brokers. `None` if there are none.
    fn controllers_table(&self) -> Option<Table> {
        let is_broker = |id| self.brokers.iter().any(|broker| broker.id == id);
        let voters = self.controller.as_ref()?.voters.iter();
        let mut voters = voters.filter(|voter| !is_broker(voter.id)).peekable();
        voters.peek()?;
        let mut table = Table::new(["CONTROLLER", "STATE", "VERSION"]);
        for VoterView { id, state, version, .. } in voters {
            table.row([id.to_string(), state.to_string(), version.to_string()]);
        }
        Some(table)
    }
}
