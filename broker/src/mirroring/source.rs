//! The connections to a mirror's source.
//!
//! An address may come to belong to another cluster, whose offsets mean nothing here. So each connection proves the
//! cluster id before its first use, which the `client` crate's pool cannot do with an older broker.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use client::{Connection, ConnectionOptions, Endpoint, connection::ResponseMemory};
use metadata::config::MirrorConfig;
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, TopicName, TopicPartition,
    api::{
        describe_configs::{DescribeConfigsRequest, DescribeConfigsResource},
        list_offsets::{
            EARLIEST, LATEST, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
        },
        metadata::{
            MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker,
        },
    },
    sync::Mutex,
};
use tokio::time::timeout;

use super::{Context, Problem, login::Login, problem};

/// The most brokers of a source.
const BROKERS_MAX: usize = 1000;

pub(super) const RIGHTS: &str = "grant the mirror's user Read, Describe and DescribeConfigs on the source's topics, Describe on \
    its groups, and, to copy ACLs, Describe on its cluster";

const SETTINGS: &str =
    "correct the connection settings with `ottla mirror alter NAME --source-config FILE`";

pub(super) struct Source {
    bootstrap: Result<Vec<Endpoint>, Problem>,
    login: Login,
    options: ConnectionOptions,
    fetched_memory: Arc<dyn ResponseMemory>,
    /// `None` only while a new mirror finds it out.
    cluster_id: Option<String>,
    /// The brokers of the latest Metadata response, each with its connection for short requests.
    brokers: Mutex<BTreeMap<Endpoint, Option<Connection>>>,
    /// The brokers take turns, so that one with stale metadata cannot mislead the mirror for long.
    turn: AtomicUsize,
}

/// Hides the network, which holds the credentials.
impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Source").field("cluster_id", &self.cluster_id).finish_non_exhaustive()
    }
}

impl Source {
    pub(super) fn new(
        context: &Context,
        config: &MirrorConfig,
        cluster_id: Option<String>,
    ) -> Self {
        let options = ConnectionOptions {
            client_id: Some(format!("ottla-mirror-{}", context.cluster.node_id)),
            connect_timeout: context.config.connection_setup_timeout,
            request_timeout: context.config.replica_socket_timeout,
            ..ConnectionOptions::default()
        };
        Self {
            bootstrap: Endpoint::parse_list(&config.bootstrap_servers)
                .map_err(|it| problem(it.to_string(), SETTINGS)),
            login: Login::new(context, config),
            options,
            fetched_memory: Arc::clone(&context.fetched_memory),
            cluster_id,
            brokers: Mutex::default(),
            turn: AtomicUsize::new(0),
        }
    }

    /// Opens a connection of its own, for fetches, which the broker holds.
    pub(super) async fn connect(&self, endpoint: &Endpoint) -> Result<Connection, Problem> {
        let net = self.login.net().await.map_err(|cause| problem(cause, SETTINGS))?;
        let opened = Connection::open(&*net, &endpoint.host, endpoint.port, &self.options).await;
        let connection = opened.map_err(|error| {
            match self.login.hint().filter(|_| error.is_security_failure()) {
                Some(hint) => problem(failed(&error).cause, hint),
                None => failed(&error),
            }
        })?;
        connection.count_responses_towards(Arc::clone(&self.fetched_memory));
        self.metadata_from(&connection, Some(&[])).await?;
        Ok(connection)
    }

    /// The shared connection to a broker.
    pub(super) async fn connection(&self, endpoint: &Endpoint) -> Result<Connection, Problem> {
        let shared = self.brokers.lock().get(endpoint).cloned().flatten();
        if let Some(connection) = shared.filter(|it| it.ended().is_none()) {
            return Ok(connection);
        }
        let connection = self.connect(endpoint).await?;
        if let Some(shared) = self.brokers.lock().get_mut(endpoint) {
            *shared = Some(connection.clone());
        }
        Ok(connection)
    }

