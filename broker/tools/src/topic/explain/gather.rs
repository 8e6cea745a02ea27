//! Collects the facts about a topic from the metadata and from each broker.
//!
//! There are three steps, each limited to a quarter of `--timeout`: finding a current broker,
//! reading all brokers at once, and the follow-up requests. A broker that does not respond
//! therefore costs one step, whatever the number of brokers and partitions.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    time::Duration,
};

use client::{Admin, ConfigResource, Endpoint};
use controller::{blocking, events::ClusterEventsRequest, join::join_all};
use futures_util::future::join;
use metadata::{
    MetadataRecord,
    record::{FenceReason, LeaderRecoveryState},
};
use protocol::{
    BrokerId, ErrorCode, PartitionIndex, TopicName, TopicPartition,
    api::{
        describe_cluster::DescribeClusterRequest,
        describe_topic_partitions::{
            DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
        },
    },
};
use tokio::time::{Instant, sleep, timeout};

use super::{
    facts::{Broker, BrokerState, Facts, Partition, Replica},
    probe::{Hosted, Probe},
    replica_dirs::Search,
};
use crate::{
    Error,
    advice::explain_unknown_topic,
    cluster::MetadataSource,
    connect::Connect,
    reassignments::Reassignments,
    topic::{partition_list::PartitionList, tiering},
};

/// The time between two readings of the replicas, if one is behind.
const READING_INTERVAL_MAX: Duration = Duration::from_millis(500);

/// How many ranges of partitions a note lists.
const RANGES_NOTED_MAX: usize = 8;

/// The first DescribeCluster version that lists fenced brokers (KIP-1073).
const FENCED_BROKERS_FROM: i16 = 2;

/// Describes the selected partitions of a topic, or all for `None`.
pub(in crate::topic) async fn describe(
    admin: &Admin,
    name: &TopicName,
    selected: Option<&PartitionList>,
) -> Result<DescribeTopicPartitionsResponseTopic, Error> {
    let mut topic = match admin.describe_topic_partitions(name).await {
        Ok(topic) => topic,
        Err(error) => return Err(explain_unknown_topic(admin, name, error).await),
    };
    let Some(selected) = selected else { return Ok(topic) };
    let last = topic.partitions.iter().map(|it| it.partition_index.0).max().unwrap_or(0);
    if let Some(missing) = selected.last().filter(|index| *index > last) {
        return Err(Error::NotFound(format!("topic {name} has no partition {missing}"))
            .with_tip(format!("its partitions are 0 to {last}")));
    }
    topic.partitions.retain(|partition| selected.contains(partition.partition_index.0));
    Ok(topic)
}

/// Also returns a client that is connected to the broker whose metadata was read.
pub(in crate::topic) async fn gather(
    connect: &Connect,
    name: &TopicName,
    selected: Option<&PartitionList>,
    replica_dirs: &[PathBuf],
) -> Result<(Facts, Admin), Error> {
    let step = connect.timeout.limit() / 4;
    let source = MetadataSource::find(connect, step).await?;
    let admin = Admin::new(source.cluster.clone());
    let topic = describe(&admin, name, selected).await?;
    let mut facts = from_metadata(&source, &topic).await?;
    let offline = facts.partitions.iter().filter(|(_, it)| it.state.leader.is_none());
    let offline: Vec<_> = offline.map(|(index, _)| *index).collect();

    let search = Search {
        dirs: replica_dirs.to_vec(),
        cluster_id: source.described.cluster_id.clone(),
        topic: name.clone(),
        topic_id: topic.topic_id,
        partitions: offline.clone(),
        deadline: Instant::now() + step * 2,
    };
    let from_dirs = blocking::spawn(move || search.run());
    let hosted = Hosted { topic: name.clone(), topic_id: topic.topic_id, ..Hosted::default() };
    let (mut probes, (configs, fenced_at)) = join(
        probe_brokers(&source, &mut facts, &hosted, step),
        join(timeout(step, configs(&admin, name)), timeout(step, fence_times(&source))),
    )
    .await;
    let configs = configs.unwrap_or_default();
    facts.min_insync_replicas = configs.get("min.insync.replicas").and_then(|it| it.parse().ok());
    for (id, at) in fenced_at.ok().flatten().unwrap_or_default() {
        facts.brokers.entry(id).and_modify(|broker| broker.fenced_at = Some(at));
    }
    for (id, probe) in &mut probes {
        add_first_reading(&mut facts, *id, probe);
    }

    let is_any_behind = facts.partitions.values().any(|partition| {
        let mut logs = partition.replicas.values().filter_map(|replica| replica.log.as_ref());
        logs.any(|log| Some(log.end) < partition.expected_end())
    });
    let follow_ups = probes.iter_mut().map(|(_, probe)| {
        timeout(step, follow_up(probe, is_any_behind.then_some(step / 4), &offline))
    });
    let hanging = Box::pin(add_hanging_transactions(&mut facts, &admin, name, step));
    let (_, (found, ())) = join(join_all(follow_ups), join(from_dirs, hanging)).await;
    for (id, probe) in probes {
        add_follow_up(&mut facts, id, probe);
    }
    let found = found.map_err(|error| Error::Cluster(format!("--replica-dir: {error}")))??;
    for (index, id, log) in found.logs {
        if let Some(replica) = replica(&mut facts, index, id) {
            replica.log.get_or_insert(log);
        }
    }
    facts.notes.extend(found.notes);
    add_notes(&mut facts, &topic, tiering::is_enabled(configs.get(tiering::ENABLE_KEY)));
    // Apache Kafka reports reassignments only through its active controller.
    if !facts.is_ottla && facts.has_controller {
        add_reassignments(&mut facts, name, &Reassignments::list(&admin, step / 2).await);
    }
    note_reassignments(&mut facts);
    Ok((facts, admin))
}

