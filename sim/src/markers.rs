//! Counts the coverage markers that a run reaches, and lets a fault wait for one.

use std::{cell::RefCell, collections::BTreeMap};

use madsim::task::NodeId;
use tokio::sync::oneshot;

use crate::entity::{Rng, Stream, draw_seed};

/// Stands for every marker. The less often the run has reached one, the likelier it is taken.
pub(crate) const ANY_RARE: &str = "any rare marker";

type Hit = (NodeId, &'static str);
type Waiter = (Box<dyn FnMut(&str) -> bool>, oneshot::Sender<Hit>);

// Each run has its own thread.
thread_local! {
    static COUNTS: RefCell<BTreeMap<&'static str, u64>> = RefCell::default();
    static WAITERS: RefCell<Vec<Waiter>> = RefCell::default();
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

/// How often the run has reached a marker so far.
pub(crate) fn count(marker: &str) -> u64 {
    COUNTS.with_borrow(|counts| counts.get(marker).copied().unwrap_or(0))
}

/// Runs a node's code for the simulator itself. Its markers are not counted, and trigger no fault.
pub(crate) fn muted<R>(work: impl FnOnce() -> R) -> R {
    protocol::coverage::listen(|_| {});
    let result = work();
    protocol::coverage::listen(on_reached);
    result
}

fn on_reached(marker: &'static str) {
    COUNTS.with_borrow_mut(|counts| *counts.entry(marker).or_default() += 1);
    let woken: Vec<_> = WAITERS
        .with_borrow_mut(|all| all.extract_if(.., |(is_wanted, _)| is_wanted(marker)).collect());
    for (_, waiter) in woken {
        let _timed_out = waiter.send((madsim::plugin::node(), marker));
    }
}

/// Waits until a node reaches a marker, or [`ANY_RARE`] one, and returns both. No simulated time passes
/// between the two, but the node runs on until its task yields.
pub(crate) async fn next(wanted: &str) -> Option<Hit> {
    next_where(wanted, |_| true).await
}

/// Like [`next`], for a node that `accepts` returns true for. It is called within the marker, under any
/// lock, and perhaps once more after the caller has stopped waiting.
pub(crate) async fn next_where(
    wanted: &str,
    mut accepts: impl FnMut(NodeId) -> bool + 'static,
) -> Option<Hit> {
    let (wanted, (sender, receiver)) = (wanted.to_owned(), oneshot::channel());
    let mut stream = (wanted == ANY_RARE).then(|| Stream::new(draw_seed()));
    let mut is_marker = move |marker: &str| match &mut stream {
        // A chance of one in n for the nth hit would give each marker the same share.
        Some(stream) => stream.gen_range(0..2 * count(marker) * count(marker).isqrt().isqrt()) == 0,
        None => marker == wanted,
    };
    let is_wanted = move |marker: &str| is_marker(marker) && accepts(madsim::plugin::node());

    WAITERS.with_borrow_mut(|all| {
        all.retain(|(_, waiter)| !waiter.is_closed());
        all.push((Box::new(is_wanted), sender));
    });
    receiver.await.ok()
}
