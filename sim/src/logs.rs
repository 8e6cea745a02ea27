//! Captures the nodes' log output. `RUST_LOG` prints it, and scenarios check the lines that report
//! events which appear in no response or metric.

use std::{cell::RefCell, collections::BTreeSet, fmt, io::stderr, ops::Range};

use madsim::task::NodeId;
use protocol::{Offset, TopicPartition};
use tracing::{
    Dispatch, Event, Subscriber,
    field::{Field, Visit},
};
use tracing_subscriber::{
    EnvFilter, Layer,
    filter::{LevelFilter, Targets},
    fmt::layer,
    layer::{Context, SubscriberExt as _},
    registry,
};

use crate::{
    cpu::{self, CpuLayer},
    trace::now,
};

/// The module that logs truncations.
const TRUNCATION_TARGET: &str = "broker::replica_manager::partition::dropping";

/// The module that logs damage, and the starts of those messages.
const DAMAGE_TARGET: &str = "broker::replica_manager";
const DAMAGE_MESSAGES: [&str; 7] = [
    "no checkpoint confirms the log's end",
    "the log is damaged",
    "the log has lost synced records",
    "rebuilt a damaged file",
    "restored a damaged partition.metadata",
    "ignoring an unreadable checkpoint",
    "a moved log is missing",
];

// Each run has its own thread.
thread_local! {
    static TRUNCATIONS: RefCell<Vec<Line>> = const { RefCell::new(Vec::new()) };
    static WARNINGS: RefCell<BTreeSet<String>> = const { RefCell::new(BTreeSet::new()) };
    static DAMAGED_NODES: RefCell<BTreeSet<NodeId>> = const { RefCell::new(BTreeSet::new()) };
    static FALSE_DAMAGE: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Creates the subscriber to install on a run's thread.
///
/// Call this on another thread: a thread's first hash map seeds the order of all later ones, so it
/// must be created inside the simulation.
#[must_use]
pub(crate) fn listener() -> Dispatch {
    let captured = Targets::new()
        .with_target(DAMAGE_TARGET, LevelFilter::WARN)
        .with_target(TRUNCATION_TARGET, LevelFilter::INFO);
    // Printing is off by default, since injected faults cause many warnings. A filter for the whole
    // subscriber then also turns off the span that the executor enters at every poll.
    let Ok(filter) = std::env::var("RUST_LOG") else {
        return Dispatch::new(registry().with(CaptureLayer).with(captured));
    };
    let printer = layer().with_writer(stderr).without_time().with_ansi(false);
    let task_spans = Targets::new().with_target("madsim", LevelFilter::ERROR);
    let meter = filter.contains(cpu::REPORT_TARGET).then(|| CpuLayer.with_filter(task_spans));
    let subscriber = registry()
        .with(meter)
        .with(printer.with_filter(EnvFilter::new(filter)))
        .with(CaptureLayer.with_filter(captured));
    Dispatch::new(subscriber)
}

/// The offset ranges that brokers logged as truncated from a partition, in order.
#[must_use]
pub(crate) fn truncations_of(partition: &TopicPartition) -> Vec<Range<Offset>> {
    let name = partition.to_string();
    TRUNCATIONS.with_borrow(|all| {
        let own = all.iter().filter(|truncation| truncation.partition == name);
        own.map(|truncation| Offset(truncation.to)..Offset(truncation.from)).collect()
    })
}

/// Whether a broker has logged a warning about lost records in a partition.
#[must_use]
pub(crate) fn has_loss_warning(partition: &TopicPartition) -> bool {
    WARNINGS.with_borrow(|all| all.contains(&partition.to_string()))
}

/// Allows a node to report damage from now on.
pub(crate) fn expect_damage(node: NodeId) {
    DAMAGED_NODES.with_borrow_mut(|nodes| nodes.insert(node));
}

/// The first report of damage by a node whose disk was intact.
pub(crate) fn false_damage() -> Option<String> {
    FALSE_DAMAGE.with_borrow(Clone::clone)
}

fn is_false_alarm(message: &str, damaged: &BTreeSet<NodeId>) -> bool {
    match DAMAGE_MESSAGES.iter().any(|start| message.starts_with(start)) {
        true => !damaged.contains(&madsim::plugin::node()),
        false => damaged.is_empty() && message.starts_with("the leader lacks committed records"),
    }
}

/// The fields of a log line. A truncation goes from log end offset `from` to `to`.
#[derive(Debug, Default)]
struct Line {
    message: String,
    partition: String,
    from: i64,
    to: i64,
}

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let text = format!("{value:?}");
        match field.name() {
            "message" => self.message = text,
            "partition" => self.partition = text,
            "from" => self.from = text.parse().unwrap_or_default(),
            "to" => self.to = text.parse().unwrap_or_default(),
            _ => {}
        }
    }
}

struct CaptureLayer;

impl<S: Subscriber> Layer<S> for CaptureLayer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut line = Line::default();
        event.record(&mut line);
        if line.message == "truncated" {
            TRUNCATIONS.with_borrow_mut(|all| all.push(line));
        } else if line.message.starts_with("records are lost") {
            WARNINGS.with_borrow_mut(|all| all.insert(line.partition));
        } else if DAMAGED_NODES.with_borrow(|nodes| is_false_alarm(&line.message, nodes))
            && false_damage().is_none()
        {
            let (at, Line { partition, message, .. }) = (now().as_secs_f64(), line);
            FALSE_DAMAGE.set(Some(format!("at {at:.6}, of {partition:?}: {message}")));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::{DAMAGE_MESSAGES, DAMAGE_TARGET};

    fn read_all(path: &Path) -> String {
        match fs::read_dir(path) {
            Ok(entries) => entries.map(|entry| read_all(&entry.unwrap().path())).collect(),
            Err(_) => fs::read_to_string(path).unwrap(),
        }
    }

    /// `no-false-damage` would silently miss a reworded or moved message.
    #[test]
    fn broker_has_each_damage_message() {
        let sources = read_all(&Path::new("..").join(DAMAGE_TARGET.replace("::", "/")).join("src"));
        for message in DAMAGE_MESSAGES {
            assert!(sources.contains(&format!("\"{message}")), "{DAMAGE_TARGET} lacks {message:?}");
        }
    }
}