/// Searches the partitions whose leader has responded, and notes if that search is incomplete.
async fn add_hanging_transactions(
    facts: &mut Facts,
    admin: &Admin,
    name: &TopicName,
    limit: Duration,
) {
    let mut partitions = BTreeSet::new();
    for (index, partition) in &facts.partitions {
        let leader = partition.state.leader.and_then(|id| partition.replicas.get(&id));
        let is_serving = leader.is_some_and(|leader| {
            leader.log.is_some() && leader.remote_log.as_ref().is_none_or(|log| !log.is_waiting)
        });
        if is_serving {
            partitions.insert(TopicPartition { topic: name.clone(), partition: *index });
        }
    }
    if partitions.is_empty() {
        return;
    }

    let failure = match timeout(limit, admin.find_hanging_transactions(&partitions)).await {
        Ok(Ok(search)) => {
            for open in search.hanging {
                facts
                    .hanging
                    .entry(open.partition.partition)
                    .or_default()
                    .push(open.first_offset.0);
            }
            search.unchecked.into_values().next().map(|error| error.to_string())
        }
        Ok(Err(client::Error::UnsupportedVersion { .. })) => None,
        Ok(Err(error)) => Some(error.to_string()),
        Err(_elapsed) => Some("a leader or a coordinator did not respond".to_owned()),
    };
    let note = |cause| format!("The search for hanging transactions is incomplete: {cause}.");
    facts.notes.extend(failure.map(note));
}

async fn from_metadata(
    source: &MetadataSource,
    topic: &DescribeTopicPartitionsResponseTopic,
) -> Result<Facts, Error> {
    let connection = source.cluster.any().await?;
    let partitions = topic.partitions.iter().map(|it| (it.partition_index, partition(it)));
    let mut facts = Facts {
        has_controller: source.is_current,
        is_ottla: connection.version_of::<ClusterEventsRequest>().is_ok(),
        partitions: partitions.collect(),
        ..Facts::default()
    };

    // A broker counts as unreachable until it has responded.
    let unlisted = Broker {
        state: BrokerState::Fenced(FenceReason::Unknown),
        unreachable: Some("the cluster lists no address for it on this listener".to_owned()),
        ..Broker::default()
    };

    if connection.version_of::<DescribeClusterRequest>()? < FENCED_BROKERS_FROM {
        let replicas = topic.partitions.iter().flat_map(|partition| &partition.replica_nodes);
        facts.brokers.extend(replicas.map(|id| (*id, unlisted.clone())));
    }
    for listed in &source.described.brokers {
        let state = if listed.is_fenced { unlisted.state } else { BrokerState::Active };
        facts.brokers.insert(listed.broker_id, Broker { state, ..unlisted.clone() });
    }

    // Only Ottla's own API has the fence reasons, controlled shutdowns, empty replicas and damage.
    let described = source.describe_metadata(Some(Vec::from_iter(topic.name.clone()))).await;
    facts.is_restoring = described.as_ref().is_ok_and(|found| !found.restoring_topics.is_empty());
    for record in described.map(|described| described.records).unwrap_or_default() {
        if let MetadataRecord::Partition(record) = &record
            && let Some(Partition { state, .. }) = facts.partitions.get_mut(&record.partition)
            && state.replicas == record.replicas
        {
            state.adding_replicas.clone_from(&record.adding_replicas);
            state.removing_replicas.clone_from(&record.removing_replicas);
            state.empty_replicas.clone_from(&record.empty_replicas);
            state.former_elr.clone_from(&record.former_elr);
            state.damage.clone_from(&record.damage);
            state.lossy_epoch = record.lossy_epoch;
            // Clients are not told of a leader that waits for the bucket.
            if record.leader_recovery_state == LeaderRecoveryState::Recovering
                && record.leader_epoch == state.leader_epoch
            {
                state.leader = Some(record.leader).filter(|id| id.0 >= 0);
            }
        }
        if let MetadataRecord::RegisterBroker(record) = record {
            let state = match (record.fenced, record.in_controlled_shutdown) {
                (true, _) => BrokerState::Fenced(record.fence_reason),
                (false, true) => BrokerState::ControlledShutdown,
                (false, false) => BrokerState::Active,
            };
            facts.brokers.insert(record.broker_id, Broker { state, ..unlisted.clone() });
        }
    }
    Ok(facts)
}

