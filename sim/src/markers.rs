//! Counts the coverage markers that a run reaches, and lets a fault wait for one.

use std::{cell::RefCell, collections::BTreeMap};

use madsim::task::NodeId;
use tokio::sync::oneshot;

// Each run has its own thread.
thread_local! {
    static COUNTS: RefCell<BTreeMap<&'static str, u64>> = RefCell::default();
    static WAITERS: RefCell<Vec<(String, oneshot::Sender<NodeId>)>> = RefCell::default();
}

/// Starts counting on this thread.
pub(crate) fn begin_run() {
    protocol::coverage::listen(on_reached);
}

/// Returns how often each marker was reached.
pub(crate) fn end_run() -> BTreeMap<&'static str, u64> {
    WAITERS.take();
    COUNTS.take()
}

fn on_reached(marker: &'static str) {
    COUNTS.with_borrow_mut(|counts| *counts.entry(marker).or_default() += 1);
    let woken: Vec<_> =
        WAITERS.with_borrow_mut(|all| all.extract_if(.., |(wanted, _)| wanted == marker).collect());
    for (_, waiter) in woken {
        let _timed_out = waiter.send(madsim::plugin::node());
    }
}

/// Waits until a node reaches the marker, and returns that node. No simulated time passes between
/// the two, but the node runs on until its task yields.
pub(crate) async fn next(marker: &str) -> Option<NodeId> {
    let (sender, receiver) = oneshot::channel();
    WAITERS.with_borrow_mut(|all| {
        all.retain(|(_, waiter)| !waiter.is_closed());
        all.push((marker.to_owned(), sender));
    });
    receiver.await.ok()
}
