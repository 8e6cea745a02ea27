//! The copies of the metadata that a recovery can start from, and which of them is the newest.

use std::{cmp::Reverse, fmt};

use controller::disaster_recovery::backup::Backup;

use super::RecoverError;

/// Where a copy of the metadata comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Origin {
    /// The store of the node that is recovered.
    OwnStore,
    /// The backup to restore, by name.
    Restore(String),
    /// Another stopped store, or a backup, by name.
    Survivor(String),
    /// A running controller, by address.
    Controller(String),
    /// A running broker, by address.
    Broker(String),
}

/// One copy of the metadata.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Source {
    /// Where it comes from.
    pub origin: Origin,
    /// The metadata and its position.
    pub backup: Backup,
}

impl Source {
    pub(super) fn new(origin: Origin, backup: Backup) -> Self {
        Self { origin, backup }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id = self.backup.node_id;
        match &self.origin {
            Origin::OwnStore => write!(f, "this node's store"),
            Origin::Restore(name) | Origin::Survivor(name) => write!(f, "{name} (node {id})"),
            Origin::Controller(address) => write!(f, "controller {id} at {address}"),
            Origin::Broker(address) => write!(f, "broker {id} at {address}"),
        }
    }
}

/// The id on which the node, the operator and all given copies agree.
pub(super) fn cluster_id(
    of_node: Option<&str>,
    requested: Option<String>,
    sources: &[Source],
) -> Result<String, RecoverError> {
    let of_node = of_node.map(|id| ("this node".to_owned(), id.to_owned()));
    let of_sources = sources.iter().map(|it| (it.to_string(), it.backup.cluster_id.clone()));
    let ids: Vec<_> = of_node.into_iter().chain(of_sources).collect();
    let expected = requested.or_else(|| ids.first().map(|(_, id)| id.clone()));
    let expected = expected.ok_or(RecoverError::UnknownCluster)?;
    match ids.into_iter().find(|(_, id)| *id != expected) {
        Some((what, id)) => {
            Err(RecoverError::Foreign { what, found: format!("cluster {id}"), expected })
        }
        None => Ok(expected),
    }
}

/// Sorts the copies, and drops those without metadata.
///
/// Controllers' logs compare as in a Raft election, by the last entry's term and index. A broker's
/// copy has no term, but is committed. It comes first if no controller knew that much to be
/// committed: a longer log may then have diverged from it.
pub(super) fn newest_first(mut sources: Vec<Source>) -> Vec<Source> {
    sources.retain(|source| source.backup.image.features().iter().len() > 0);
    let generation = |backup: &Backup| backup.image.generation().number;
    let logs = sources.iter().map(|it| &it.backup).filter(|it| it.last_term.is_some());
    let committed = logs.map(|backup| (generation(backup), backup.committed_index)).max();
    sources.sort_by_key(|Source { backup, .. }| {
        let is_ahead =
            backup.last_term.is_none() && Some((generation(backup), backup.index)) > committed;
        Reverse((generation(backup), is_ahead, backup.last_term, backup.index))
    });
    sources
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use metadata::{ClusterImage, generation::NewGeneration, record::QuorumGeneration};
    use protocol::BrokerId;

    use super::*;

    /// A copy given as (generation, last term, committed index, last index).
    type Copy = (i32, Option<u64>, i64, i64);

    fn source(id: i32, (number, last_term, committed_index, index): Copy) -> Source {
        let mut image = ClusterImage::default();
        ClusterImage::bootstrap_records().iter().for_each(|record| image.replay(record));
        let generation = QuorumGeneration { number, ..QuorumGeneration::default() };
        let next = image.start_generation(&NewGeneration { generation, ..Default::default() });
        let (node_id, image) = (BrokerId(id), Arc::new(next.unwrap_or(image)));
        let cluster_id = "c".to_owned();
        let backup = Backup {
            cluster_id,
            node_id,
            last_term,
            committed_index,
            index,
            image,
            ..Backup::default()
        };
        Source::new(Origin::Survivor("file".to_owned()), backup)
    }

    fn newest(copies: &[Copy]) -> i32 {
        let sources = (0..).zip(copies).map(|(id, copy)| source(id, *copy));
        newest_first(sources.collect())[0].backup.node_id.0
    }

    #[test]
    fn logs_compare_by_generation_term_and_index() {
        assert_eq!(newest(&[(0, Some(2), 10, 30), (0, Some(3), 9, 11), (0, Some(3), 9, 12)]), 2);
        assert_eq!(newest(&[(0, Some(9), 90, 90), (1, None, 5, 5)]), 1);
        assert_eq!(newest(&[(0, Some(2), 7, 7), (0, Some(2), 7, 7)]), 0, "the first wins a tie");
    }

    #[test]
    fn broker_wins_only_beyond_every_known_commit() {
        assert_eq!(newest(&[(0, None, 10, 10), (0, Some(2), 10, 12)]), 1);
        assert_eq!(newest(&[(0, Some(2), 10, 12), (0, None, 11, 11)]), 1);
    }

    #[test]
    fn copy_of_another_cluster_is_refused() {
        let sources = [source(1, (0, None, 1, 1))];
        assert_eq!(cluster_id(None, None, &sources).unwrap(), "c");
        let error = cluster_id(Some("other"), None, &sources).unwrap_err();
        assert_eq!(error.to_string(), "file (node 1) belongs to cluster c, not other");
        assert!(matches!(cluster_id(None, None, &[]), Err(RecoverError::UnknownCluster)));
    }
}
