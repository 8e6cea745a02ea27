//! The latency of a machine's disk, stores and name lookups.
//!
//! Each operation that waits for the device adds its latency to the calling job. A job on the
//! blocking pool takes effect at one instant, with simulated time passing before and after. An
//! operation outside the pool blocks an async worker, so the whole process is paused for that long.

mod wrappers;

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use controller::blocking::{self, DeviceModel};
use futures_util::future::BoxFuture;
use madsim::{runtime::Handle, task::NodeId};
use protocol::{rarely, sync::Mutex};
use tokio::{
    sync::Notify,
    time::{Instant, timeout},
};

use crate::{
    entity::{Rng, Stream},
    hold::HoldableJobs,
};
pub(crate) use wrappers::Delayed;

/// The range of a healthy device's mean sync time, in microseconds.
const HEALTHY_SYNC_MICROS: std::ops::Range<u64> = 50..2_000;
/// Creating, renaming, truncating or removing a file takes this fraction of a healthy sync.
const CHANGES_PER_SYNC: u32 = 8;

thread_local! {
    static MACHINES: RefCell<BTreeMap<NodeId, Arc<Latency>>> = RefCell::default();
    /// The device time of the job that is running; none outside the blocking pool.
    static JOB_TIME: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// The latencies of one machine.
#[derive(Debug)]
pub(crate) struct Latency {
    node: NodeId,
    healthy_sync: Duration,
    state: Mutex<State>,
    stream: Mutex<Stream>,
    worker_blocked: Notify,
    healed: Notify,
    syncs: AtomicU64,
}

#[derive(Debug, Default)]
struct State {
    /// Added to every sync.
    slow_sync: Duration,
    /// A sync that starts after this time is healthy, also within a job that began before it.
    slow_sync_until: Option<Instant>,
    /// Added to every connect.
    slow_lookup: Duration,
    /// The longest pause of a task at a preemption point.
    preemption_max: Duration,
    /// The time of each piece of work that leaves the async workers.
    long_work: Duration,
    /// The device completes no operation before this time.
    stalled_until: Option<Instant>,
    /// The process is paused until this time, because a worker waits for the device.
    blocked_until: Option<Instant>,
}

impl Latency {
    /// Creates a healthy machine, with a device speed chosen by the seed.
    pub(crate) fn of(node: NodeId, mut stream: Stream) -> Arc<Self> {
        let latency = Arc::new(Self {
            node,
            healthy_sync: Duration::from_micros(stream.gen_range(HEALTHY_SYNC_MICROS)),
            stream: Mutex::new(stream),
            state: Mutex::default(),
            worker_blocked: Notify::new(),
            healed: Notify::new(),
            syncs: AtomicU64::default(),
        });
        MACHINES.with_borrow_mut(|machines| machines.insert(node, Arc::clone(&latency)));
        blocking::install(Arc::new(HoldableJobs(Pool)));
        latency
    }

    /// The machine's node in madsim.
    pub(crate) fn node(&self) -> NodeId {
        self.node
    }

    /// Makes every sync take this much longer.
    pub(crate) fn slow_down_syncs(&self, by: Duration) {
        self.slow_down_syncs_until(by, None);
    }

    /// Makes every sync that starts before `end` take this much longer.
    pub(crate) fn slow_down_syncs_until(&self, by: Duration, end: Option<Instant>) {
        let mut state = self.state.lock();
        (state.slow_sync, state.slow_sync_until) = (by, end);
    }

    /// Makes every name lookup take this long.
    pub(crate) fn slow_down_lookups(&self, by: Duration) {
        self.state.lock().slow_lookup = by;
    }

    /// Pauses a task for up to this long at each of its preemption points.
    pub(crate) fn preempt(&self, at_most: Duration) {
        self.state.lock().preemption_max = at_most;
    }

    /// Makes each piece of work that leaves the async workers, such as an assignment, take this long.
    pub(crate) fn slow_down_long_work(&self, by: Duration) {
        self.state.lock().long_work = by;
    }

    /// Stalls the device for `time`.
    pub(crate) fn stall(&self, time: Duration) {
        self.state.lock().stalled_until = Some(Instant::now() + time);
    }

    /// Makes the machine healthy again. Operations that have begun complete now.
    pub(crate) fn reset(&self) {
        *self.state.lock() = State::default();
        self.healed.notify_waiters();
        self.worker_blocked.notify_one();
    }

    /// Waits until the process has been paused because a worker waits for the device, and until that wait is over.
    pub(crate) async fn worker_unblocked(&self) {
        self.worker_blocked.notified().await;
        loop {
            let left = time_until(self.state.lock().blocked_until);
            if left.is_zero() {
                return;
            }
            let _ = timeout(left, self.worker_blocked.notified()).await;
        }
    }

    /// Clears the worker's wait, so that it does not delay the next process.
    pub(crate) fn process_ended(&self) {
        self.state.lock().blocked_until = None;
    }

    fn lookup_time(&self) -> Duration {
        self.state.lock().slow_lookup
    }

    /// The number of syncs so far.
    pub(crate) fn syncs(&self) -> u64 {
        self.syncs.load(Ordering::Relaxed)
    }

    /// A read that misses the page cache.
    fn read(&self) {
        self.wait(self.healthy_sync / 2);
    }

    fn sync(&self) {
        self.syncs.fetch_add(1, Ordering::Relaxed);
        let State { slow_sync, slow_sync_until, .. } = *self.state.lock();
        let start = Instant::now() + JOB_TIME.get().unwrap_or_default();
        let is_slow = slow_sync_until.is_none_or(|end| start < end);
        let slow = if is_slow { slow_sync } else { Duration::ZERO };
        let factor = self.stream.lock().gen_range(0.5..1.5);
        self.wait(self.healthy_sync.mul_f64(factor) + slow);
    }

    fn change(&self) {
        self.wait(self.healthy_sync / CHANGES_PER_SYNC);
    }

    fn wait(&self, time: Duration) {
        if let Some(so_far) = JOB_TIME.get() {
            return JOB_TIME.set(Some(so_far.max(self.stall_left()) + time));
        }
        let mut state = self.state.lock();
        let from = state.blocked_until.max(state.stalled_until).max(Some(Instant::now()));
        state.blocked_until = from.map(|from| from + time);
        Handle::current().pause(self.node);
        self.worker_blocked.notify_one();
    }

    /// Long enough for a request, and sometimes an election, to come between two steps of a job.
    fn pause(&self) -> Duration {
        Duration::from_millis(1 << self.stream.lock().gen_range(0..8))
    }

    fn stall_left(&self) -> Duration {
        time_until(self.state.lock().stalled_until)
    }
}

fn time_until(moment: Option<Instant>) -> Duration {
    moment.map_or(Duration::ZERO, |moment| moment.saturating_duration_since(Instant::now()))
}

/// Long enough for other requests to queue for a shard's lock, and short enough for the queue to drain.
const RARE_LONG_WORK: Duration = Duration::from_millis(10);

/// The blocking pools of all machines.
struct Pool;

impl Pool {
    /// Waits on the current machine for the time that `time` gives, or until the machine is healthy again.
    fn wait(time: impl FnOnce(&Latency) -> Duration) -> BoxFuture<'static, ()> {
        let node = madsim::plugin::node();
        let machine = MACHINES.with_borrow(|machines| machines.get(&node).cloned());
        let wait = machine.map(|machine| (time(&machine), machine));
        Box::pin(async move {
            if let Some((time, machine)) = wait.filter(|(time, _)| !time.is_zero()) {
                let _ = timeout(time, machine.healed.notified()).await;
            }
        })
    }
}

