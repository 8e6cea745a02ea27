//! The consumers that are reading remote logs. Each is known only by the offset at which its last read has ended.

use std::{collections::BTreeMap, time::Duration};

use protocol::{Offset, PartitionIndex, TopicId, limit, sync::Mutex, variation::Limit};
use tiering::{Manifest, ObjectId, ReadRate};
use tokio::time::Instant;

use super::cache::HELD_IDLE_MAX;

/// A consumer whose cursor is dropped downloads one chunk again.
const CURSORS_MAX: Limit = limit!(100_000, 64..=256);

/// The place of a batch within its chunk, which no index has: the segment, and the position in the part.
pub(super) type BatchPosition = (ObjectId, u64);

/// A consumer at the time of a read.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cursor {
    pub(super) position: Option<BatchPosition>,
    pub(super) read_ahead: u64,
    /// See [`super::cache::Lookup`].
    pub(super) pause: Option<Duration>,
}

#[derive(Debug, Default)]
struct Stored {
    position: Option<BatchPosition>,
    rate: ReadRate,
    used_at: Option<Duration>,
}

#[derive(Debug)]
pub(super) struct Cursors {
    origin: Instant,
    all: Mutex<BTreeMap<(TopicId, PartitionIndex, Offset), Stored>>,
}

impl Cursors {
    pub(super) fn new() -> Self {
        Self { origin: Instant::now(), all: Mutex::default() }
    }

    /// Notes a read at `offset`.
    pub(super) fn begin_read(&self, log: &Manifest, offset: Offset) -> Cursor {
        let (mut all, now) = (self.all.lock(), self.origin.elapsed());
        if all.len() >= CURSORS_MAX.get() {
            let mut times = Vec::from_iter(all.values().map(|it| it.used_at));
            let median = *times.select_nth_unstable(all.len() / 2).1;
            all.retain(|_, it| it.used_at > median);
        }
        let stored = all.entry((log.topic.id, log.partition, offset)).or_default();
        let pause = stored.used_at.replace(now).map(|at| now.saturating_sub(at));
        Cursor { position: stored.position, read_ahead: stored.rate.read_ahead(now), pause }
    }

    /// Moves a cursor past the batches that its consumer gets.
    pub(super) fn advance(
        &self,
        log: &Manifest,
        [from, to]: [Offset; 2],
        bytes: u64,
        position: Option<BatchPosition>,
    ) {
        let (mut all, now) = (self.all.lock(), self.origin.elapsed());
        let before = all.remove(&(log.topic.id, log.partition, from)).unwrap_or_default();
        let stored = all.entry((log.topic.id, log.partition, to)).or_default();
        // Consumers at the same offsets share a cursor, which keeps the higher rate.
        let rate = std::cmp::max_by_key(stored.rate, before.rate.after(bytes, now), |it| {
            it.read_ahead(now)
        });
        *stored = Stored { position, rate, used_at: Some(now) };
    }

    pub(super) fn expire(&self) {
        let oldest = self.origin.elapsed().checked_sub(HELD_IDLE_MAX);
        self.all.lock().retain(|_, it| it.used_at >= oldest);
    }
}
