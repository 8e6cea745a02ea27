//! The `.deleted` files of one log directory, until `file.delete.delay.ms` has passed.

use std::time::Duration;

use base::runtime::{Shutdown, blocking, log::error};
use protocol::{limit, sync::Mutex, variation::Limit};
use storage::DeletedFiles;
use tokio::{
    sync::Notify,
    time::{Instant, timeout},
};

/// The most deletions that may be queued. Further files are removed without delay.
const QUEUED_MAX: Limit = limit!(10_000, 1..=8);

/// How often the queue is checked while it is not empty.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// How long past the delay a file is kept for a reader that still has it open.
const READER_WAIT_MAX: Duration = Duration::from_secs(10);

/// The files of deleted segments that wait for removal.
#[derive(Debug, Default)]
pub(super) struct DelayedDeletes {
    queue: Mutex<Vec<Delayed>>,
    added: Notify,
}

#[derive(Debug)]
struct Delayed {
    files: DeletedFiles,
    since: Instant,
    delay: Duration,
}

impl Delayed {
    fn is_due(&self, now: Instant, needs_space: bool) -> bool {
        let delay = if needs_space { Duration::ZERO } else { self.delay };
        // Every deletion scans the whole queue, so the readers are checked last.
        let overdue = now.duration_since(self.since).checked_sub(delay);
        overdue.is_some_and(|overdue| overdue >= READER_WAIT_MAX || !self.files.has_readers())
    }
}

impl DelayedDeletes {
    pub(super) fn is_empty(&self) -> bool {
        self.queue.lock().is_empty()
    }

    /// Queues files for removal, or removes them now if the queue is full.
    pub(super) async fn add(&self, files: DeletedFiles, delay: Duration) {
        if files.is_empty() {
            return;
        }
        {
            let mut queue = self.queue.lock();
            if queue.len() < QUEUED_MAX.get() {
                queue.push(Delayed { files, since: Instant::now(), delay });
                self.added.notify_one();
                return;
            }
        }
        remove(files).await;
    }

    /// Removes files as they become due, until the shutdown; the next start removes the rest. The delay
    /// is skipped while `needs_space` returns true.
    pub(super) async fn run(&self, shutdown: &Shutdown, needs_space: impl Fn() -> bool) {
        loop {
            let is_idle = self.is_empty();
            tokio::select! {
                biased;
                () = shutdown.requested() => return,
                () = self.added.notified(), if is_idle => {}
                _ = timeout(CHECK_INTERVAL, self.added.notified()), if !is_idle => {}
            }
            let (now, needs_space) = (Instant::now(), needs_space());
            let due: Vec<_> =
                self.queue.lock().extract_if(.., |it| it.is_due(now, needs_space)).collect();
            for Delayed { files, .. } in due {
                if shutdown.is_requested() {
                    return;
                }
                remove(files).await;
            }
        }
    }
}

async fn remove(files: DeletedFiles) {
    if let Ok(Err(error)) = blocking::spawn(move || files.remove()).await {
        error!(error = %error, "failed to remove the files of deleted segments");
    }
}