fn partition(described: &DescribeTopicPartitionsResponsePartition) -> Partition {
    let replica = |id: &BrokerId| {
        (*id, Replica { is_offline: described.offline_replicas.contains(id), ..Replica::default() })
    };
    let state = metadata::Partition {
        manifest: None,
        replicas: described.replica_nodes.clone(),
        directories: Vec::new(),
        adding_replicas: Vec::new(),
        removing_replicas: Vec::new(),
        previous_replicas: Vec::new(),
        empty_replicas: Vec::new(),
        isr: described.isr_nodes.clone(),
        elr: described.eligible_leader_replicas.clone().unwrap_or_default(),
        last_known_elr: described.last_known_elr.clone().unwrap_or_default(),
        former_elr: Vec::new(),
        damage: Vec::new(),
        lossy_epoch: Default::default(),
        protected_from: Default::default(),
        early_election_epoch: Default::default(),
        leader: Some(described.leader_id).filter(|id| id.0 >= 0),
        leader_epoch: described.leader_epoch,
        partition_epoch: Default::default(),
        leader_recovery_state: Default::default(),
    };
    let replicas = described.replica_nodes.iter().map(replica).collect();
    Partition { state, replicas, group_offsets: Vec::new() }
}

/// Probes the topic's brokers, and all others if a partition is offline: they may coordinate groups.
async fn probe_brokers(
    source: &MetadataSource,
    facts: &mut Facts,
    topic: &Hosted,
    limit: Duration,
) -> Vec<(BrokerId, Probe)> {
    let mut by_broker: BTreeMap<BrokerId, Hosted> = BTreeMap::new();
    for (index, partition) in &facts.partitions {
        for id in partition.replicas.keys() {
            let hosted = by_broker.entry(*id).or_insert_with(|| topic.clone());
            match partition.state.leader {
                Some(_) => hosted.led.push(*index),
                None => hosted.offline.push(*index),
            }
        }
    }
    let is_any_offline = by_broker.values().any(|hosted| !hosted.offline.is_empty());
    let mut attempts = Vec::new();
    for listed in &source.described.brokers {
        let id = listed.broker_id;
        let coordinator = || (is_any_offline && !listed.is_fenced).then(|| topic.clone());
        let hosted = by_broker.remove(&id).or_else(coordinator);
        if let (Some(hosted), Ok(port)) = (hosted, u16::try_from(listed.port)) {
            let endpoint = Endpoint { host: listed.host.clone(), port };
            attempts.push(async move {
                (
                    id,
                    Box::pin(Probe::start(source.cluster.env(), &endpoint, hosted, limit)).await,
                    endpoint,
                )
            });
        }
    }
    let mut probes = Vec::new();
    for (id, probe, endpoint) in join_all(attempts).await {
        let broker = facts.brokers.entry(id).or_default();
        broker.address = Some(endpoint.to_string());
        broker.unreachable = probe.as_ref().err().cloned();
        probes.extend(probe.map(|probe| (id, probe)));
    }
    probes
}

async fn follow_up(probe: &mut Probe, interval: Option<Duration>, offline: &[PartitionIndex]) {
    if let Some(interval) = interval {
        sleep(interval.min(READING_INTERVAL_MAX)).await;
        probe.read_again().await;
    }
    if !offline.is_empty() {
        probe.read_group_offsets(offline).await;
        probe.read_max_timestamps().await;
    }
}

/// Empty if the request fails.
async fn configs(admin: &Admin, name: &TopicName) -> BTreeMap<String, String> {
    let configs = admin.describe_configs(&ConfigResource::Topic(name.clone())).await;
    configs.into_iter().flatten().filter_map(|it| Some((it.name, it.value?))).collect()
}