    /// A connection to a broker that has just responded.
    pub(super) async fn any(&self) -> Result<Connection, Problem> {
        Ok(self.metadata_from_any(Some(&[])).await?.0)
    }

    /// The metadata of these topics, or of all.
    pub(super) async fn metadata(
        &self,
        topics: Option<&[TopicName]>,
    ) -> Result<MetadataResponse, Problem> {
        Ok(self.metadata_from_any(topics).await?.1)
    }

    async fn metadata_from_any(
        &self,
        topics: Option<&[TopicName]>,
    ) -> Result<(Connection, MetadataResponse), Problem> {
        let bootstrap = self.bootstrap.as_ref().map_err(Clone::clone)?;
        let mut candidates: Vec<_> = self.brokers.lock().keys().cloned().collect();
        let first = self.turn.fetch_add(1, Ordering::Relaxed).checked_rem(candidates.len());
        candidates.rotate_left(first.unwrap_or(0));
        let others: Vec<_> = bootstrap.iter().filter(|it| !candidates.contains(it)).collect();
        let mut failure = None;
        for endpoint in candidates.iter().chain(others) {
            let attempt = async {
                let connection = self.connection(endpoint).await?;
                let response = self.metadata_from(&connection, topics).await?;
                Ok((connection, response))
            };
            match attempt.await {
                Ok(responded) => return Ok(responded),
                Err(problem) => {
                    self.brokers.lock().entry(endpoint.clone()).and_modify(|shared| *shared = None);
                    // A broker that is down must not hide a wrong password or a wrong cluster.
                    failure =
                        failure.filter(|it: &Problem| it.remedy != UNREACHABLE).or(Some(problem));
                }
            }
        }
        Err(failure.unwrap_or_else(|| problem("bootstrap.servers is empty", SETTINGS)))
    }

    /// Metadata from one broker. It gives up early, so that another broker can be tried.
    pub(super) async fn metadata_from(
        &self,
        connection: &Connection,
        topics: Option<&[TopicName]>,
    ) -> Result<MetadataResponse, Problem> {
        let named = |name: &TopicName| MetadataRequestTopic {
            name: Some(name.clone()),
            ..MetadataRequestTopic::default()
        };
        let request = MetadataRequest {
            topics: topics.map(|topics| topics.iter().map(named).collect()),
            allow_auto_topic_creation: false,
            ..MetadataRequest::default()
        };
        let address = connection.address();
        let response = timeout(self.options.connect_timeout, connection.call(&request)).await;
        let late =
            |_| problem(format!("the source's broker {address} does not respond"), UNREACHABLE);
        let response = response.map_err(late)?.map_err(|error| failed(&error))?;
        if let Some(expected) = self.cluster_id.as_ref()
            && response.cluster_id.as_ref() != Some(expected)
        {
            let found = response.cluster_id.unwrap_or_default();
            return Err(problem(
                format!(
                    "{address} belongs to the cluster {found:?}, but the source is {expected:?}"
                ),
                "correct the address with `ottla mirror alter NAME --source HOST:PORT`; if the source is gone, \
                 run `ottla mirror failover NAME`",
            ));
        }
        if !response.error_code.is_none() || response.brokers.len() > BROKERS_MAX {
            let (error, brokers) = (response.error_code, response.brokers.len());
            let cause =
                format!("Metadata from {address} has the error {error} and {brokers} brokers");
            return Err(problem(cause, UNREACHABLE));
        }
        let mut brokers = self.brokers.lock();
        let listed = response.brokers.iter().map(endpoint);
        *brokers = listed.map(|it| (it.clone(), brokers.remove(&it).flatten())).collect();
        Ok(response)
    }
}

pub(super) const UNREACHABLE: &str = "check the source and the network to its advertised listeners; the mirror \
    retries by itself, and `ottla mirror failover NAME` gives the source up";