impl DeviceModel for Pool {
    fn queue(&self) -> BoxFuture<'static, ()> {
        // Either order occurs: the job takes effect and its result is late, or it takes effect late.
        Self::wait(|machine| {
            let is_late = machine.stream.lock().gen_bool(0.5);
            match is_late {
                false => Duration::ZERO,
                true if rarely!("a prepared job starts late") => {
                    machine.stall_left() + machine.pause()
                }
                true => machine.stall_left() + machine.healthy_sync,
            }
        })
    }

    fn run(&self, job: &mut dyn FnMut()) -> BoxFuture<'static, ()> {
        JOB_TIME.set(Some(Duration::ZERO));
        job();
        let time = JOB_TIME.take().unwrap_or_default();
        Self::wait(
            |machine| if rarely!("a job is finished late") { time + machine.pause() } else { time },
        )
    }

    fn long_work(&self) -> BoxFuture<'static, ()> {
        Self::wait(|machine| match machine.state.lock().long_work {
            Duration::ZERO if rarely!("long work takes time") => RARE_LONG_WORK,
            time => time,
        })
    }

    fn preemption(&self) -> BoxFuture<'static, ()> {
        Self::wait(|machine| match machine.state.lock().preemption_max {
            Duration::ZERO if rarely!("a thread is preempted") => machine.pause(),
            Duration::ZERO => Duration::ZERO,
            at_most => at_most.mul_f64(machine.stream.lock().gen_range(0.25..1.0)),
        })
    }
}
