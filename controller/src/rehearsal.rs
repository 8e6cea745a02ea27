//! Reads the inputs of [`metadata::rehearsal`] from a running cluster, through its public APIs.
//!
//! This uses only the client's injected I/O, so the commands, the console and the simulator share
//! it. The user needs Describe and DescribeConfigs on the cluster and on every topic.

mod logs;

use std::time::Duration;

use client::{Cluster, Connection};
use metadata::{
    MetadataRecord,
    can_stop::VoterWatch,
    config::MIN_INSYNC_REPLICAS,
    config::Overrides,
    rehearsal::{InputError, Inputs},
};
use protocol::{
    BrokerId, DirectoryId, ErrorCode, PartitionIndex, TopicName,
    api::{
        describe_cluster::DescribeClusterRequest,
        describe_metadata::{DescribeMetadataRequest, TOPICS_ALL_VISIBLE, TOPICS_SOME_HIDDEN},
        describe_quorum::{
            DescribeQuorumPartition, DescribeQuorumPartitionResult, DescribeQuorumRequest,
            DescribeQuorumTopic, METADATA_TOPIC, QuorumReplica,
        },
    },
};
use tokio::time::{Instant, sleep, timeout};

use crate::blocking;

/// How long the active controller may take to respond. An election takes less.
const CONTROLLER_WAIT_MAX: Duration = Duration::from_secs(5);

/// How often the metadata is read while it changes between its pages.
const READINGS_MAX: usize = 5;

/// A controller that does not vote counts as running if it has responded within this time.
const OBSERVER_SILENCE_MAX_MS: i64 = 5000;

/// Why a cluster gets no verdict.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum GatherError {
    /// A request failed.
    #[error(transparent)]
    Client(#[from] client::Error),
    /// The broker cannot confirm that its metadata is current.
    #[error("no verdict: the broker gets no response from an active controller")]
    NoController,
    /// The user may see only a part of the metadata.
    #[error("no verdict: {0}")]
    Hidden(String),
    /// A node lacks the fields that a rehearsal needs.
    #[error("no verdict: {0} does not run Ottla 0.4.0 or later")]
    TooOld(&'static str),
    /// No reading had all pages from one image.
    #[error("no verdict: the metadata changed during each of {READINGS_MAX} readings")]
    Unsettled,
    /// This build cannot use the metadata.
    #[error("{0}")]
    Unreadable(String),
}

impl GatherError {
    /// The operator's next step, in one line.
    #[must_use]
    pub fn remedy(&self) -> Option<&'static str> {
        Some(match self {
            Self::Client(_) => return None,
            Self::NoController => "`ottla cluster status` shows the state of the quorum",
            Self::Hidden(_) => {
                "a rehearsal needs Describe and DescribeConfigs on the cluster and on every topic"
            }
            Self::TooOld(_) => "upgrade all nodes; `ottla cluster can-stop` works with any version",
            Self::Unsettled => "try again once the cluster has settled",
            Self::Unreadable(_) => "use the version of ottla that the cluster runs",
        })
    }
}

/// Reads the metadata, the quorum, and the brokers' disks and logs. A broker that does not respond
/// leaves its sizes and record counts unknown.
///
/// # Errors
/// If the metadata is not known to be current and complete.
pub async fn gather(cluster: &Cluster) -> Result<Inputs, GatherError> {
    let mut inputs = Box::pin(gather_metadata(cluster)).await?;
    Box::pin(logs::add(cluster, &mut inputs)).await;
    Ok(inputs)
}

/// Like [`gather`], but without disks and logs, and so from only one broker.
///
/// # Errors
/// As [`gather`].
pub async fn gather_metadata(cluster: &Cluster) -> Result<Inputs, GatherError> {
    let connection = cluster.any().await?;
    let watching = timeout(CONTROLLER_WAIT_MAX, Box::pin(watch_quorum(&connection)));
    let quorum = watching.await.map_err(|_| GatherError::NoController)??;

    let pages = Box::pin(read_whole_image(&connection)).await?;
    let built = blocking::run(move || Inputs::new(&pages.records, pages.indexes.0)).await;
    let mut inputs = built.map_err(|error| match error {
        InputError::HiddenValue(_) => GatherError::Hidden(error.to_string()),
        _ => GatherError::Unreadable(error.to_string()),
    })?;

    // Without DescribeConfigs on the cluster, the brokers' static values are left out too.
    let hidden = InputError::HiddenValue(format!("{MIN_INSYNC_REPLICAS} of the cluster"));
    let defaults = quorum.election_defaults.ok_or(GatherError::Hidden(hidden.to_string()))?;
    inputs.set_quorum(quorum.voters.into_voters(), quorum.observers, defaults);
    for (controller, directory) in quorum.stores {
        inputs.add_store(controller, directory);
    }
    Ok(inputs)
}

/// The pages of DescribeMetadata.
#[derive(Debug)]
#[non_exhaustive]
pub struct MetadataPages {
    /// The records of all pages.
    pub records: Vec<MetadataRecord>,
    /// The metadata log index of the first page, and that of the last.
    pub indexes: (i64, i64),
    /// The topics that the unfinished restore of a backup keeps closed to clients.
    pub restoring_topics: Vec<TopicName>,
    topic_visibility: i8,
}

