//! Prepares an import: runs every check, in the order of their cost, and writes nothing.

use std::collections::{BTreeMap, BTreeSet};

use metadata::{MetadataVersion, RecordBatch};
use protocol::{BrokerId, PartitionIndex, TopicPartition};

use crate::{
    Error, Layout, Problem, Progress, Request,
    conversion::{ScannedTopic, convert},
    error::{Findings, at},
    group_offsets::{Groups, OffsetsLog},
    inventory::{self, OFFSETS_TOPIC, Replicas, SourceTopic, TRANSACTIONS_TOPIC},
    progress::in_parallel,
    scan,
    source::{Replica, SourceDir},
    target,
    topic_configs::Entries,
    topic_settings::{BrokerDefaults, has_unknown_defaults},
    transaction_log::TransactionLog,
};

/// The size limit of the initial metadata: half of the controller's limit for one request.
const METADATA_BYTES_MAX: usize = 32 << 20;

/// A checked import. It holds the locks of the source.
#[derive(Debug)]
pub struct Plan {
    /// The new cluster.
    pub layout: Layout,
    /// The local nodes that [`Plan::write`] writes. An earlier run has finished the others.
    pub pending: Vec<BrokerId>,
    /// The number of groups with committed offsets.
    pub groups: usize,
    /// The number of their offsets.
    pub committed_offsets: usize,
    /// Facts that the operator should know, such as what is skipped.
    pub notes: Vec<String>,
    pub(crate) sources: Vec<SourceDir>,
    /// Every replica that was read, as it was found.
    pub(crate) replicas: Vec<Replica>,
}

impl Plan {
    /// Reads and checks the whole source.
    ///
    /// # Errors
    /// [`Error::Refused`] with all problems of the first stage that has any, or a failed read.
    pub fn prepare(request: &Request, progress: &Progress) -> Result<Self, Error> {
        let (cluster, mut findings) = (&request.cluster, Findings::default());
        cluster.check()?;
        findings.collect(target::check_early(&cluster.nodes, &request.sources))?;
        let mut sources = Vec::new();
        for path in &request.sources {
            sources.extend(findings.collect(SourceDir::open(path))?);
        }
        inventory::check_directories(&sources, &mut findings);
        findings.refuse()?;

        let replicas = list_replicas(&sources, request, &mut findings)?;
        let topics = inventory::topics(replicas, request, &mut findings);
        let defaults = BrokerDefaults::new(cluster.brokers().map(|it| &it.static_config).collect());
        let mut scanned = describe(&topics, request, &defaults, &mut findings);
        findings.refuse()?;

        scan_topics(&topics, &mut scanned, progress, &mut findings)?;
        for (partition, log) in scanned.iter().flat_map(|topic| &topic.logs) {
            inventory::check_unread_replicas(partition, log.end_offset, &sources, &mut findings);
        }
        let mut groups = Groups::new();
        for topic in &mut scanned {
            match topic.name.as_str() {
                OFFSETS_TOPIC => groups = read_groups(topic, request, progress, &mut findings)?,
                TRANSACTIONS_TOPIC => read_transactions(topic, progress, &mut findings)?,
                _ => {
                    let ScannedTopic { name, configs, logs, .. } = &*topic;
                    let described = &request.topic_configs.0[name];
                    defaults.check_logs(name, described, configs, logs, request.now, &mut findings);
                }
            }
        }
        findings.refuse()?;

        let source_id =
            sources.iter().find_map(|dir| dir.cluster_id.as_deref()).unwrap_or_default();
        let layout = convert(source_id, scanned, &mut groups, request, &mut findings)?;
        check_metadata_size(&layout)?;
        let mut pending = Vec::new();
        for node in layout.nodes.iter().filter(|node| node.is_local) {
            match findings.collect(target::is_pending(&layout, node))? {
                Some(true) => pending.push(node.id),
                Some(false) => findings.notes.push(format!("node {} is imported already", node.id)),
                None => {}
            }
        }
        findings.refuse()?;
        target::check_space(&layout, &pending)?;
        Ok(Self {
            layout,
            pending,
            groups: groups.len(),
            committed_offsets: groups.values().map(|group| group.offsets.len()).sum(),
            notes: findings.notes,
            sources,
            replicas: topics.into_iter().flat_map(|topic| topic.partitions).flatten().collect(),
        })
    }
}

/// Reads the partition directories, except for their segments, and notes the skipped ones.
fn list_replicas(
    sources: &[SourceDir],
    request: &Request,
    findings: &mut Findings,
) -> Result<Replicas, Error> {
    let mut ignored = BTreeMap::new();
    for path in &request.ignored_replicas {
        ignored.insert(target::resolve(path).map_err(at(path))?, path);
    }
    let (mut replicas, mut unread) = (Replicas::new(), BTreeSet::new());
    for dir in sources {
        for TopicPartition { topic, partition } in dir.high_watermarks.keys() {
            replicas.entry(topic.clone()).or_default().entry(*partition).or_default();
        }
        for name in &dir.subdirectories {
            let path = dir.path.join(name);
            let mut skip =
                |reason| findings.notes.push(format!("skipped {}: {reason}", path.display()));
            let Ok(partition) = inventory::classify(name).map_err(&mut skip) else { continue };
            let is_ignored = !ignored.is_empty()
                && ignored.remove(&target::resolve(&path).map_err(at(&path))?).is_some();
            if !inventory::is_read(&partition.topic, request) {
                unread.insert(partition.topic);
                continue;
            }
            let replica = if is_ignored {
                skip("--ignore-replica");
                Replica { path, broker: dir.broker, is_ignored, ..Replica::default() }
            } else {
                dir.replica(&partition)?
            };
            let TopicPartition { topic, partition } = partition;
            replicas.entry(topic).or_default().entry(partition).or_default().push(replica);
        }
    }
    let listed = request.topic_list.iter().flat_map(|list| list.0.keys());
    let described = request.topic_configs.0.keys().chain(listed);
    unread.extend(described.filter(|topic| !inventory::is_read(topic, request)).cloned());
    findings.notes.extend(unread.iter().map(|topic| format!("topic {topic} is not imported")));
    let excluded = request.excluded_topics.iter().filter(|name| !unread.contains(name.as_str()));
    let unmatched = excluded.map(|name| ("--exclude-topic", name.clone()));
    let paths = ignored.into_values().map(|path| ("--ignore-replica", path.display().to_string()));
    findings
        .problems
        .extend(unmatched.chain(paths).map(|(flag, value)| Problem::Unmatched { flag, value }));
    Ok(replicas)
}

