//! The progress of an import, its cancellation, and its worker threads.

use std::{
    panic::resume_unwind,
    sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed},
    thread,
};

use crate::Error;

/// The number of partitions that are read or written at a time. The threads mostly wait for disks.
const THREADS_MAX: usize = 8;

/// The bytes that the current phase has processed. Another thread may read it, or cancel the import.
#[derive(Debug, Default)]
pub struct Progress {
    done: AtomicU64,
    total: AtomicU64,
    is_cancelled: AtomicBool,
}

impl Progress {
    /// The bytes that are done, and the phase's total.
    #[must_use]
    pub fn bytes(&self) -> (u64, u64) {
        let total = self.total.load(Relaxed);
        (self.done.load(Relaxed).min(total), total)
    }

    /// Makes the import end soon with [`Error::Interrupted`].
    pub fn cancel(&self) {
        self.is_cancelled.store(true, Relaxed);
    }

    pub(crate) fn begin(&self, total: u64) {
        self.done.store(0, Relaxed);
        self.total.store(total, Relaxed);
    }

    /// Counts bytes, and fails if the import is cancelled.
    pub(crate) fn advance(&self, bytes: u64) -> Result<(), Error> {
        self.done.fetch_add(bytes, Relaxed);
        if self.is_cancelled.load(Relaxed) { Err(Error::Interrupted) } else { Ok(()) }
    }
}

/// Maps the items on several threads, and keeps their order. No item is started after an error.
pub(crate) fn in_parallel<T: Sync, R: Send>(
    items: &[T],
    work: impl Fn(&T) -> Result<R, Error> + Sync,
) -> Result<Vec<R>, Error> {
    let next = AtomicUsize::new(0);
    let worker = || -> Result<Vec<(usize, R)>, Error> {
        let mut results = Vec::new();
        loop {
            let index = next.fetch_add(1, Relaxed);
            let Some(item) = items.get(index) else { return Ok(results) };
            results.push((index, work(item).inspect_err(|_| next.store(items.len(), Relaxed))?));
        }
    };
    let mut results = thread::scope(|scope| {
        let threads: Vec<_> =
            (0..THREADS_MAX.min(items.len())).map(|_| scope.spawn(worker)).collect();
        let mut results = Vec::with_capacity(items.len());
        for thread in threads {
            results.extend(thread.join().unwrap_or_else(|panic| resume_unwind(panic))?);
        }
        Ok::<_, Error>(results)
    })?;
    results.sort_by_key(|(index, _)| *index);
    Ok(results.into_iter().map(|(_, result)| result).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_keep_their_order_and_cancellation_is_an_error() {
        let (items, progress) = (Vec::from_iter(0..100), Progress::default());
        let run = || in_parallel(&items, |item| progress.advance(1).map(|()| *item));
        assert_eq!(run().unwrap(), items);
        progress.cancel();
        assert!(matches!(run(), Err(Error::Interrupted)));
    }
}
