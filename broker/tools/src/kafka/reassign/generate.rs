//! `--generate`: spreads partitions over a list of brokers.

use std::{
    collections::{BTreeMap, BTreeSet},
    iter,
    path::Path,
};

use protocol::{BrokerId, TopicName, api::describe_cluster::DescribeClusterBroker};
use serde::Deserialize;

use crate::{
    Error,
    perf::files,
    topic::reassign::{
        Targets,
        replication_factor::{Candidate, Chooser},
    },
};

const FILE_BYTES_MAX: u64 = 64 << 20;

type Candidates = BTreeMap<BrokerId, Candidate>;

#[derive(Deserialize)]
struct TopicsFile {
    version: Option<i64>,
    topics: Vec<Entry>,
}

#[derive(Deserialize)]
struct Entry {
    topic: String,
}

pub(super) fn read_topics(path: &Path) -> Result<BTreeSet<TopicName>, Error> {
    let invalid = |reason: String| Error::Usage(format!("{}: {reason}", path.display()));
    let file: TopicsFile = serde_json::from_slice(&files::read(path, FILE_BYTES_MAX)?)
        .map_err(|error| invalid(error.to_string()))?;
    if let Some(version) = file.version.filter(|version| *version != 1) {
        return Err(invalid(format!("version {version} is not supported, only version 1")));
    }
    Ok(file.topics.iter().map(|entry| entry.topic.as_str().into()).collect())
}

/// The listed brokers, each of which must be live.
pub(super) fn candidates(
    live: &[DescribeClusterBroker],
    listed: &[i32],
    uses_racks: bool,
) -> Result<Candidates, Error> {
    let mut candidates = Candidates::new();
    for id in listed.iter().copied().map(BrokerId) {
        let broker = live.iter().find(|broker| broker.broker_id == id);
        let broker = broker.ok_or_else(|| Error::NotFound(format!("Unknown broker id {id}")))?;
        let rack = broker.rack.clone().filter(|_| uses_racks);
        candidates.insert(id, Candidate { rack, obstacle: None });
    }

    let with_rack = candidates.values().filter(|broker| broker.rack.is_some()).count();
    if with_rack > 0 && with_rack < candidates.len() {
        let reason =
            "Not all brokers have rack information. Add --disable-rack-aware to ignore it.";
        return Err(Error::Usage(reason.to_owned()));
    }
    Ok(candidates)
}

/// New replicas for each partition, with its replication factor. They span as many racks as
/// possible, and the replicas and the preferred leaders are spread over the brokers.
pub(super) fn spread(current: &Targets, brokers: &Candidates) -> Result<Targets, Error> {
    let mut chooser = Chooser::new(brokers, iter::empty());
    let mut leader_counts: BTreeMap<BrokerId, usize> = BTreeMap::new();
    let mut proposed = Targets::new();
    for (at, replicas) in current {
        let count = replicas.len();
        let mut chosen = chooser.resize(Vec::new(), &[], count).map_err(|listed| {
            Error::Usage(format!("{at} has {count} replicas, but only {listed} brokers are listed"))
        })?;

        chosen.sort_by_key(|id| leader_counts.get(id).copied());
        if let Some(leader) = chosen.first() {
            *leader_counts.entry(*leader).or_default() += 1;
        }
        proposed.insert(at.clone(), chosen);
    }
    Ok(proposed)
}

#[cfg(test)]
mod tests {
    use protocol::{PartitionIndex, TopicPartition};

    use super::*;

    #[test]
    fn replicas_span_racks_and_leaders_are_spread() {
        let live =
            [(1, "a"), (2, "a"), (3, "b"), (4, "b")].map(|(id, rack)| DescribeClusterBroker {
                broker_id: BrokerId(id),
                rack: Some(rack.to_owned()),
                ..Default::default()
            });
        let at = |index| TopicPartition { topic: "t".into(), partition: PartitionIndex(index) };
        let current: Targets =
            (0..4).map(|index| (at(index), vec![BrokerId(1), BrokerId(2)])).collect();

        let proposed = spread(&current, &candidates(&live, &[1, 2, 3, 4], true).unwrap()).unwrap();
        let leaders: BTreeSet<_> = proposed.values().map(|replicas| replicas[0]).collect();
        assert_eq!(leaders.len(), 4);
        assert!(proposed.values().all(|replicas| (replicas[0].0 <= 2) != (replicas[1].0 <= 2)));

        assert!(spread(&current, &candidates(&live, &[1], true).unwrap()).is_err());
        assert!(candidates(&live, &[1, 9], true).is_err());
    }
}
