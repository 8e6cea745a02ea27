//! Shows at intervals that long work is going on.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(30);

/// Runs `work`, and calls `show` from another thread twice a minute until it has ended.
pub fn while_running<T>(show: impl Fn() + Send, work: impl FnOnce() -> T) -> T {
    std::thread::scope(|scope| {
        let (_running, ended) = channel::<()>();
        scope.spawn(move || {
            while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                show();
            }
        });
        work()
    })
}