/// When each broker was last fenced, as far as the latest events show.
async fn fence_times(source: &MetadataSource) -> Option<BTreeMap<BrokerId, i64>> {
    // Without a controller, the request would hold up the connection.
    let connection = source.cluster.any().await.ok().filter(|_| source.is_current)?;
    let events = connection.call(&ClusterEventsRequest::default()).await.ok()?.events;
    let fenced = events.iter().filter(|it| it.kind == "broker-fenced" && it.timestamp.0 >= 0);
    Some(fenced.map(|event| (event.broker, event.timestamp.0)).collect())
}

fn replica(facts: &mut Facts, index: PartitionIndex, id: BrokerId) -> Option<&mut Replica> {
    facts.partitions.get_mut(&index)?.replicas.get_mut(&id)
}

fn add_first_reading(facts: &mut Facts, id: BrokerId, probe: &mut Probe) {
    facts.brokers.entry(id).or_default().failed_dirs = std::mem::take(&mut probe.failed_dirs);
    for (index, reading) in &probe.readings {
        if let Some(replica) = replica(facts, *index, id) {
            replica.has_storage_error = matches!(reading, Err(ErrorCode::KafkaStorageError));
            replica.is_missing =
                matches!(reading, Err(ErrorCode::NotLeaderOrFollower | ErrorCode::UnknownTopicId));
            replica.full_dir = probe.full_dirs.remove(index);
            replica.log = reading.as_ref().ok().map(|reading| reading.log.clone());
            replica.remote_log = reading.as_ref().ok().and_then(|it| it.remote_log.clone());
        }
        for (follower, offset) in reading.iter().flat_map(|reading| &reading.followers) {
            if let Some(replica) = replica(facts, *index, *follower) {
                replica.fetch_offset = Some(*offset);
            }
        }
    }
}

fn add_follow_up(facts: &mut Facts, id: BrokerId, probe: Probe) {
    for (index, reading) in probe.later_readings {
        if let (Some(replica), Ok(reading)) = (replica(facts, index, id), reading) {
            replica.earlier_end = replica.log.replace(reading.log).map(|log| log.end);
        }
    }
    for (index, timestamp) in probe.max_timestamps {
        if let Some(replica) = replica(facts, index, id) {
            replica.max_timestamp = Some(timestamp);
        }
    }
    for (index, offset) in probe.group_offsets {
        facts.partitions.entry(index).and_modify(|partition| partition.group_offsets.push(offset));
    }
}

fn add_reassignments(facts: &mut Facts, name: &TopicName, reassignments: &Reassignments) {
    for (index, Partition { state, .. }) in &mut facts.partitions {
        let Some(reassignment) = reassignments.get(name, *index, &state.replicas) else { continue };
        state.adding_replicas.clone_from(&reassignment.adding_replicas);
        state.removing_replicas.clone_from(&reassignment.removing_replicas);
    }
}

fn note_reassignments(facts: &mut Facts) {
    let moving = facts.partitions.iter().filter(|(_, it)| it.state.is_reassigning());
    let moving: Vec<_> = moving.map(|(index, _)| index.0).collect();
    if !moving.is_empty() {
        facts.notes.push(format!(
            "being reassigned: partition {}; `ottla cluster reassignments` shows the progress",
            PartitionList::of(moving).abbreviated(RANGES_NOTED_MAX)
        ));
    }
}

fn add_notes(facts: &mut Facts, topic: &DescribeTopicPartitionsResponseTopic, is_tiered: bool) {
    let offline = || facts.partitions.values().filter(|it| it.state.leader.is_none());
    let mut logs = offline().flat_map(|it| it.replicas.values()).filter_map(|it| it.log.as_ref());
    let lacks_elr = topic.partitions.iter().any(|it| it.eligible_leader_replicas.is_none());
    let notes = [
        (
            !facts.has_controller,
            "no active controller: the leaders and ISRs are the last ones that the bootstrap \
             broker learned",
        ),
        (
            facts.min_insync_replicas.is_none(),
            "min.insync.replicas could not be read: an under-replicated partition may be below it",
        ),
        (
            lacks_elr && offline().next().is_some(),
            "this broker does not report the ELR or the last known leader, so another candidate \
             may win an unclean election",
        ),
        (
            is_tiered && facts.is_ottla && offline().next().is_some(),
            "the topic is tiered: an unclean election keeps the records in the bucket, although \
             the loss counts them, and its winner leads only once it reaches the object store",
        ),
        (
            logs.any(|log| log.epochs.is_none()),
            "Apache Kafka does not report a follower's leader epochs, so \
             logs are compared by offset only, and every loss is a lower bound",
        ),
    ];
    let notes = notes.into_iter().filter(|(applies, _)| *applies);
    facts.notes.splice(..0, notes.map(|(_, note)| note.to_owned()));
}
