//! Runs the workloads: paces their threads, bounds their volume, and makes their final reads.

mod final_commit;
mod final_read;
mod queue;
mod registers;
mod share;
mod topic;
mod transactions;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures_util::future::{join, join_all};
use jepsen::{Guarantee, Thread};
use protocol::sync::Mutex;
use rand::RngExt as _;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use self::{registers::Registers, share::Share, topic::Topic};
use crate::{
    context::Context,
    event::{Event, Observer},
    names, nemesis,
    options::Workload,
    session::Failure,
    worker::{Outcomes, Worker},
};

pub(crate) use registers::{CONFIG_BASE, MARKER_KEY, REGISTER_KEY};
pub(crate) use share::{DELIVERY_LIMIT, LOCK_DURATION};

/// The pause of a thread after a failure.
const BACKOFF: Duration = Duration::from_millis(200);

/// How long a cancelled run lets operations finish, so that it leaves no transaction open.
const CANCEL_GRACE: Duration = Duration::from_secs(2);

const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

/// `configs` runs at this fraction of the rate: each write adds to the metadata log of the whole
/// cluster, which every broker replays.
const CONFIGS_RATE_DIVISOR: u32 = 5;

/// The limit on polled records, per allowed operation. Consumers that keep starting over would
/// otherwise exhaust the memory.
const POLLED_PER_OPERATION_MAX: u64 = 16;

/// The writes that each workload needs before its final reads. Those reads write too, and would
/// otherwise let a run pass whose cluster was down throughout.
const ACKNOWLEDGED_MIN: u64 = 10;

/// Runs the workloads under the nemesis, and then makes the final reads.
pub(crate) async fn run_all(context: &Arc<Context>, observer: Observer<'_>) {
    let workloads = (0..).zip(&context.options.workloads);
    let drivers: Vec<_> =
        workloads.map(|(index, workload)| Driver::new(context, *workload, index)).collect();
    let load = async {
        let mut running = Vec::new();
        for driver in &drivers {
            running.push(Box::pin(driver.run(observer)));
        }
        let workers = tokio::select! {
            biased;
            workers = join_all(running) => workers,
            never = report_progress(&drivers, observer) => never,
        };
        context.stopping.set();
        workers
    };
    let (workers, ()) = join(load, Box::pin(nemesis::run(context))).await;
    if !context.cancelled.is_set() {
        context.log("final reads");
        observer(Event::Note("making the final reads".to_owned()));
        let mut finishing = Vec::new();
        for (driver, worker) in drivers.iter().zip(workers) {
            finishing.push(Box::pin(driver.finish(worker)));
        }
        join_all(finishing).await;
    }
}

/// Never returns.
async fn report_progress<T>(drivers: &[Driver], observer: Observer<'_>) -> T {
    loop {
        sleep(PROGRESS_INTERVAL).await;
        let (mut acknowledged, mut gap) = (0, Duration::ZERO);
        for driver in drivers {
            match &driver.target {
                Target::Queue(topic) | Target::Share(Share { topic, .. }) => {
                    acknowledged += topic.acknowledged();
                    gap = gap.max(if driver.is_at_limit() { Duration::ZERO } else { topic.gap() });
                }
                Target::Transactions(topic) => acknowledged += topic.acknowledged(),
                Target::Registers(_) => {}
            }
        }
        observer(Event::Progress { acknowledged, gap });
    }
}

/// The objects on which a workload operates.
enum Target {
    Queue(Topic),
    Transactions(Topic),
    Registers(Registers),
    Share(Share),
}

/// One running workload.
struct Driver {
    context: Arc<Context>,
    workload: Workload,
    first_thread: u64,
    target: Target,
    operations: AtomicU64,
    outcomes: Arc<Mutex<Outcomes>>,
}

impl Driver {
    fn new(context: &Arc<Context>, workload: Workload, index: u64) -> Self {
        let (target, guarantee) = match workload {
            Workload::Assign => (Target::Queue(Topic::new(workload)), None),
            Workload::Subscribe => {
                (Target::Queue(Topic::new(workload)), Some(Guarantee::AtLeastOnce))
            }
            Workload::Transactions => {
                (Target::Transactions(Topic::new(workload)), Some(Guarantee::ExactlyOnce))
            }
            Workload::Offsets | Workload::Configs => {
                (Target::Registers(Registers::default()), None)
            }
            Workload::Share => {
                let keys = names::keys(workload);
                context.record(|recorder, time| recorder.share_group(time, &keys, DELIVERY_LIMIT));
                (Target::Share(Share::new()), None)
            }
        };
        if let Some(guarantee) = guarantee {
            let keys = names::keys(workload);
            context.record(|recorder, time| recorder.guarantee(time, guarantee, &keys));
        }
        Self {
            context: context.clone(),
            workload,
            first_thread: index * u64::from(context.options.concurrency),
            target,
            operations: AtomicU64::new(0),
            outcomes: Arc::default(),
        }
    }

