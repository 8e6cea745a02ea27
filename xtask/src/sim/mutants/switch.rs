//! The switches of a mutant build. This file is copied into the scratch copy's `protocol` crate.
//!
//! `OTTLA_MUTANT` is the id of the mutant that is on. If `OTTLA_MUTANTS_REACHED` names a file, the
//! process appends the id of each mutant that would have changed a value: the 1st, 4th, 16th time
//! and so on. It writes at once, because a test may kill it.
#![allow(unreachable_pub, dead_code, reason = "xtask compiles this file only to test it")]

use std::fs::File;
use std::io::Write;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

static ACTIVE: LazyLock<Option<u64>> =
    LazyLock::new(|| u64::from_str_radix(&std::env::var("OTTLA_MUTANT").ok()?, 16).ok());
static REACHED: LazyLock<Option<File>> = LazyLock::new(|| {
    File::options().append(true).open(std::env::var_os("OTTLA_MUTANTS_REACHED")?).ok()
});

/// Several times the number of mutants.
const SLOTS: usize = 1 << 16;

/// A hash table from ids to counts. It does not allocate, which some tests count.
static COUNTS: [[AtomicU64; 2]; SLOTS] = [const { [const { AtomicU64::new(0) }; 2] }; SLOTS];

/// Counts stop here.
const TIMES_MAX: u64 = 1 << 10;

/// Counts a mutant, and returns whether its count is now a power of 4.
fn count(id: u64) -> bool {
    let is_own = |[key, _]: &&[AtomicU64; 2]| {
        key.load(Relaxed) == id || key.compare_exchange(0, id, Relaxed, Relaxed).is_ok()
    };
    let (before, from) = COUNTS.split_at(usize::try_from(id).unwrap_or(0) % SLOTS);
    let [_, times] = from.iter().chain(before).find(is_own).expect("the table has a free slot");
    let counted = times.fetch_update(Relaxed, Relaxed, |it| (it < TIMES_MAX).then_some(it + 1));
    counted.is_ok_and(|before| (before + 1).is_power_of_two() && before % 3 == 0)
}

/// Called where the mutant differs from the original. Returns whether it is on.
#[inline(never)]
pub fn differs(id: u64) -> bool {
    if let Some(mut file) = REACHED.as_ref()
        && count(id)
    {
        let mut line = [0; 11];
        writeln!(&mut line[..], "{id:010x}").expect("an id has ten digits");
        file.write_all(&line).expect("the file is writable");
    }
    *ACTIVE == Some(id)
}

/// The original value of a condition, or the mutant's.
#[inline]
pub fn pick(id: u64, mutated: bool, original: bool) -> bool {
    if mutated != original && differs(id) { mutated } else { original }
}

/// `min` and `max`, whose mutants ignore the argument.
pub trait Bound: PartialOrd + Sized {
    /// `self.min(other)`.
    fn mutant_min(self, id: u64, other: Self) -> Self {
        if other < self && !differs(id) { other } else { self }
    }

    /// `self.max(other)`.
    fn mutant_max(self, id: u64, other: Self) -> Self {
        if other > self && !differs(id) { other } else { self }
    }
}

impl<T: PartialOrd> Bound for T {}

#[cfg(test)]
mod tests {
    use super::{Bound, count, pick};

    #[test]
    fn originals_apply_while_no_mutant_is_on() {
        assert_eq!([pick(1, true, false), pick(1, false, true)], [false, true]);
        assert_eq!([3.mutant_min(1, 2), 3.mutant_min(1, 4), 3.mutant_max(1, 4)], [2, 3, 4]);
    }

    #[test]
    fn ids_of_one_slot_are_counted_apart() {
        for id in [0x1_ffff, 0x2_ffff] {
            let reported: Vec<_> = (1..5000).filter(|_| count(id)).collect();
            assert_eq!(reported, [1, 4, 16, 64, 256, 1024]);
        }
    }
}
