//! Compares the view and the leader's overlay with a model that reads the whole log.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use coordinator::{CommittedOffsets, GroupConfig};
use proptest::prelude::*;
use protocol::{
    GroupId, PartitionIndex, Timestamp, TopicPartition,
    api::list_groups::ListGroupsRequest,
    group_record::{OffsetCommitKey, OffsetCommitValue},
};

use super::*;
use crate::coordinators::group::{
    AppendedOffsets, GroupShard, OffsetsView, uncommitted::UncommittedOffsets,
};

const GROUP: &str = "readers";

/// One entry of the log. A commit's offset is its own position, so that each is unique.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Entry {
    Commit { partition: i32 },
    Tombstone { partition: i32 },
    TxnCommit { partition: i32, producer: i64 },
    Marker { producer: i64, committed: bool },
}

/// Entries with their positions, which have gaps after compaction.
type Log = [(i64, Entry)];

/// The offset of each partition.
type Offsets = BTreeMap<i32, i64>;

impl Entry {
    fn partition(self) -> Option<i32> {
        match self {
            Self::Commit { partition }
            | Self::Tombstone { partition }
            | Self::TxnCommit { partition, .. } => Some(partition),
            Self::Marker { .. } => None,
        }
    }

    fn producer_id(self) -> Option<ProducerId> {
        match self {
            Self::TxnCommit { producer, .. } => Some(ProducerId(producer)),
            _ => None,
        }
    }

    fn record(self, position: i64) -> CoordinatorRecord {
        let partition = PartitionIndex(self.partition().unwrap());
        let key = OffsetCommitKey { group: GROUP.into(), topic: "orders".into(), partition };
        let value = OffsetCommitValue {
            offset: Offset(position),
            expire_timestamp: Timestamp(-1),
            ..Default::default()
        };
        CoordinatorRecord::OffsetCommit(
            key,
            (!matches!(self, Self::Tombstone { .. })).then_some(value),
        )
    }
}

/// Whether the entry at `index` is committed, or `None` while its transaction is open.
fn outcome(log: &Log, index: usize) -> Option<bool> {
    let Entry::TxnCommit { producer: own, .. } = log[index].1 else { return Some(true) };
    log[index..].iter().find_map(|(_, entry)| match entry {
        Entry::Marker { producer, committed } if *producer == own => Some(*committed),
        _ => None,
    })
}

/// The last committed record of each partition.
fn latest_records(log: &Log) -> BTreeMap<i32, (i64, Entry)> {
    let committed = (0..log.len()).filter(|index| outcome(log, *index) == Some(true));
    committed.filter_map(|index| Some((log[index].1.partition()?, log[index]))).collect()
}

fn expected_offsets(log: &Log) -> Offsets {
    let mut latest = latest_records(log);
    latest.retain(|_, (_, entry)| !matches!(entry, Entry::Tombstone { .. }));
    latest.into_iter().map(|(partition, (position, _))| (partition, position)).collect()
}

/// The partitions with a record of an open transaction, and no tombstone after it.
fn expected_pending(log: &Log) -> BTreeSet<i32> {
    let open = (0..log.len()).filter(|index| outcome(log, *index).is_none());
    let pending = open.filter_map(|index| {
        let partition = log[index].1.partition()?;
        let tombstone = Entry::Tombstone { partition };
        log[index..].iter().all(|(_, entry)| *entry != tombstone).then_some(partition)
    });
    pending.collect()
}

/// Below the first open transaction, keeps only the markers and the records that are in effect.
fn compact(log: &Log) -> Vec<(i64, Entry)> {
    let first_open = (0..log.len()).find(|index| outcome(log, *index).is_none());
    let stable = first_open.unwrap_or(log.len());
    let committed = (0..stable).filter(|index| outcome(log, *index) == Some(true));
    let latest: BTreeMap<_, _> = committed.map(|index| (log[index].1.partition(), index)).collect();
    let is_kept = |index: &usize| {
        let (partition, is_tombstone) =
            (log[*index].1.partition(), matches!(log[*index].1, Entry::Tombstone { .. }));
        *index >= stable
            || partition.is_none()
            || (latest.get(&partition) == Some(index) && !is_tombstone)
    };
    (0..log.len()).filter(is_kept).map(|index| log[index]).collect()
}

fn empty_view() -> OffsetsView {
    OffsetsView(Arc::new(View::in_memory()))
}

fn apply(view: &OffsetsView, chunk: &Log) {
    let entries = chunk.iter().map(|&(position, entry)| {
        if let Entry::Marker { producer, committed } = entry {
            return LogEntry::Marker { producer_id: ProducerId(producer), committed };
        }
        let (key, value) = entry.record(position).to_bytes();
        LogEntry::Record { key, value, offset: Offset(position), producer_id: entry.producer_id() }
    });
    let end = chunk.last().map_or(0, |(position, _)| position + 1);
    view.0.commit_entries::<GroupShard>(end, entries.collect());
}

