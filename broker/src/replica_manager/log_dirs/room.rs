//! Tracks the free space of a log directory, and decides which writes it still allows.

use std::sync::{
    Mutex, PoisonError,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

/// The last quarter of `ottla.log.dir.free.bytes.min` is reserved for cluster metadata and
/// checkpoints, which may share the disk: a node that cannot write them exits. The other three
/// quarters are for replication, and for compaction, which frees space.
const LAST_RESERVE_DIVISOR: u64 = 4;

/// Once free space has fallen below a threshold, it must exceed the threshold by this fraction before writes resume.
/// Otherwise leadership and ISR membership would flap with every segment that is deleted.
const RETURN_DIVISOR: u64 = 4;

/// The writes that a log directory's free space allows, from fewest to most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RoomFor {
    /// No appends.
    Nobody,
    /// Replication, compaction and the coordinators' appends, but no produce requests.
    Replicas,
    /// All appends.
    Everybody,
}

/// An estimate of a log directory's free space.
#[derive(Debug)]
pub(super) struct Room {
    /// The bytes that producers may not use: `ottla.log.dir.free.bytes.min`.
    reserve: u64,
    /// The free bytes at the last check, minus the bytes appended since.
    free: AtomicU64,
    /// Whether produce requests were refused at the last check.
    was_short: AtomicBool,
    /// Whether replication was refused too at the last check.
    was_full: AtomicBool,
    /// The state at the last check, to detect a change.
    told: Mutex<RoomFor>,
}

impl Room {
    pub(super) fn new(reserve: u64) -> Self {
        let (free, was_short) = (AtomicU64::new(u64::MAX), AtomicBool::new(false));
        Self {
            reserve,
            free,
            was_short,
            was_full: AtomicBool::new(false),
            told: Mutex::new(RoomFor::Everybody),
        }
    }

    /// The state for the current estimate.
    pub(super) fn is_for(&self) -> RoomFor {
        self.of(self.free.load(Ordering::Relaxed))
    }

    /// The state for `free` bytes of free space.
    pub(super) fn of(&self, free: u64) -> RoomFor {
        let reaches = |threshold: u64, was_below: &AtomicBool| {
            let margin =
                if was_below.load(Ordering::Relaxed) { threshold / RETURN_DIVISOR } else { 0 };
            free >= threshold.saturating_add(margin)
        };
        if reaches(self.reserve, &self.was_short) {
            RoomFor::Everybody
        } else if reaches(self.reserve / LAST_RESERVE_DIVISOR, &self.was_full) {
            RoomFor::Replicas
        } else {
            RoomFor::Nobody
        }
    }

    /// Records a measurement of the free space. Returns the new state if it changed.
    pub(super) fn found(&self, free: u64) -> Option<RoomFor> {
        let is_for = self.of(free);
        self.free.store(free, Ordering::Relaxed);
        self.was_short.store(is_for < RoomFor::Everybody, Ordering::Relaxed);
        self.was_full.store(is_for == RoomFor::Nobody, Ordering::Relaxed);
        let mut told = self.told.lock().unwrap_or_else(PoisonError::into_inner);
        (std::mem::replace(&mut *told, is_for) != is_for).then_some(is_for)
    }

    /// Subtracts appended bytes from the estimate.
    pub(super) fn take(&self, bytes: usize) {
        let less = |free: u64| Some(free.saturating_sub(bytes as u64));
        let _before = self.free.fetch_update(Ordering::Relaxed, Ordering::Relaxed, less);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn producers_stop_at_the_reserve_and_replication_at_its_last_quarter() {
        let room = Room::new(100);
        assert_eq!(room.is_for(), RoomFor::Everybody, "before the first check");
        for (free, is_for) in [
            (100, RoomFor::Everybody),
            (99, RoomFor::Replicas),
            (25, RoomFor::Replicas),
            (24, RoomFor::Nobody),
            (30, RoomFor::Nobody),
            (31, RoomFor::Replicas),
        ] {
            room.found(free);
            assert_eq!(room.is_for(), is_for, "{free}");
        }
    }

    #[test]
    fn appends_reduce_the_estimate_between_checks() {
        let room = Room::new(100);
        assert_eq!(room.found(120), None);
        room.take(21);
        assert_eq!(room.is_for(), RoomFor::Replicas);
        room.take(1000);
        assert_eq!(room.is_for(), RoomFor::Nobody);
        assert_eq!(room.found(99), Some(RoomFor::Replicas));
        assert_eq!(room.found(98), None, "a change is reported once");
        assert_eq!(room.found(124), None, "within the hysteresis margin");
        assert_eq!(room.found(125), Some(RoomFor::Everybody));
    }

    #[test]
    fn zero_reserve_allows_all_writes() {
        let room = Room::new(0);
        room.found(0);
        assert_eq!(room.is_for(), RoomFor::Everybody);
    }
}
