//! Holds one message, task, disk call or upload, while everything else runs.
//!
//! A [`Hold`] is armed with a [`Subject`], catches the next one that passes, and keeps it until it is
//! dropped. Without a hold, nothing here waits or draws a random number.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    future::poll_fn,
    net::IpAddr,
    task::{Poll, Waker},
};

use controller::blocking::DeviceModel;
use futures_util::future::BoxFuture;
use madsim::task::NodeId;
use tokio::gate::{self, TaskNumber};

// Each run has its own thread.
thread_local! {
    static HOLDS: RefCell<BTreeMap<HoldId, State>> = RefCell::default();
    static CREATED: Cell<u64> = const { Cell::new(0) };
}

/// The thing that a hold waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subject {
    /// A segment from a machine, on a connection to this server port. Later ones queue behind it.
    Sent { by: IpAddr, port: u16 },
    /// Likewise, a segment to a machine.
    Received { by: IpAddr, port: u16 },
    /// A task at an `await`. Without a number, it is the node's next task to run.
    Task { node: NodeId, address: IpAddr, number: Option<TaskNumber> },
    /// A job on the blocking pool, before it takes effect.
    JobStart(NodeId),
    /// The result of a job that has taken effect.
    JobResult(NodeId),
    /// A write to the bucket, before it is sent.
    Upload(NodeId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HoldId(u64);

#[derive(Default)]
struct State {
    /// `None` until the hold is armed.
    subject: Option<Subject>,
    /// The waker of the task that waits for the release, once the subject is caught.
    caught: Option<Waker>,
}

/// A hold. Dropping it releases its subject.
#[derive(Debug)]
#[must_use]
pub(crate) struct Hold(HoldId);

impl Hold {
    /// Creates a hold that is not armed yet.
    pub(crate) fn create() -> Self {
        gate::install(may_run);

        let id = HoldId(CREATED.replace(CREATED.get() + 1));
        HOLDS.with_borrow_mut(|holds| holds.insert(id, State::default()));
        Self(id)
    }

    pub(crate) fn id(&self) -> HoldId {
        self.0
    }

    /// Whether it holds its subject now.
    pub(crate) fn has_caught(&self) -> bool {
        HOLDS.with_borrow(|holds| holds.get(&self.0).is_some_and(|state| state.caught.is_some()))
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        release(|id, _| id == self.0);
    }
}

impl HoldId {
    /// Arms the hold, unless it is armed or released. A marker may call this under any lock.
    pub(crate) fn arm(self, subject: Subject) {
        HOLDS.with_borrow_mut(|holds| {
            if let Some(state) = holds.get_mut(&self) {
                state.subject.get_or_insert(subject);
            }
        });
    }
}

/// Waits while a hold keeps the caller, which is each of these subjects. Returns whether one did.
pub(crate) async fn pass(subjects: &[Subject]) -> bool {
    let is_waiting = |state: &State| {
        state.caught.is_none() && state.subject.is_some_and(|subject| subjects.contains(&subject))
    };
    let found = HOLDS
        .with_borrow(|holds| holds.iter().find(|(_, state)| is_waiting(state)).map(|(id, _)| *id));
    let Some(id) = found else { return false };

    poll_fn(|context| {
        HOLDS.with_borrow_mut(|holds| {
            let Some(state) = holds.get_mut(&id) else { return Poll::Ready(true) };
            state.caught = Some(context.waker().clone());
            Poll::Pending
        })
    })
    .await
}

/// Releases the tasks of a machine before their holds end.
pub(crate) fn release_tasks_of(machine: IpAddr) {
    release(
        |_, state| matches!(state.subject, Some(Subject::Task { address, .. }) if address == machine),
    );
}

fn release(is_released: impl Fn(HoldId, &State) -> bool) {
    // Destructors call this, also while the thread ends.
    let released = HOLDS.try_with(|holds| {
        let mut holds = holds.borrow_mut();
        let released = holds.extract_if(.., |id, state| is_released(*id, state));
        released.filter_map(|(_, state)| state.caught).collect::<Vec<_>>()
    });
    released.into_iter().flatten().for_each(Waker::wake);
}

/// The gate of all tasks.
fn may_run(task: TaskNumber, waker: &Waker) -> bool {
    HOLDS.with_borrow_mut(|holds| {
        for state in holds.values_mut() {
            if let Some(Subject::Task { node, number, .. }) = &mut state.subject
                && *node == madsim::plugin::node()
                && *number.get_or_insert(task) == task
            {
                state.caught = Some(waker.clone());
                return false;
            }
        }
        true
    })
}

/// A model of the blocking pool whose jobs can be held.
pub(crate) struct HoldableJobs<M>(pub(crate) M);

impl<M: DeviceModel> DeviceModel for HoldableJobs<M> {
    fn queue(&self) -> BoxFuture<'static, ()> {
        pass_after(self.0.queue(), Subject::JobStart(madsim::plugin::node()))
    }

    fn run(&self, job: &mut dyn FnMut()) -> BoxFuture<'static, ()> {
        pass_after(self.0.run(job), Subject::JobResult(madsim::plugin::node()))
    }

    fn long_work(&self) -> BoxFuture<'static, ()> {
        self.0.long_work()
    }

    fn preemption(&self) -> BoxFuture<'static, ()> {
        self.0.preemption()
    }
}

fn pass_after(delay: BoxFuture<'static, ()>, subject: Subject) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        delay.await;
        pass(&[subject]).await;
    })
}
