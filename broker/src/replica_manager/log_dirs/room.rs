//! The room that a log directory has left, and who may use it.

use std::sync::{
    Mutex, PoisonError,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

/// This part of what producers have to leave (`ottla.log.dir.free.bytes.min`) is for the cluster's metadata and the
/// checkpoints alone, which may be on the same disk: a node that can't write these ends. The rest is for what this
/// broker follows, and for compaction, which gives some back.
const LAST_RESERVE_DIVISOR: u64 = 4;

/// Once free space has fallen below a threshold, it must exceed the threshold by this fraction before writes resume.
/// Otherwise leadership and ISR membership would flap with every segment that is deleted.
const RETURN_DIVISOR: u64 = 4;

/// Who may write to a log directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RoomFor {
    /// No log grows.
    Nobody,
    /// Logs grow by what their leaders have.
    Replicas,
    /// Producers too.
    Everybody,
}

/// What is free, as far as is known.
#[derive(Debug)]
pub(super) struct Room {
    /// What producers have to leave, in bytes.
    reserve: u64,
    /// Bytes that were free when somebody looked, less what was written since.
    free: AtomicU64,
    /// Whether producers were refused when somebody looked.
    was_short: AtomicBool,
    /// Whether replicas were refused too at the last check.
    was_full: AtomicBool,
    /// What was last told of it.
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

    /// Whom it's for, going by what is known.
    pub(super) fn is_for(&self) -> RoomFor {
        self.of(self.free.load(Ordering::Relaxed))
    }

    /// Whom so many free bytes are for.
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

    /// Takes note of what is free. Returns whom it's for where that is news.
    pub(super) fn found(&self, free: u64) -> Option<RoomFor> {
        let is_for = self.of(free);
        self.free.store(free, Ordering::Relaxed);
        self.was_short.store(is_for < RoomFor::Everybody, Ordering::Relaxed);
        self.was_full.store(is_for == RoomFor::Nobody, Ordering::Relaxed);
        let mut told = self.told.lock().unwrap_or_else(PoisonError::into_inner);
        (std::mem::replace(&mut *told, is_for) != is_for).then_some(is_for)
    }

    /// So many bytes are being used.
    pub(super) fn take(&self, bytes: usize) {
        let less = |free: u64| Some(free.saturating_sub(bytes as u64));
        let _before = self.free.fetch_update(Ordering::Relaxed, Ordering::Relaxed, less);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn producers_go_first_and_replicas_leave_the_last_quarter() {
        let room = Room::new(100);
        assert_eq!(room.is_for(), RoomFor::Everybody, "nobody has looked yet");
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
    fn what_is_written_counts_before_somebody_looks_again() {
        let room = Room::new(100);
        assert_eq!(room.found(120), None);
        room.take(21);
        assert_eq!(room.is_for(), RoomFor::Replicas);
        room.take(1000);
        assert_eq!(room.is_for(), RoomFor::Nobody);
        assert_eq!(room.found(99), Some(RoomFor::Replicas));
        assert_eq!(room.found(98), None, "it's told once");
        assert_eq!(room.found(124), None, "a little more isn't enough");
        assert_eq!(room.found(125), Some(RoomFor::Everybody));
    }

    #[test]
    fn without_a_reserve_there_is_room_for_everybody() {
        let room = Room::new(0);
        room.found(0);
        assert_eq!(room.is_for(), RoomFor::Everybody);
    }
}