/// The metadata records of these topics, or of all for `None`, and of everything else.
///
/// # Errors
/// If a request fails, or this build cannot decode a record.
pub async fn read_metadata(
    connection: &Connection,
    topics: Option<Vec<TopicName>>,
) -> Result<MetadataPages, GatherError> {
    let mut request = DescribeMetadataRequest { topics, first_topic: None, include_life: true };
    let mut pages = MetadataPages {
        records: Vec::new(),
        indexes: (-1, -1),
        restoring_topics: Vec::new(),
        topic_visibility: 0,
    };

    loop {
        let response = connection.call(&request).await?;
        check("DescribeMetadata", response.error_code)?;
        if request.first_topic.is_none() {
            pages.indexes.0 = response.index;
            pages.topic_visibility = response.topic_visibility;
        }
        pages.indexes.1 = response.index;
        pages.restoring_topics.extend(response.restoring_topics);

        for bytes in response.records {
            pages.records.push(MetadataRecord::read(bytes).map_err(|error| {
                GatherError::Unreadable(format!("cannot decode a metadata record: {error}"))
            })?);
        }

        // `None` sorts first, so this also ends the loop for a cursor that does not advance.
        if response.next_topic <= request.first_topic {
            return Ok(pages);
        }
        request.first_topic = response.next_topic;
    }
}

/// All topics from one image, which is at least as new as the active controller's was at the call.
async fn read_whole_image(connection: &Connection) -> Result<MetadataPages, GatherError> {
    let request = DescribeClusterRequest { catch_up: true, ..Default::default() };
    let described = connection.call(&request).await?;
    check("DescribeCluster", described.error_code)?;
    if described.is_stale {
        return Err(GatherError::NoController);
    }

    for _ in 0..READINGS_MAX {
        let pages = read_metadata(connection, None).await.map_err(explain_unsupported)?;
        match pages.topic_visibility {
            TOPICS_ALL_VISIBLE => {}
            TOPICS_SOME_HIDDEN => {
                return Err(GatherError::Hidden(
                    "this user may not describe all topics".to_owned(),
                ));
            }
            _ => return Err(GatherError::TooOld("the broker")),
        }
        if pages.indexes.0 == pages.indexes.1 {
            return Ok(pages);
        }
    }
    Err(GatherError::Unsettled)
}

/// The quorum, as its leader sees it.
struct WatchedQuorum {
    voters: VoterWatch,
    observers: Vec<BrokerId>,
    /// The directory ids of the voters and of `observers`.
    stores: Vec<(BrokerId, DirectoryId)>,
    election_defaults: Option<Overrides>,
}

/// Polls until every voter is confirmed, or has had the time for that.
async fn watch_quorum(connection: &Connection) -> Result<WatchedQuorum, GatherError> {
    let partitions = vec![DescribeQuorumPartition { partition_index: PartitionIndex(0) }];
    let topic = DescribeQuorumTopic { topic_name: METADATA_TOPIC.into(), partitions };
    let request = DescribeQuorumRequest { topics: vec![topic] };
    let (mut voters, mut first_at) = (VoterWatch::default(), None);

    loop {
        let response = connection.call(&request).await;
        let response = response.map_err(|error| explain_unsupported(error.into()))?;
        match check("DescribeQuorum", response.error_code) {
            Err(error) if error.is_retriable() => {
                sleep(VoterWatch::POLL_INTERVAL).await;
                continue;
            }
            checked => checked?,
        }
        let described = response.topics.first().and_then(|topic| topic.partitions.first());
        let quorum = described.ok_or(GatherError::NoController)?;
        check("DescribeQuorum", quorum.error_code)?;

        let leader = quorum.leader_id;
        voters.observe(leader, quorum.leader_epoch, quorum.high_watermark, &quorum.current_voters);
        let waited = first_at.get_or_insert_with(Instant::now).elapsed();
        if voters.is_settled(leader) || waited >= VoterWatch::WAIT_MAX {
            let observers = running_observers(quorum);
            let running =
                quorum.observers.iter().filter(|member| observers.contains(&member.replica_id));
            let controllers = quorum.current_voters.iter().chain(running);
            let stores: Vec<(BrokerId, DirectoryId)> = controllers
                .map(|member| (member.replica_id, member.replica_directory_id))
                .collect();

            let election_defaults: Option<Overrides> = response.election_defaults.map(|defaults| {
                defaults.into_iter().map(|default| (default.name, default.value)).collect()
            });
            return Ok(WatchedQuorum { voters, observers, stores, election_defaults });
        }
        sleep(VoterWatch::POLL_INTERVAL).await;
    }
}

/// The controllers that run and do not vote. The other observers are brokers, without a directory id.
fn running_observers(quorum: &DescribeQuorumPartitionResult) -> Vec<BrokerId> {
    let is_voter = |id: BrokerId| quorum.current_voters.iter().any(|voter| voter.replica_id == id);
    // The leader is always caught up, so the latest such time is its clock.
    let caught_up_at = quorum.current_voters.iter().map(|voter| voter.last_caught_up_timestamp.0);
    let now = caught_up_at.max().unwrap_or(i64::MAX);

    let is_running = |observer: &&QuorumReplica| {
        observer.replica_directory_id != DirectoryId::ZERO
            && !is_voter(observer.replica_id)
            && now.saturating_sub(observer.last_fetch_timestamp.0) <= OBSERVER_SILENCE_MAX_MS
    };
    quorum.observers.iter().filter(is_running).map(|observer| observer.replica_id).collect()
}

fn check(api: &str, code: ErrorCode) -> Result<(), client::Error> {
    if code.is_none() {
        return Ok(());
    }
    Err(client::Error::Answer { subject: api.into(), code, message: None })
}

fn explain_unsupported(error: GatherError) -> GatherError {
    match error {
        GatherError::Client(client::Error::UnsupportedVersion { .. }) => {
            GatherError::TooOld("the broker")
        }
        other => other,
    }
}