fn offsets(found: impl Iterator<Item = (TopicPartition, OffsetCommitValue)>) -> Offsets {
    found.map(|(at, value)| (at.partition.0, value.offset.0)).collect()
}

fn indexes<'a>(partitions: impl IntoIterator<Item = &'a TopicPartition>) -> BTreeSet<i32> {
    partitions.into_iter().map(|at| at.partition.0).collect()
}

/// The step that follows the append of an entry.
#[derive(Clone, Copy, Debug)]
enum Event {
    None,
    /// The view applies up to this many entries, as one chunk.
    Apply(usize),
    FailOver,
    /// A new leader builds its view from the compacted log, in chunks of this size.
    Rebuild(usize),
}

fn steps() -> impl Strategy<Value = Vec<(Entry, Event)>> {
    // The id 255 ends in 0xff, and -1 has no other byte.
    let (partition, producer) = (0..3, prop::sample::select(vec![-1_i64, 255, 256]));
    let entry = prop_oneof![
        2 => partition.clone().prop_map(|partition| Entry::Commit { partition }),
        1 => partition.clone().prop_map(|partition| Entry::Tombstone { partition }),
        5 => (partition, producer.clone())
            .prop_map(|(partition, producer)| Entry::TxnCommit { partition, producer }),
        4 => (producer, prop::bool::weighted(0.7))
            .prop_map(|(producer, committed)| Entry::Marker { producer, committed }),
    ];
    let event = prop_oneof![
        8 => Just(Event::None),
        4 => (1..8_usize).prop_map(Event::Apply),
        1 => Just(Event::FailOver),
        1 => (1..8_usize).prop_map(Event::Rebuild),
    ];
    prop::collection::vec((entry, event), 0..50)
}

proptest! {
    #[test]
    fn view_and_overlay_match_the_log(steps in steps()) {
        run(steps);
    }
}

fn run(steps: Vec<(Entry, Event)>) {
    let group = GroupId::from(GROUP);
    let (mut view, mut overlay) = (empty_view(), UncommittedOffsets::default());
    let (mut log, mut applied) = (Vec::new(), 0);
    for (position, (entry, event)) in (0..).zip(steps) {
        log.push((position, entry));
        let end = Offset(position + 1);
        match entry {
            Entry::Marker { producer, committed } => {
                overlay.marker_appended(ProducerId(producer), committed, end);
            }
            _ => overlay.appended(&[entry.record(position)], entry.producer_id(), end),
        }
        match event {
            Event::None => {}
            Event::Apply(count) => {
                let until = log.len().min(applied + count);
                apply(&view, &log[applied..until]);
                applied = until;
                overlay.applied(Offset(i64::try_from(applied).unwrap()));
            }
            Event::FailOver => apply(&view, &log[applied..]),
            Event::Rebuild(count) => {
                view = empty_view();
                compact(&log).chunks(count).for_each(|chunk| apply(&view, chunk));
            }
        }
        if let Event::FailOver | Event::Rebuild(_) = event {
            (overlay, applied) = (UncommittedOffsets::new(load(&view.0).unwrap()), log.len());
        }

        let in_view = offsets(view.offsets(&group).map(Result::unwrap));
        assert_eq!(in_view, expected_offsets(&log[..applied]));
        let appended = AppendedOffsets::new(&view, &overlay);
        assert_eq!(offsets(appended.group_offsets(&group)), expected_offsets(&log));
        assert_eq!(indexes(appended.pending().partitions(&group)), expected_pending(&log));
        // A failover may keep any part of the log that is not in the view yet.
        let unstable = (applied..=log.len()).flat_map(|end| expected_pending(&log[..end]));
        assert_eq!(indexes(&overlay.unstable_partitions(&group)), unstable.collect());
    }
    apply(&view, &log[applied..]);
    let markers = [-1, 255, 256].map(|producer| (99, Entry::Marker { producer, committed: false }));
    apply(&view, &markers);
    assert_eq!(view.0.scan_auxiliary(&[], None, 1).count(), 0, "ended transactions leave nothing");
}

#[test]
fn group_with_only_pending_offsets_is_loaded() {
    let view = empty_view();
    apply(&view, &[(0, Entry::TxnCommit { partition: 0, producer: 1 })]);
    let mut groups = view.groups(GroupConfig::default()).unwrap();
    groups.replay_pending(&load(&view.0).unwrap());
    let all = ListGroupsRequest::default();
    let names: Vec<_> = groups.list_groups(&all).map(|group| group.group_id).collect();
    assert_eq!(names, [GroupId::from(GROUP)]);
}

#[test]
fn malformed_entry_counts_as_damage() {
    assert!(decode::<PendingRecord>(Bytes::from_static(b"x")).unwrap_err().is_damage());
}
