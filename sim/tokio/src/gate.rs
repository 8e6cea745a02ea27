//! Lets the simulator stop one task while all others run. Madsim can only pause a whole node.
//!
//! The gate sees the tasks of [`crate::spawn`], but not those of a runtime's `Handle`.

use std::{
    cell::Cell,
    future::poll_fn,
    pin::Pin,
    task::{Poll, Waker},
};

/// Identifies a task within one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TaskNumber(u64);

/// Decides before each poll whether a task may run. If not, it must wake the task later.
pub type Gate = fn(TaskNumber, &Waker) -> bool;

// Each run has its own thread.
thread_local! {
    static GATE: Cell<Option<Gate>> = const { Cell::new(None) };
    static SPAWNED: Cell<u64> = const { Cell::new(0) };
    static CURRENT: Cell<Option<TaskNumber>> = const { Cell::new(None) };
}

/// Applies a gate to all tasks of this thread, also to those that have started.
pub fn install(gate: Gate) {
    GATE.set(Some(gate));
}

/// The task that is being polled, if the gate sees it.
#[must_use]
pub fn current_task() -> Option<TaskNumber> {
    CURRENT.get()
}

/// Polls a new task's future only while the gate lets it run.
pub(crate) fn gated<T>(
    mut future: Pin<Box<dyn Future<Output = T> + Send>>,
) -> impl Future<Output = T> + Send {
    let task = TaskNumber(SPAWNED.replace(SPAWNED.get() + 1));

    poll_fn(move |context| {
        if GATE.get().is_some_and(|may_run| !may_run(task, context.waker())) {
            return Poll::Pending;
        }

        CURRENT.set(Some(task));
        let poll = future.as_mut().poll(context);
        CURRENT.set(None);
        poll
    })
}
