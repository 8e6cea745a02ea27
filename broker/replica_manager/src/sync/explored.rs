//! Runs a test under many schedules of its threads, with shuttle.
//!
//! Shuttle's own types panic outside its runs, so these wrap the real ones and add the switches. Each
//! `shuttle::future::spawn` is a thread, and one more thread runs tokio's tasks and the blocking jobs.
//! No timer fires, so a lost wakeup ends at the step limit, like a deadlock.

use std::{
    cell::Cell,
    ops::{Deref, DerefMut},
    sync::{self, Arc, PoisonError, TryLockError, atomic},
    time::Duration,
};

use controller::blocking::{self, DeviceModel};
use futures_util::future::BoxFuture;
use shuttle::{
    Config, FailurePersistence, MaxSteps, Runner,
    scheduler::{PctScheduler, RandomScheduler},
    thread,
};

/// The schedules that each of the two schedulers tries, unless `OTTLA_SCHEDULES` is set.
const SCHEDULES: usize = 100;

/// PCT finds the races that need fewer preemptions than this.
const PCT_DEPTH: usize = 4;

/// Many times the steps of a test that ends.
const STEPS_MAX: usize = 200_000;

// Shuttle's threads are coroutines, so they share these.
thread_local! {
    static MAY_SWITCH: Cell<bool> = const { Cell::new(false) };
    static LOCKS_HELD: Cell<usize> = const { Cell::new(0) };
}

/// Runs `test` under the same pseudo-random schedules in every call.
pub(crate) fn explore<F: Future<Output = ()> + 'static>(test: fn() -> F) {
    let schedules = std::env::var("OTTLA_SCHEDULES").map_or(SCHEDULES, |it| it.parse().unwrap());
    let mut config = Config::new();
    config.stack_size = 2 << 20;
    config.max_steps = MaxSteps::FailAfter(STEPS_MAX);
    config.failure_persistence = FailurePersistence::None;
    blocking::install(Arc::new(Pool));
    let run = move || {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder.enable_time().start_paused(true).build().unwrap().block_on(async {
            MAY_SWITCH.set(true);
            let test = shuttle::future::spawn_local(test());
            while !test.is_finished() {
                tokio::task::yield_now().await;
                thread::yield_now();
            }
            MAY_SWITCH.set(false);
        });
    };
    Runner::new(RandomScheduler::new_from_seed(1, schedules), config.clone()).run(run);
    Runner::new(PctScheduler::new_from_seed(1, PCT_DEPTH, schedules), config).run(run);
}

fn may_switch() -> bool {
    MAY_SWITCH.get() && !std::thread::panicking()
}

fn switch() {
    if may_switch() {
        // Unlike a yield, this keeps the thread's priority.
        thread::sleep(Duration::ZERO);
    }
}

/// Runs each blocking job in one step, while no lock is held: `NoWaitScope` cannot tell coroutines apart.
struct Pool;

impl DeviceModel for Pool {
    fn queue(&self) -> BoxFuture<'static, ()> {
        Box::pin(tokio::task::yield_now())
    }

    fn run(&self, job: &mut dyn FnMut()) -> BoxFuture<'static, ()> {
        while LOCKS_HELD.get() > 0 {
            thread::yield_now();
        }
        MAY_SWITCH.set(false);
        job();
        MAY_SWITCH.set(true);
        self.queue()
    }
}

/// A value with a switch before each use.
#[derive(Debug, Default)]
pub(crate) struct Switching<T>(T);

pub(crate) type AtomicBool = Switching<atomic::AtomicBool>;
pub(crate) type AtomicI64 = Switching<atomic::AtomicI64>;
pub(crate) type Mutex<T> = Switching<sync::Mutex<T>>;
pub(crate) type Notify = Switching<tokio::sync::Notify>;

impl<T> Deref for Switching<T> {
    type Target = T;

    fn deref(&self) -> &T {
        switch();
        &self.0
    }
}

impl AtomicI64 {
    pub(crate) fn new(value: i64) -> Self {
        Self(value.into())
    }
}

impl<T> Mutex<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(value.into())
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        self.lock_or_reset(|_| {})
    }

    /// A panic has already failed the test.
    pub(crate) fn lock_or_reset(&self, _reset: impl FnOnce(&mut T)) -> MutexGuard<'_, T> {
        switch();
        while may_switch() && matches!(self.0.try_lock(), Err(TryLockError::WouldBlock)) {
            thread::yield_now();
        }
        LOCKS_HELD.set(LOCKS_HELD.get() + 1);
        MutexGuard(self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

pub(crate) struct MutexGuard<'a, T>(sync::MutexGuard<'a, T>);

impl<T> Deref for MutexGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> DerefMut for MutexGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}

impl<T> Drop for MutexGuard<'_, T> {
    fn drop(&mut self) {
        LOCKS_HELD.set(LOCKS_HELD.get() - 1);
    }
}

#[test]
#[should_panic(expected = "exceeded max_steps")]
fn wakeup_between_a_check_and_a_wait_is_found() {
    explore(|| async {
        let shared = Arc::<(Mutex<bool>, Notify)>::default();
        let other = Arc::clone(&shared);
        let setting = shuttle::future::spawn(async move {
            *other.0.lock() = true;
            other.1.notify_waiters();
        });
        if !*shared.0.lock() {
            shared.1.notified().await;
        }
        setting.await.unwrap();
    });
}
