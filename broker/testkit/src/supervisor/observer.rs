//! The supervisor's own requests to the cluster. Unlike [`crate::Metadata`], they work with TLS and
//! logins. No request fault hits them.

use std::{net::SocketAddr, time::Duration};

use anyhow::{Context as _, Result, bail, ensure};
use client::{
    Admin, Cluster, ClusterOptions, Connection, ConnectionOptions, Endpoint, Env, Security,
};
use protocol::{
    ErrorCode,
    api::metadata::{MetadataRequest, MetadataResponse},
};
use system_tokio::{runtime::Handle, time::timeout};

use super::actions::Refusal;

/// The limit of one query. Its caller repeats it.
const QUERY_TIME_MAX: Duration = Duration::from_secs(5);

/// The limit on the creation and the loading of the coordinators' topics.
const LOAD_TIME_MAX: Duration = Duration::from_secs(60);

const OFFSETS_TOPIC: &str = "__consumer_offsets";
const TRANSACTIONS_TOPIC: &str = "__transaction_state";

pub(super) struct Observer {
    runtime: Handle,
    env: Env,
}

impl Observer {
    pub(super) fn new(runtime: Handle, security: Security) -> Self {
        Self { runtime, env: Env::system().with_security(security) }
    }

    /// Creates both internal topics, and waits until each of their partitions serves requests.
    pub(super) fn load_coordinators(&self, bootstrap: &str) -> Result<()> {
        let loading = async {
            let cluster = self.connect(Endpoint::parse_list(bootstrap)?).await?;
            let admin = Admin::new(cluster.clone());
            let load_group = async |key: String| {
                let mut described = admin.describe_consumer_groups(&[key.into()]).await;
                described.pop_first().and_then(|(_, result)| result.err())
            };
            let load_transaction = async |key: String| {
                let mut described = admin.describe_transactions(&[key.into()]).await;
                described.pop_first().and_then(|(_, result)| result.err())
            };
            system_tokio::try_join!(
                load_partitions(&cluster, OFFSETS_TOPIC, load_group),
                load_partitions(&cluster, TRANSACTIONS_TOPIC, load_transaction),
            )
        };
        let loaded = self.within(LOAD_TIME_MAX, Box::pin(loading));
        loaded.map(drop).context("the coordinators did not load")
    }

    /// Fails unless every broker sees all brokers and full ISRs, and every voter has caught up.
    /// One broker's view would not do: after a pause it still shows the time before the fault.
    pub(super) fn check_health(&self, brokers: &[SocketAddr]) -> Result<()> {
        for broker in brokers {
            let metadata = self.metadata(*broker)?;
            let unfenced = metadata.brokers.len();
            ensure!(unfenced >= brokers.len(), "only {unfenced} brokers are unfenced");
            for topic in metadata.topics {
                let mut partitions = topic.partitions.iter();
                if let Some(degraded) = partitions
                    .find(|it| it.leader_id.0 < 0 || it.isr_nodes.len() < it.replica_nodes.len())
                {
                    let (name, index) = (topic.name.unwrap_or_default(), degraded.partition_index);
                    bail!("{name}-{index} is offline or under-replicated");
                }
            }
        }
        let describing = async {
            let endpoints =
                brokers.iter().map(|it| Endpoint { host: it.ip().to_string(), port: it.port() });
            Ok(Admin::new(self.connect(endpoints.collect()).await?).describe_quorum().await?)
        };
        let quorum = self.within(QUERY_TIME_MAX, Box::pin(describing))?;
        let has_caught_up = quorum.voters.iter().all(|voter| quorum.lag(voter) == Some(0));
        ensure!(has_caught_up, "a controller has not caught up");
        Ok(())
    }

    /// The leader in the highest epoch that any of these brokers knows.
    pub(super) fn leader(
        &self,
        brokers: &[SocketAddr],
        topic: &str,
        index: i32,
    ) -> Result<Option<u16>> {
        ensure!(!brokers.is_empty(), Refusal::Conflict("no node is healthy".to_owned()));
        let mut leaders = Vec::new();
        for broker in brokers {
            let topics = self.metadata(*broker)?.topics.into_iter();
            let topics =
                topics.filter(|it| it.name.as_ref().is_some_and(|it| it.as_str() == topic));
            let partitions = topics.flat_map(|it| it.partitions);
            let partitions = partitions.filter(|it| it.partition_index.0 == index);
            leaders.extend(partitions.map(|it| (it.leader_epoch, it.leader_id)));
        }
        let unknown = || Refusal::NotFound(format!("no partition {index} of the topic {topic:?}"));
        Ok(leaders.into_iter().max().ok_or_else(unknown)?.1.0.try_into().ok())
    }

    /// A topic that has a partition on no other node.
    pub(super) fn topic_only_on(&self, broker: SocketAddr, node: u16) -> Result<Option<String>> {
        let only = [protocol::BrokerId(node.into())];
        let mut topics = self.metadata(broker)?.topics.into_iter();
        let found = topics.find(|it| it.partitions.iter().any(|it| it.replica_nodes == only));
        Ok(found.map(|topic| topic.name.unwrap_or_default().to_string()))
    }

    fn metadata(&self, broker: SocketAddr) -> Result<MetadataResponse> {
        let requesting = async {
            let (host, options) = (broker.ip().to_string(), ConnectionOptions::default());
            let connection =
                Connection::open(&*self.env.net, &host, broker.port(), &options).await?;
            Ok(connection.call(&MetadataRequest { topics: None, ..Default::default() }).await?)
        };
        self.within(QUERY_TIME_MAX, Box::pin(requesting))
    }

    async fn connect(&self, bootstrap: Vec<Endpoint>) -> Result<Cluster> {
        let options = ClusterOptions { allow_auto_topic_creation: false, ..Default::default() };
        Ok(Cluster::connect(self.env.clone(), bootstrap, options).await?)
    }

    fn within<T>(&self, limit: Duration, work: impl Future<Output = Result<T>>) -> Result<T> {
        let result = self.runtime.block_on(async { timeout(limit, work).await });
        result.with_context(|| format!("no response within {limit:?}"))?
    }
}

/// Describes one key of each partition of a coordinator's topic, which the first key creates.
async fn load_partitions(
    cluster: &Cluster,
    topic: &str,
    describe: impl AsyncFn(String) -> Option<client::Error>,
) -> Result<()> {
    // The hash of one character is its code, so consecutive ones reach all partitions.
    let mut keys = ('a'..).map(String::from);
    let mut load_next = async || match describe(keys.next().unwrap_or_default()).await {
        Some(error) if !is_not_found(&error) => Err(error),
        _ => Ok(()),
    };
    load_next().await?;
    for _ in 1..cluster.wait_for_topic(&topic.into()).await?.partitions.len() {
        load_next().await?;
    }
    Ok(())
}

fn is_not_found(error: &client::Error) -> bool {
    matches!(error.code(), Some(ErrorCode::GroupIdNotFound | ErrorCode::TransactionalIdNotFound))
}