/// The topics with their new configs, and no logs yet.
fn describe(
    topics: &[SourceTopic],
    request: &Request,
    defaults: &BrokerDefaults<'_>,
    findings: &mut Findings,
) -> Vec<ScannedTopic> {
    let (none, mut with_unknown_defaults) = (Entries::new(), 0);
    let mut scanned = Vec::new();
    for topic in topics {
        let described = request.topic_configs.0.get(&topic.name);
        let described = described.filter(|_| !inventory::is_internal(&topic.name));
        with_unknown_defaults += usize::from(described.is_some_and(has_unknown_defaults));
        scanned.push(ScannedTopic {
            name: topic.name.clone(),
            id: topic.id,
            replication_factor: topic.replication_factor,
            partition_count: topic.partitions.len(),
            configs: defaults.carry_over(&topic.name, described.unwrap_or(&none), findings),
            logs: Vec::new(),
        });
    }
    if with_unknown_defaults > 0 {
        findings.notes.push(format!(
            "topics that get the new brokers' retention or cleanup policy, which may differ from \
             Kafka's: {with_unknown_defaults}; describe them with `kafka-configs.sh --all` to keep theirs"
        ));
    }
    if request.topic_list.is_none() {
        let note =
            "without --topics, a missing broker or a missing last partition may go unnoticed";
        findings.notes.push(note.to_owned());
    }
    scanned
}

/// Fills in the logs of the partitions that have no problem.
fn scan_topics(
    topics: &[SourceTopic],
    scanned: &mut [ScannedTopic],
    progress: &Progress,
    findings: &mut Findings,
) -> Result<(), Error> {
    let mut partitions = Vec::new();
    for (position, topic) in topics.iter().enumerate() {
        for (index, replicas) in (0..).map(PartitionIndex).zip(&topic.partitions) {
            let partition = TopicPartition { topic: topic.name.clone(), partition: index };
            partitions.push((position, partition, replicas));
        }
    }
    let replicas = partitions.iter().flat_map(|(_, _, replicas)| *replicas);
    progress.begin(replicas.flat_map(|it| &it.files.segments).map(|file| file.size).sum());
    let results =
        in_parallel(&partitions, |(_, partition, replicas)| {
            match scan::scan_partition(partition, replicas, progress) {
                refused @ Err(Error::Refused(_)) => Ok(refused),
                other => other.map(Ok),
            }
        })?;
    for ((position, partition, _), result) in partitions.into_iter().zip(results) {
        let log = findings.collect(result)?;
        scanned[position].logs.extend(log.map(|log| (partition, log)));
    }
    Ok(())
}

fn read_groups(
    topic: &ScannedTopic,
    request: &Request,
    progress: &Progress,
    findings: &mut Findings,
) -> Result<Groups, Error> {
    let count = topic.partition_count;
    let is_listed = request.topic_list.as_ref().is_some_and(|it| it.0.contains_key(&topic.name));
    let (mut groups, mut misplaced) = (Groups::new(), None);
    for (partition, log) in &topic.logs {
        let mut offsets = OffsetsLog::default();
        findings.collect(scan::replay(partition, log, progress, |entry| offsets.apply(entry)))?;
        let expected = i32::try_from(count).unwrap_or(i32::MAX);
        if let Some(group) = offsets.misplaced_group(partition.partition, expected) {
            let (group, partition) = (group.as_str().to_owned(), partition.clone());
            misplaced = Some(Problem::MissingOffsetsPartition { group, partition, count });
        }
        offsets.merge_into(&mut groups);
    }
    findings.problems.extend(misplaced.filter(|_| !is_listed));
    Ok(groups)
}

/// Finds the unfinished transactions, and raises each log's highest producer id to that of its
/// records.
fn read_transactions(
    topic: &mut ScannedTopic,
    progress: &Progress,
    findings: &mut Findings,
) -> Result<(), Error> {
    for (partition, log) in &mut topic.logs {
        let mut states = TransactionLog::default();
        findings.collect(scan::replay(partition, log, progress, |entry| states.apply(entry)))?;
        findings.problems.extend(states.problems(partition));
        log.summary.producer_id_max = log.summary.producer_id_max.max(states.producer_id_max);
    }
    let note = "is not imported: each transactional id gets a new producer id";
    findings.notes.push(format!("topic {TRANSACTIONS_TOPIC} {note}"));
    Ok(())
}

fn check_metadata_size(layout: &Layout) -> Result<(), Problem> {
    let packed = RecordBatch::pack(&layout.metadata_records(), MetadataVersion::CURRENT);
    let bytes: usize = packed.records.iter().map(|record| record.len()).sum();
    if bytes > METADATA_BYTES_MAX {
        return Err(Problem::Cluster(format!(
            "the topics' metadata has {bytes} bytes, and the limit is {METADATA_BYTES_MAX}: leave \
             out topics with --exclude-topic"
        )));
    }
    Ok(())
}
