//! The protocol between `testkit` and the node processes that it starts.
//!
//! The node prints one line once it is serving. It stops when its standard input closes, so it
//! never outlives its parent, even if the parent is killed.
#![allow(clippy::disallowed_methods)] // A thread blocks on a pipe; this code is not simulated.

use std::io;

use tokio::sync::oneshot;

/// Returns when standard input is closed. Any input is discarded.
pub(super) async fn wait_for_stdin_close() {
    let (closed, is_closed) = oneshot::channel();
    // A detached thread: the read may block forever, and must not delay the process's exit.
    std::thread::spawn(move || {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        let _ = closed.send(());
    });
    // An error means that the thread panicked. The parent can no longer be watched, so stop too.
    let _ = is_closed.await;
}
