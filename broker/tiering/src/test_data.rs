//! Manifests and logs for the tests. Segment `n` has 100 bytes, the offsets from `10 * n`, the leader epoch
//! `2 * n`, and the timestamp `1000 * (n + 1)`.

use protocol::{BrokerEpoch, LeaderEpoch, Offset, PartitionIndex, Timestamp};
use storage::SegmentSummary;

use crate::{Directory, Entry, EpochStart, Manifest, ObjectId, Page};

pub(crate) fn id(leader_epoch: i32, sequence: u64) -> ObjectId {
    ObjectId { leader_epoch: LeaderEpoch(leader_epoch), broker_epoch: BrokerEpoch(1), sequence }
}

/// A manifest of leader epoch 5 with `count` segments.
pub(crate) fn manifest(count: u8) -> Manifest {
    let directory = Directory { prefix: "old/t", partition: PartitionIndex(0) };
    let mut manifest =
        Manifest { id: id(5, 1000), ..Manifest::new(directory, Offset(0)..Offset(0)) };
    for n in 0..count {
        let SegmentSummary { offsets, size, retention_timestamp, .. } = segment(n);
        let entry = Entry {
            id: id(5, n.into()),
            start_offset: offsets.start,
            end_offset: offsets.end,
            size,
            segment_count: 1,
            max_timestamp: retention_timestamp,
            retention_timestamp,
            index_size: 30,
            snapshot_size: 10,
        };
        let epoch =
            EpochStart { epoch: LeaderEpoch(2 * i32::from(n)), start_offset: offsets.start };
        manifest.append(entry, offsets.end, &[epoch]);
    }
    manifest
}

/// Like [`manifest`], with as many pages as are due.
pub(crate) fn paged(count: u8, page_segments: usize) -> (Manifest, Vec<Page>) {
    let (mut manifest, mut pages) = (manifest(count), Vec::new());
    while let Some(page) = manifest.next_page(page_segments, id(5, 500 + pages.len() as u64)) {
        manifest.add_page(&page);
        pages.push(page);
    }
    (manifest, pages)
}

pub(crate) fn segment(n: u8) -> SegmentSummary {
    let n = i64::from(n);
    SegmentSummary {
        offsets: Offset(10 * n)..Offset(10 * n + 10),
        size: 100,
        retention_timestamp: Timestamp(1000 * (n + 1)),
        arrived_at: Timestamp(-1),
        created: Timestamp(1000 * n),
        is_active: false,
        is_durable: true,
    }
}

/// A local log, whose last segment is the active one.
pub(crate) fn local(segments: std::ops::Range<u8>) -> Vec<SegmentSummary> {
    let last = segments.end - 1;
    segments.map(|n| SegmentSummary { is_active: n == last, ..segment(n) }).collect()
}
