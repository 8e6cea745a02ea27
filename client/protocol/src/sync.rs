//! The workspace's mutex. Not public API.
//!
//! A panic ends only its task, and must not spread to each later user of a lock that the task held. Unlike
//! `parking_lot`'s, this mutex keeps the guard type and the unwind safety that the public types have.

use std::sync::{self, MutexGuard, PoisonError};

/// A mutex without poisoning.
#[derive(Debug, Default)]
pub struct Mutex<T>(sync::Mutex<T>);

impl<T> Mutex<T> {
    pub const fn new(value: T) -> Self {
        Self(sync::Mutex::new(value))
    }

    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks a value that a panic may leave inconsistent. `reset` runs once after each panic.
    pub fn lock_or_reset(&self, reset: impl FnOnce(&mut T)) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(|poisoned| {
            self.0.clear_poison();
            let mut guard = poisoned.into_inner();
            reset(&mut guard);
            guard
        })
    }

    pub fn into_inner(self) -> T {
        self.0.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> From<T> for Mutex<T> {
    fn from(value: T) -> Self {
        Self::new(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panic_under_the_lock_causes_one_reset() {
        let mutex = Mutex::new(1);
        std::panic::catch_unwind(|| assert_eq!(*mutex.lock(), 0)).unwrap_err();
        assert_eq!(*mutex.lock(), 1);
        assert_eq!([(); 2].map(|()| *mutex.lock_or_reset(|value| *value += 1)), [2, 2]);
    }
}