pub(super) fn endpoint(broker: &MetadataResponseBroker) -> Endpoint {
    Endpoint { host: broker.host.clone(), port: u16::try_from(broker.port).unwrap_or(0) }
}

/// A bound of a partition's log.
#[derive(Clone, Copy, Debug)]
pub(super) enum Bound {
    Start,
    HighWatermark,
    LogEnd,
}

/// A bound of each partition, from its leader in the given epoch.
pub(super) async fn list_offsets(
    connection: &Connection,
    bound: Bound,
    partitions: &BTreeMap<TopicPartition, LeaderEpoch>,
) -> Result<BTreeMap<TopicPartition, Result<Offset, ErrorCode>>, Problem> {
    let (timestamp, replica_id) = match bound {
        Bound::Start => (EARLIEST, BrokerId(-1)),
        Bound::HighWatermark => (LATEST, BrokerId(-1)),
        // The debugging replica sees the whole log. Up to Kafka 4.4, it needs only Describe.
        Bound::LogEnd => (LATEST, BrokerId(-2)),
    };
    let mut topics: Vec<ListOffsetsTopic> = Vec::new();
    for (TopicPartition { topic, partition }, epoch) in partitions {
        let (partition_index, current_leader_epoch) = (*partition, *epoch);
        let query = ListOffsetsPartition { partition_index, current_leader_epoch, timestamp };
        match topics.last_mut().filter(|last| last.name == *topic) {
            Some(last) => last.partitions.push(query),
            None => topics.push(ListOffsetsTopic { name: topic.clone(), partitions: vec![query] }),
        }
    }
    let missing = partitions.keys().map(|name| (name.clone(), Err(ErrorCode::UnknownServerError)));
    let mut offsets: BTreeMap<_, _> = missing.collect();
    if topics.is_empty() {
        return Ok(offsets);
    }
    let timeout_ms = i32::try_from(connection.request_timeout().as_millis()).unwrap_or(i32::MAX);
    let request =
        ListOffsetsRequest { replica_id, topics, timeout_ms, ..ListOffsetsRequest::default() };
    for topic in connection.call(&request).await.map_err(|error| failed(&error))?.topics {
        for listed in topic.partitions {
            let name =
                TopicPartition { topic: topic.name.clone(), partition: listed.partition_index };
            let result = if listed.error_code.is_none() {
                Ok(listed.offset)
            } else {
                Err(listed.error_code)
            };
            offsets.entry(name).and_modify(|offset| *offset = result);
        }
    }
    Ok(offsets)
}

/// One config of a resource, from that connection's broker. Empty if it is not set; `None` if it is hidden.
pub(super) async fn config(
    connection: &Connection,
    (resource_type, resource_name): (i8, String),
    key: &str,
) -> Option<String> {
    let resources = vec![DescribeConfigsResource {
        resource_type,
        resource_name,
        configuration_keys: Some(vec![key.to_owned()]),
    }];
    let mut response =
        connection.call(&DescribeConfigsRequest { resources, ..Default::default() }).await.ok()?;
    let configs = response.results.pop().filter(|it| it.error_code.is_none())?.configs;
    configs
        .into_iter()
        .find(|it| it.name == key)
        .map_or_else(|| Some(String::new()), |entry| entry.value)
}

/// The problem of a failed request to the source.
pub(super) fn failed(error: &client::Error) -> Problem {
    let remedy = match error {
        _ if error.is_authorization_failure() => RIGHTS,
        _ if error.is_security_failure() => SETTINGS,
        client::Error::UnsupportedVersion { .. } => "upgrade the source to Kafka 2.1 or later",
        _ => UNREACHABLE,
    };
    problem(format!("a request to the source failed: {error}"), remedy)
}

/// The problem of an error code in a response of the source.
pub(super) fn refused(subject: impl fmt::Display, code: ErrorCode) -> Problem {
    failed(&client::Error::Answer { subject: subject.to_string().into(), code, message: None })
}