    /// Runs all threads until the run stops or the workload reaches its limit. Returns one of them,
    /// for the final reads.
    async fn run(&self, observer: Observer<'_>) -> Worker {
        let mut threads = Vec::new();
        for index in 0..u64::from(self.context.options.concurrency) {
            threads.push(Box::pin(self.run_thread(Thread(self.first_thread + index))));
        }
        let mut workers = join_all(threads).await;
        if self.is_at_limit() {
            let note =
                format!("the workload {} has reached its limit of operations", self.workload);
            self.context.log(&note);
            observer(Event::Note(note));
        }
        workers.swap_remove(0)
    }

    async fn run_thread(&self, thread: Thread) -> Worker {
        let context = &self.context;
        let mut worker = Worker::new(context.clone(), self.workload, thread, self.outcomes.clone());
        let cancelled = async {
            context.cancelled.wait().await;
            sleep(CANCEL_GRACE).await;
        };
        tokio::select! {
            biased;
            () = cancelled => {}
            () = self.generate(&mut worker) => {}
        }
        worker.close().await;
        worker
    }

    async fn generate(&self, worker: &mut Worker) {
        let Context { options, stopping, .. } = &*self.context;
        let divisor = if self.workload == Workload::Configs { CONFIGS_RATE_DIVISOR } else { 1 };
        let interval = Duration::from_secs(options.concurrency.into()) * divisor / options.rate;
        let mut due = Instant::now();
        loop {
            // A thread that has fallen behind does not catch up in a burst.
            due =
                (due + interval.mul_f64(worker.random.random_range(0.0..2.0))).max(Instant::now());
            if stopping.unless_set(sleep_until(due)).await.is_none() || self.is_at_limit() {
                return;
            }
            self.operations.fetch_add(1, Ordering::Relaxed);
            if self.step(worker).await.is_err() {
                due = Instant::now() + BACKOFF;
            }
        }
    }

    async fn step(&self, worker: &mut Worker) -> Result<(), Failure> {
        match &self.target {
            Target::Queue(topic) => queue::step(topic, worker).await,
            Target::Transactions(topic) => transactions::step(topic, worker).await,
            Target::Registers(registers) => registers.step(worker).await,
            Target::Share(share) => share.step(worker).await,
        }
    }

    fn topic(&self) -> Option<&Topic> {
        match &self.target {
            Target::Queue(topic) | Target::Transactions(topic) => Some(topic),
            Target::Share(share) => Some(&share.topic),
            Target::Registers(_) => None,
        }
    }

    fn is_at_limit(&self) -> bool {
        let limit = self.context.options.operations_max;
        self.operations.load(Ordering::Relaxed) >= limit
            || self.topic().is_some_and(|topic| topic.polled() / POLLED_PER_OPERATION_MAX >= limit)
    }

    /// Makes the final commit and the final reads, or records that the history lacks them.
    async fn finish(&self, mut worker: Worker) {
        let acknowledged = match &self.target {
            Target::Queue(topic) | Target::Transactions(topic) => topic.acknowledged(),
            Target::Registers(registers) => registers.acknowledged(),
            Target::Share(share) => share.topic.acknowledged(),
        };
        if acknowledged < ACKNOWLEDGED_MIN {
            self.inconclusive(&format!(
                "{acknowledged} writes succeeded during the run; the minimum is {ACKNOWLEDGED_MIN}"
            ));
        }

        let finishing = async {
            self.await_group(&mut worker).await;
            self.await_final_read(&mut worker).await;
        };
        let _finished = self.context.cancelled.unless_set(Box::pin(finishing)).await;
        worker.close().await;
    }

    fn inconclusive(&self, problem: &str) {
        let error = self.outcomes.lock().last_error.clone();
        let cause = error.map_or_else(String::new, |error| format!("; last error: {error}"));
        self.context.inconclusive(&format!("{}: {problem}{cause}", self.workload));
    }

    /// Waits for the workload's consumer group, if it has one, to work again.
    async fn await_group(&self, worker: &mut Worker) {
        let has_group = matches!(self.workload, Workload::Subscribe | Workload::Transactions);
        let Some(topic) = self.topic().filter(|_| has_group) else { return };

        let time_max = self.context.options.recovery_time;
        if !final_commit::wait(topic, worker, time_max).await {
            self.inconclusive(&format!("its group committed no new record within {time_max:?}"));
        }
    }

    async fn await_final_read(&self, worker: &mut Worker) {
        let reading = async {
            while self.final_read(worker).await.is_err() {
                sleep(BACKOFF).await;
            }
        };

        let time_max = self.context.options.recovery_time;
        if timeout(time_max, Box::pin(reading)).await.is_err() {
            self.inconclusive(&format!("its final reads did not finish within {time_max:?}"));
        }
    }

    async fn final_read(&self, worker: &mut Worker) -> Result<(), Failure> {
        match &self.target {
            Target::Queue(topic) | Target::Transactions(topic) => {
                final_read::attempt(topic, worker).await
            }
            Target::Registers(registers) => registers.final_read(worker).await,
            Target::Share(share) => share.drain(worker).await,
        }
    }
}

#[cfg(test)]
mod tests;
