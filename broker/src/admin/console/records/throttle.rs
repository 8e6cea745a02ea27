//! The limits that keep the reading of records from disturbing the node's clients: the number of
//! reads, the priority of their threads, and the rate of searches.

use std::{
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use base::runtime::{TokenBucket, priority};
use protocol::sync::Mutex;
use tokio::{
    sync::{Semaphore, oneshot},
    time::{Instant, sleep_until},
};

use super::super::error::ApiError;

/// The limit on concurrent reads, each of which may hold tens of megabytes.
const READS_MAX: usize = 2;

/// It leaves a read a tenth of a core that the node's own threads keep busy.
const NICENESS_ADDED: i32 = 10;

/// The time for which an unused rate is saved up. It makes up for the timer's coarseness.
const BURST: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(in crate::admin::console) struct Throttle {
    reads: Arc<Semaphore>,
    /// Of all searches together.
    pub(super) bytes_per_second: u64,
    fetched: Mutex<TokenBucket>,
}

impl Throttle {
    pub(in crate::admin::console) fn new(bytes_per_second: u64) -> Self {
        let reads = Arc::new(Semaphore::new(READS_MAX));
        Self { reads, bytes_per_second, fetched: Mutex::default() }
    }

    /// Waits for a turn, and starts the thread of one read.
    pub(super) async fn start_worker(&self) -> Result<Worker, ApiError> {
        let permit = Arc::clone(&self.reads).acquire_owned().await;
        let (jobs, received) = mpsc::channel::<Job>();
        let lower_priority = priority::lowering_by(NICENESS_ADDED);
        // The thread keeps the permit, because it outlives a request whose browser has gone.
        let work = move || {
            lower_priority();
            received.into_iter().for_each(|job| job());
            drop(permit);
        };
        let started = thread::Builder::new().name("console-read".to_owned()).spawn(work);
        started.map_err(|error| ApiError::unavailable(format!("cannot start a read: {error}")))?;
        Ok(Worker(jobs))
    }

    /// Waits until the rate allows another fetch, at most `until`.
    pub(super) async fn wait(&self, until: Instant) {
        let now = Instant::now();
        let delay = self.fetched.lock().refill(self.bytes_per_second as f64, now).delay(BURST);
        if !delay.is_zero() {
            sleep_until(now + delay.min(until.saturating_duration_since(now))).await;
        }
    }

    pub(super) fn record(&self, bytes: usize) {
        self.fetched
            .lock()
            .refill(self.bytes_per_second as f64, Instant::now())
            .spend(bytes as f64);
    }
}

type Job = Box<dyn FnOnce() + Send>;

/// A thread for decompressing, decoding and searching. It is not of the blocking pool, whose threads
/// could not regain their priority. It has one job at a time, and ends when this is dropped.
pub(super) struct Worker(mpsc::Sender<Job>);

impl Worker {
    pub(super) async fn run<T: Send + 'static>(
        &mut self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let (sender, result) = oneshot::channel();
        // If the thread has panicked, the job is dropped, and with it the sender.
        let _ = self.0.send(Box::new(move || _ = sender.send(job())));
        result.await.map_err(|_| ApiError::unavailable("the read was interrupted"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn searches_share_one_rate_and_save_up_little() {
        let throttle = Throttle::new(1000);
        tokio::time::sleep(Duration::from_secs(60)).await;
        let start = Instant::now();
        throttle.record(1000);
        throttle.record(2000);
        throttle.wait(start + Duration::from_secs(1)).await;
        assert_eq!(start.elapsed(), Duration::from_secs(1));
        throttle.wait(start + Duration::from_secs(9)).await;
        assert_eq!(start.elapsed(), Duration::from_secs(3) - BURST);
    }
}
