//! Prints the nodes' log lines and the supervisor's notes, each with its node.
//!
//! A thread of its own writes them, so that a reader who has stopped reading blocks neither a
//! request for a fault nor the cluster's end.
#![allow(clippy::disallowed_methods)] // A thread blocks on a pipe; this code is not simulated.

use std::{fmt, io, sync::Arc, thread, time::Duration};

use testkit::LogSink;
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};

use super::super::logging::{LogFormat, json_of_node};

/// The maximum number of queued lines. Further ones are dropped.
const LINES_MAX: usize = 65_536;

/// How long the last lines may take to be written.
const FINISH_TIME_MAX: Duration = Duration::from_secs(2);

enum Item {
    Line(Option<u16>, String),
    Finish(oneshot::Sender<()>),
}

pub(super) struct Printer(mpsc::Sender<Item>);

impl Printer {
    pub(super) fn start(mut output: Box<dyn io::Write + Send>) -> Self {
        let (items, mut queue) = mpsc::channel(LINES_MAX);
        thread::spawn(move || {
            while let Some(item) = queue.blocking_recv() {
                let _best_effort = match (item, LogFormat::current()) {
                    (Item::Finish(finished), _) => return drop(finished),
                    (Item::Line(node, text), LogFormat::Text) => {
                        writeln!(output, "{} {text}", Prefix(node))
                    }
                    (Item::Line(node, text), LogFormat::Json) => {
                        writeln!(output, "{}", json_of_node(node, &text))
                    }
                };
            }
        });
        Self(items)
    }

    /// Prints a line about one node, or about the cluster.
    pub(super) fn notes(&self) -> impl Fn(Option<u16>, String) + use<> {
        let items = self.0.clone();
        move |node, text| drop(items.try_send(Item::Line(node, text)))
    }

    pub(super) fn log_sink(&self) -> LogSink {
        let print = self.notes();
        Arc::new(move |node, text| print(Some(node), text))
    }

    /// Waits until the queued lines are written.
    pub(super) async fn finish(self) {
        let (finished, has_finished) = oneshot::channel();
        let finishing = async {
            let _queued = self.0.send(Item::Finish(finished)).await;
            has_finished.await
        };
        let _best_effort = timeout(FINISH_TIME_MAX, finishing).await;
    }
}

/// The prefix of a line.
struct Prefix(Option<u16>);

impl fmt::Display for Prefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use anstyle::AnsiColor::{BrightBlue, Cyan, Green, Magenta, Yellow};
        let Some(node) = self.0 else { return f.write_str("faults |") };
        let colours = [Cyan, Magenta, Yellow, Green, BrightBlue];
        let colour = colours[usize::from(node - 1) % colours.len()].on_default();
        write!(f, "{colour}node {node} |{colour:#}")
    }
}
