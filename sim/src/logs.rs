//! What nodes log. People see it when they ask for it (`RUST_LOG`); and stories read what an operator has to be
//! told, which is in no answer and no metric.

use std::{cell::RefCell, collections::BTreeSet, fmt, io::stderr, ops::Range};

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

/// The module that logs truncations.
const FOLLOWERS: &str = "broker::partition::truncation";

// A run of the simulator has a thread of its own.
thread_local! {
    static TRUNCATIONS: RefCell<Vec<Truncation>> = const { RefCell::new(Vec::new()) };
    static WARNINGS: RefCell<BTreeSet<String>> = const { RefCell::new(BTreeSet::new()) };
}

/// Whoever listens to nodes, to be set on the thread of a run. Not to be made there: the first hash map of a
/// thread decides how all others of it are ordered, and must belong to the simulated world.
#[must_use]
pub fn listener() -> Dispatch {
    // Silent unless asked: a node that is killed complains a lot.
    let filter = std::env::var("RUST_LOG").unwrap_or_else(|_| "off".to_owned());
    let for_people = layer().with_writer(stderr).without_time().with_ansi(false);
    let of_followers = Targets::new().with_target(FOLLOWERS, LevelFilter::INFO);
    let subscriber = registry()
        .with(for_people.with_filter(EnvFilter::new(filter)))
        .with(Listener.with_filter(of_followers));
    Dispatch::new(subscriber)
}

/// What any broker says to have cut off its log of a partition, in the order of their saying so.
#[must_use]
pub fn truncations_of(partition: &TopicPartition) -> Vec<Range<Offset>> {
    let name = partition.to_string();
    TRUNCATIONS.with_borrow(|all| {
        let own = all.iter().filter(|truncation| truncation.partition == name);
        own.map(|truncation| Offset(truncation.to)..Offset(truncation.from)).collect()
    })
}

/// Whether any broker has warned of records that are lost in a partition.
#[must_use]
pub fn warn_of_losses(partition: &TopicPartition) -> bool {
    WARNINGS.with_borrow(|all| all.contains(&partition.to_string()))
}

/// A line that says that a log was cut: it ended at `from`, and ends at `to`.
#[derive(Debug, Default)]
struct Truncation {
    message: String,
    partition: String,
    from: i64,
    to: i64,
}

impl Visit for Truncation {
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

struct Listener;

impl<S: Subscriber> Layer<S> for Listener {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut line = Truncation::default();
        event.record(&mut line);
        if line.message == "truncated" {
            TRUNCATIONS.with_borrow_mut(|all| all.push(line));
        } else if line.message.starts_with("records are lost") {
            WARNINGS.with_borrow_mut(|all| all.insert(line.partition));
        }
    }
}
