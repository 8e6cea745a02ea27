//! The switches of a mutant build. This file is copied into the scratch copy's `protocol` crate.
//!
//! `OTTLA_MUTANT` is the number of the mutant that is on. If `OTTLA_MUTANTS_REACHED` names a file,
//! each thread appends the mutants that would have changed a value: `NUMBER<tab>TIMES<tab>THREAD`.
#![allow(unreachable_pub, dead_code, reason = "xtask compiles this file only to test it")]

use std::cell::RefCell;
use std::io::Write;
use std::sync::LazyLock;

static ACTIVE: LazyLock<Option<usize>> =
    LazyLock::new(|| std::env::var("OTTLA_MUTANT").ok()?.parse().ok());
static REACHED_FILE: LazyLock<Option<String>> =
    LazyLock::new(|| std::env::var("OTTLA_MUTANTS_REACHED").ok());

thread_local! {
    static REACHED: RefCell<Reached> = RefCell::new(Reached {
        thread: std::thread::current().name().unwrap_or_default().to_owned(),
        times: Vec::new(),
    });
}

struct Reached {
    thread: String,
    times: Vec<u64>,
}

impl Drop for Reached {
    fn drop(&mut self) {
        let reached = self.times.iter().enumerate().filter(|(_, times)| **times > 0);
        let lines: String =
            reached.map(|(id, times)| format!("{id}\t{times}\t{}\n", self.thread)).collect();
        let path = REACHED_FILE.as_deref().expect("nothing is counted without a file");
        let file = std::fs::OpenOptions::new().append(true).create(true).open(path);
        file.and_then(|mut file| file.write_all(lines.as_bytes())).expect("the file is writable");
    }
}

/// Called where the mutant differs from the original. Returns whether it is on.
#[inline(never)]
fn differs(id: usize) -> bool {
    if REACHED_FILE.is_some() {
        let _thread_is_ending = REACHED.try_with(|reached| {
            let times = &mut reached.borrow_mut().times;
            times.resize(times.len().max(id + 1), 0);
            times[id] += 1;
        });
    }
    *ACTIVE == Some(id)
}

/// The original value of a condition, or the mutant's.
#[inline]
pub fn pick(id: usize, mutated: bool, original: bool) -> bool {
    if mutated != original && differs(id) { mutated } else { original }
}

/// `min` and `max`, whose mutants ignore the argument.
pub trait Bound: PartialOrd + Sized {
    /// `self.min(other)`.
    fn mutant_min(self, id: usize, other: Self) -> Self {
        if other < self && !differs(id) { other } else { self }
    }

    /// `self.max(other)`.
    fn mutant_max(self, id: usize, other: Self) -> Self {
        if other > self && !differs(id) { other } else { self }
    }
}

impl<T: PartialOrd> Bound for T {}

#[cfg(test)]
mod tests {
    use super::{Bound, pick};

    #[test]
    fn originals_apply_while_no_mutant_is_on() {
        assert_eq!([pick(1, true, false), pick(1, false, true)], [false, true]);
        assert_eq!([3.mutant_min(1, 2), 3.mutant_min(1, 4), 3.mutant_max(1, 4)], [2, 3, 4]);
    }
}
