//! The keys of a bucket. Numbers are padded with zeros, so that a listing returns them in order.

use std::fmt;

use protocol::{BrokerEpoch, LeaderEpoch, Offset, PartitionIndex, TopicId};

protocol::wire_struct! {
    /// Names a manifest, a page or the objects of a segment. Later writers have higher ids.
    #[derive(Copy, Eq, PartialOrd, Ord)]
    ObjectId {
        leader_epoch: LeaderEpoch { 0.. },
        /// Tells a broker's processes apart, should a restart keep the leader epoch.
        broker_epoch: BrokerEpoch { 0.. },
        /// Increases with each id that the process takes.
        sequence: u64 { 0.. },
    }
}

impl ObjectId {
    /// The process that wrote the object, and its term.
    #[must_use]
    pub fn writer(self) -> (LeaderEpoch, BrokerEpoch) {
        (self.leader_epoch, self.broker_epoch)
    }

    /// Parses the output of `Display`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.split('-');
        let id = Self {
            leader_epoch: LeaderEpoch(numbers.next()?.parse().ok()?),
            broker_epoch: BrokerEpoch(numbers.next()?.parse().ok()?),
            sequence: numbers.next()?.parse().ok()?,
        };
        (id.to_string() == text).then_some(id)
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:010}-{:019}-{:020}", self.leader_epoch.0, self.broker_epoch.0, self.sequence)
    }
}

/// The prefix of a topic's objects, without a final `/`. `generation` counts how often the topic's
/// remote log was deleted before.
#[must_use]
pub fn log_prefix(cluster_id: &str, topic_id: TopicId, generation: i32) -> String {
    match generation {
        0 => format!("{cluster_id}/{topic_id}"),
        _ => format!("{cluster_id}/{topic_id}.{generation}"),
    }
}

/// The kinds of a partition's objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A [`Manifest`](crate::Manifest).
    Manifest,
    /// A [`Page`](crate::Page).
    Page,
    /// A part or the index of a segment.
    Data,
}

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Self::Manifest => "manifest",
            Self::Page => "page",
            Self::Data => "data",
        }
    }
}

/// The objects of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Directory<'a> {
    /// See [`log_prefix`].
    pub prefix: &'a str,
    /// The partition.
    pub partition: PartitionIndex,
}

impl Directory<'_> {
    /// The prefix that lists the objects of one kind.
    #[must_use]
    pub fn of_kind(self, kind: Kind) -> String {
        format!("{}/{}/{}/", self.prefix, self.partition.0, kind.name())
    }

    /// The key of a manifest.
    #[must_use]
    pub fn manifest(self, id: ObjectId) -> String {
        format!("{}{id}", self.of_kind(Kind::Manifest))
    }

    /// The key of a page.
    #[must_use]
    pub fn page(self, start_offset: Offset, id: ObjectId) -> String {
        format!("{}{:020}-{id}", self.of_kind(Kind::Page), start_offset.0)
    }

    /// The key of one part of a segment.
    #[must_use]
    pub fn part(self, start_offset: Offset, id: ObjectId, part: usize) -> String {
        format!("{}{:020}-{id}.{part:05}.log", self.of_kind(Kind::Data), start_offset.0)
    }

    /// The key of a segment's index and producer snapshot.
    #[must_use]
    pub fn aux(self, start_offset: Offset, id: ObjectId) -> String {
        format!("{}{:020}-{id}.aux", self.of_kind(Kind::Data), start_offset.0)
    }
}

/// A parsed key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ObjectKey<'a> {
    /// The object's partition.
    pub directory: Directory<'a>,
    /// The object's kind.
    pub kind: Kind,
    /// The first offset of a page or a segment; -1 for a manifest.
    pub start_offset: Offset,
    /// The object's id.
    pub id: ObjectId,
}

impl<'a> ObjectKey<'a> {
    /// `None` for a key that no [`Directory`] has.
    #[must_use]
    pub fn parse(key: &'a str) -> Option<Self> {
        let mut names = key.rsplitn(4, '/');
        let (name, kind, partition) = (names.next()?, names.next()?, names.next()?);
        let partition = PartitionIndex(partition.parse().ok()?);
        let directory = Directory { prefix: names.next()?, partition };
        let kind =
            [Kind::Manifest, Kind::Page, Kind::Data].into_iter().find(|it| it.name() == kind)?;
        let (start_offset, id) = match kind {
            Kind::Manifest => ("-1", name),
            Kind::Page => name.split_once('-')?,
            Kind::Data => name.split_once('.')?.0.split_once('-')?,
        };
        let start_offset = Offset(start_offset.parse().ok()?);
        Some(Self { directory, kind, start_offset, id: ObjectId::parse(id)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_data::id;

    const DIRECTORY: Directory<'_> = Directory { prefix: "c/t.1", partition: PartitionIndex(3) };

    #[test]
    fn keys_parse_back() {
        let (start, id) = (Offset(70), id(4, 9));
        for (key, kind, start_offset) in [
            (DIRECTORY.manifest(id), Kind::Manifest, Offset(-1)),
            (DIRECTORY.page(start, id), Kind::Page, start),
            (DIRECTORY.part(start, id, 2), Kind::Data, start),
            (DIRECTORY.aux(start, id), Kind::Data, start),
        ] {
            let expected = ObjectKey { directory: DIRECTORY, kind, start_offset, id };
            assert_eq!(ObjectKey::parse(&key), Some(expected), "{key}");
        }
    }

    #[test]
    fn foreign_keys_do_not_parse() {
        for key in ["", "c/t/3/manifest/1-2-3", "c/t/3/data/notes.txt", "c/t/x/page/0-0"] {
            assert_eq!(ObjectKey::parse(key), None, "{key}");
        }
    }

    #[test]
    fn keys_sort_like_their_ids() {
        let keys = [id(2, 10), id(9, 9), id(9, 10), id(10, 0)].map(|id| DIRECTORY.manifest(id));
        assert!(keys.is_sorted(), "{keys:?}");
    }
}
