//! Collapses bursts of per-partition log lines into one summary line.
//!
//! A full disk, a failover or a retention pass hits thousands of partitions, each on a task of its
//! own. No caller sees the whole event, so the lines are counted here, per log statement with a
//! `partition` field: the first few of a burst are written, and the rest become a summary.

use std::{
    collections::BTreeMap,
    fmt::{self, Write as _},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use metadata::PartitionSummary;
use tracing::{
    Event, Level, Subscriber, error,
    field::{Field, Visit},
    info, warn,
};
use tracing_subscriber::{Layer, layer::Context};

/// The event name of lines that are always written, because each reports lost records.
pub(crate) const DATA_LOSS: &str = "data loss";

/// How many lines of a burst are written in full.
const LINES_PER_BURST_MAX: usize = 3;

/// A burst ends after a whole tick without a line.
const TICK: Duration = Duration::from_secs(1);

/// A burst that goes on is summarised after this many ticks.
const TICKS_PER_BURST_MAX: u32 = 30;

/// The layer that suppresses the lines. Its clones share their counts.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct LogBursts {
    /// By event name, which is the file and line of the log statement.
    bursts: Arc<Mutex<BTreeMap<&'static str, Burst>>>,
}

#[derive(Debug)]
struct Burst {
    level: Level,
    written: usize,
    suppressed: PartitionSummary,
    last: Line,
    ticks: u32,
    is_active: bool,
}

impl LogBursts {
    /// Writes the summaries of bursts as they end. Never returns.
    pub async fn run(self) {
        loop {
            tokio::time::sleep(TICK).await;
            self.tick();
        }
    }

    /// Writes the summaries of all bursts, before the process exits.
    pub fn flush(&self) {
        let bursts = std::mem::take(&mut *self.bursts());
        bursts.values().for_each(Burst::summarise);
    }

    fn tick(&self) {
        let has_ended = |_: &&str, burst: &mut Burst| {
            burst.ticks += 1;
            !std::mem::take(&mut burst.is_active) || burst.ticks >= TICKS_PER_BURST_MAX
        };
        let ended: Vec<_> = self.bursts().extract_if(.., has_ended).collect();
        for (_, burst) in ended {
            burst.summarise();
        }
    }

    fn bursts(&self) -> MutexGuard<'_, BTreeMap<&'static str, Burst>> {
        self.bursts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S: Subscriber> Layer<S> for LogBursts {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let statement = event.metadata();
        if statement.fields().field("partition").is_none() || statement.name() == DATA_LOSS {
            return true;
        }
        let mut line = Line::default();
        event.record(&mut line);
        let mut bursts = self.bursts();
        let burst =
            bursts.entry(statement.name()).or_insert_with(|| Burst::new(*statement.level()));
        burst.is_active = true;
        if burst.written < LINES_PER_BURST_MAX {
            burst.written += 1;
            return true;
        }
        burst.suppressed.add(&line.partition);
        burst.last = line;
        false
    }
}

impl Burst {
    fn new(level: Level) -> Self {
        let (suppressed, last) = Default::default();
        Self { level, written: 0, suppressed, last, ticks: 0, is_active: true }
    }

    fn summarise(&self) {
        let Self { level, suppressed, last: Line { message, fields, .. }, .. } = self;
        let count @ 1.. = suppressed.count() else { return };
        let line = format!("{message}: {count} more times, for {suppressed}; the last:{fields}");
        match *level {
            Level::ERROR => error!("{line}"),
            Level::WARN => warn!("{line}"),
            _ => info!("{line}"),
        }
    }
}

/// The text of an event.
#[derive(Debug, Default)]
struct Line {
    message: String,
    partition: String,
    /// All fields but the message, each as ` name=value`.
    fields: String,
}

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        match field.name() {
            "message" => return self.message = format!("{value:?}"),
            "topic" => self.partition.insert_str(0, &format!("{value:?}-")),
            "partition" => self.partition += &format!("{value:?}"),
            _ => {}
        }
        let _infallible = write!(self.fields, " {field}={value:?}");
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    #[derive(Clone, Default)]
    struct Messages(Arc<Mutex<Vec<String>>>);

    impl<S: Subscriber> Layer<S> for Messages {
        fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
            let mut line = Line::default();
            event.record(&mut line);
            self.0.lock().unwrap().push(line.message);
        }
    }

    #[test]
    fn a_burst_is_a_few_lines_and_a_summary_but_data_loss_is_never_suppressed() {
        let (bursts, messages) = (LogBursts::default(), Messages::default());
        let subscriber = tracing_subscriber::registry().with(messages.clone()).with(bursts.clone());
        let _guard = tracing::subscriber::set_default(subscriber);
        let take = || std::mem::take(&mut *messages.0.lock().unwrap());
        let fail = |index: u32| warn!(topic = %"t", partition = index, errno = 28, "failed");

        (0..1000).for_each(fail);
        bursts.tick();
        assert_eq!(take(), ["failed"; LINES_PER_BURST_MAX]);
        bursts.tick();
        let summary = "failed: 997 more times, for t-3, t-4, t-5, t-6, t-7 and 992 more; \
                       the last: topic=t partition=999 errno=28";
        assert_eq!(take(), [summary]);

        fail(0);
        (0..10).for_each(|partition| warn!(name: DATA_LOSS, partition, "lost"));
        bursts.flush();
        assert_eq!(take().len(), 11);
    }
}
