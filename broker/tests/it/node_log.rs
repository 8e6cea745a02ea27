//! Captures a node's log output for assertions.

use std::{
    fmt,
    io::{self, Write},
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};

use tokio::time::{Instant, sleep};
use tracing::Dispatch;

/// The limit for an expected log line to appear.
const LINE_TIME_MAX: Duration = Duration::from_secs(60);

/// The log output of one node, across its restarts.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeLog {
    text: Arc<Mutex<String>>,
    /// Replaces the default filter.
    filter: Arc<OnceLock<String>>,
}

impl NodeLog {
    /// Forgets the lines so far.
    pub(crate) fn clear(&self) {
        self.text.lock().unwrap().clear();
    }

    /// Captures every level of every logger, from the node's next start.
    pub(crate) fn trace_everything(&self) {
        self.filter.get_or_init(|| "trace".to_owned());
    }

    /// Captures every level of one module and nothing else, from the node's next start.
    pub(crate) fn trace_only(&self, module: &str) {
        self.filter.get_or_init(|| format!("{module}=trace"));
    }

    /// Returns a thread-start hook that sends the thread's log output here.
    pub(crate) fn thread_start_hook(&self) -> impl Fn() + Send + Sync + 'static {
        let log = self.clone();
        let subscriber = tracing_subscriber::fmt()
            .with_env_filter(self.filter.get().map_or("info,openraft=error", String::as_str))
            .with_ansi(false)
            .with_writer(move || log.clone())
            .finish();
        let dispatch = Dispatch::new(subscriber);
        // Leak the guard, so that the subscriber stays set until the thread exits.
        move || std::mem::forget(tracing::dispatcher::set_default(&dispatch))
    }

    /// Waits for a line that contains all of `words`, and returns it.
    pub(crate) async fn wait_for_line(&self, words: &[&str]) -> String {
        let deadline = Instant::now() + LINE_TIME_MAX;
        loop {
            if let Some(line) = self.find_line(words) {
                return line;
            }
            assert!(Instant::now() < deadline, "no line with {words:?} in\n{self}");
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Returns the first line that contains all of `words`.
    pub(crate) fn find_line(&self, words: &[&str]) -> Option<String> {
        let text = self.text.lock().unwrap();
        let line = text.lines().find(|line| words.iter().all(|word| line.contains(word)));
        line.map(str::to_owned)
    }

    /// Asserts that this node has not logged any fencing.
    pub(crate) fn assert_no_fencing(&self) {
        assert_eq!(self.find_line(&["fenced"]), None);
    }
}

impl fmt::Display for NodeLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text.lock().unwrap())
    }
}

impl Write for NodeLog {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.text.lock().unwrap().push_str(&String::from_utf8_lossy(bytes));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
