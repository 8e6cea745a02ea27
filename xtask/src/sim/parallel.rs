//! Runs independent jobs on all cores.

use crate::project::cores;
use anyhow::Result;
use std::sync::Mutex;

/// Calls `work` for each item, and returns the results in order. No job starts after an error.
pub(crate) fn map<T: Sync, R: Send>(
    items: &[T],
    work: impl Fn(&T) -> Result<R> + Sync,
) -> Result<Vec<R>> {
    map_on(cores(), items, work)
}

/// Like [`map`], on that many threads.
pub(crate) fn map_on<T: Sync, R: Send>(
    threads: usize,
    items: &[T],
    work: impl Fn(&T) -> Result<R> + Sync,
) -> Result<Vec<R>> {
    let pending = Mutex::new(items.iter().enumerate());
    let pending = || pending.lock().expect("no job runs under the lock");
    let worker = || {
        let mut done = Vec::new();
        while let Some((index, item)) = { pending().next() } {
            done.push((index, work(item).inspect_err(|_| pending().by_ref().for_each(drop))?));
        }
        Ok(done)
    };
    let done: Result<Vec<_>> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(worker)).collect();
        workers.into_iter().map(|worker| worker.join().expect("a job has panicked")).collect()
    });
    let mut done: Vec<_> = done?.into_iter().flatten().collect();
    done.sort_by_key(|(index, _)| *index);
    Ok(done.into_iter().map(|(_, result)| result).collect())
}

#[cfg(test)]
mod tests {
    use super::map;

    #[test]
    fn results_keep_the_order_and_an_error_is_returned() {
        assert_eq!(map(&[1, 2, 3, 4, 5], |n| Ok(n * 2)).unwrap(), [2, 4, 6, 8, 10]);
        let failing = map(&[1, 2, 3], |n| if *n == 2 { anyhow::bail!("two") } else { Ok(()) });
        assert_eq!(failing.unwrap_err().to_string(), "two");
    }
}
