//! The blocking pool: work that waits for a device runs here, never on an async worker.
//!
//! In production this is tokio's pool. A simulation has no threads, so it installs a
//! [`DeviceModel`] that assigns each job a simulated duration; other tasks run meanwhile.

use std::{
    any::Any,
    cell::RefCell,
    marker::PhantomData,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use futures_util::future::BoxFuture;
use tokio::task::{JoinError, JoinHandle};

/// A model of how long blocking jobs take on the current task's node.
pub trait DeviceModel: Send + Sync {
    /// Returns the queueing delay before a job runs.
    fn queue(&self) -> BoxFuture<'static, ()>;

    /// Runs a job, and returns the delay that stands for its device I/O.
    fn run(&self, job: &mut dyn FnMut()) -> BoxFuture<'static, ()>;

    /// Returns the time of a long computation, which in production leaves the async workers.
    fn long_work(&self) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }

    /// Returns the time for which the current task's thread is preempted.
    fn preemption(&self) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }
}

thread_local! {
    static MODEL: RefCell<Option<Arc<dyn DeviceModel>>> = const { RefCell::new(None) };
}

/// Applies a model to all jobs that this thread spawns from now on.
pub fn install(model: Arc<dyn DeviceModel>) {
    MODEL.set(Some(model));
}

/// In a simulation, the delay that stands for a long computation on another thread.
pub fn simulated_long_work() -> Option<BoxFuture<'static, ()>> {
    MODEL.with_borrow(Clone::clone).map(|model| model.long_work())
}

/// Marks a state that the node's other threads can see, although this task does not yield. A
/// simulation lets other tasks run here. In production it does nothing.
pub async fn preemption_point() {
    if let Some(model) = MODEL.with_borrow(Clone::clone) {
        model.preemption().await;
    }
}

/// Starts a job that blocks its thread. It runs to its end even if the handle is dropped.
pub fn spawn<T: Send + 'static>(job: impl FnOnce() -> T + Send + 'static) -> Job<T> {
    Job { task: spawn_boxed(Box::new(|| Box::new(job()))), result: PhantomData }
}

/// With the result's type erased, all jobs share one instance of the runtime's task code.
type AnyResult = Box<dyn Any + Send>;

/// The handle of a job. It completes with the job's result.
#[derive(Debug)]
pub struct Job<T> {
    task: JoinHandle<AnyResult>,
    result: PhantomData<fn() -> T>,
}

impl<T: 'static> Future for Job<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let result = ready!(Pin::new(&mut self.task).poll(cx))?;
        let Ok(result) = result.downcast() else { unreachable!("`spawn` boxes a T") };
        Poll::Ready(Ok(*result))
    }
}

#[allow(deprecated, reason = "the simulator deprecates spawn_blocking, and installs a model")]
fn spawn_boxed(job: Box<dyn FnOnce() -> AnyResult + Send>) -> JoinHandle<AnyResult> {
    let Some(model) = MODEL.with_borrow(Clone::clone) else {
        return tokio::task::spawn_blocking(job);
    };
    tokio::spawn(async move {
        model.queue().await;
        let (mut job, mut result) = (Some(job), None);
        let device_time = model.run(&mut || result = job.take().map(|job| job()));
        device_time.await;
        result.expect("the model runs the job once")
    })
}

/// Runs a job and waits for its result. A panic in the job continues in the caller.
pub async fn run<T: Send + 'static>(job: impl FnOnce() -> T + Send + 'static) -> T {
    match spawn(job).await {
        Ok(result) => result,
        Err(error) if error.is_panic() => panic!("a blocking job panicked"),
        // The runtime is shutting down, and drops the caller next.
        Err(_) => std::future::pending().await,
    }
}
