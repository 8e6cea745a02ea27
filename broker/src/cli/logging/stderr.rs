//! The log subscriber: a filter that follows the process's levels, and the lines on standard error.
//!
//! Each change of a level makes `tracing` recompute which statements are enabled. A disabled
//! statement therefore costs one atomic load, as with a fixed filter.

use std::{
    io::{self, Write as _},
    sync::{
        OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use base::runtime::log_levels::{DATA_LOSS, Levels, LogLevels};
use protocol::sync::Mutex;
use tracing::{
    Event, Level, Metadata, Subscriber,
    level_filters::LevelFilter,
    span::{Attributes, Id},
    subscriber::{Interest, set_global_default},
};
use tracing_subscriber::{
    EnvFilter, Layer,
    fmt::{
        format::Writer,
        time::{FormatTime as _, SystemTime},
    },
    layer::{Context, SubscriberExt as _},
    registry::LookupSpan,
    reload,
};

use super::{
    LogFormat,
    bursts::Bursts,
    line::{Fields, LogLine},
    repeats::Repeats,
};

/// The process's log output.
#[derive(Debug)]
pub(super) struct Stderr {
    pub(super) format: LogFormat,
    has_colours: bool,
    limits: Mutex<(Bursts, Repeats)>,
    /// Whether the process was asked to stop.
    pub(super) is_stopping: AtomicBool,
}

static STDERR: OnceLock<Stderr> = OnceLock::new();

impl Stderr {
    /// Opens the process's log output. Only the first call decides the format.
    pub(super) fn open(format: LogFormat) -> &'static Self {
        STDERR.get_or_init(|| Self {
            format,
            // Colours only on terminals, and not if NO_COLOR is set.
            has_colours: anstream::AutoStream::choice(&io::stderr())
                != anstream::ColorChoice::Never,
            limits: Mutex::default(),
            is_stopping: AtomicBool::new(false),
        })
    }

    pub(super) fn opened() -> Option<&'static Self> {
        STDERR.get()
    }

    /// Sends the process's log here.
    ///
    /// # Errors
    /// The filter is malformed, or the process has a subscriber already.
    pub(super) fn subscribe(&'static self, filter: &str) -> Result<(), String> {
        let levels = Levels::new(filter);
        let parsed = EnvFilter::try_new(levels.filter());
        let (layer, handle) =
            reload::Layer::new(parsed.map_err(|error| format!("--log {filter}: {error}"))?);
        let subscriber = tracing_subscriber::registry().with(Output(self)).with(layer);
        set_global_default(subscriber).map_err(|error| error.to_string())?;
        // A reload fails only if the subscriber is gone, and a global one is never dropped.
        let reload = move |filter: &str| drop(handle.reload(EnvFilter::new(filter)));
        LogLevels::install(levels, Box::new(reload));
        Ok(())
    }

    /// Writes a line, whatever the levels are.
    pub(super) fn write(&self, line: &LogLine) {
        let text = match self.format {
            LogFormat::Text => line.text(&now(), self.has_colours),
            LogFormat::Json => line.json(&now()),
        };
        // One write, so that the lines of two threads do not mix. Standard error may be closed.
        let _ = io::stderr().write_all((text + "\n").as_bytes());
    }

    /// Writes the summaries that the two functions return, unless their level was turned off meanwhile.
    pub(super) fn summarise(
        &self,
        end_bursts: fn(&mut Bursts) -> Vec<LogLine>,
        end_repeats: fn(&mut Repeats) -> Vec<LogLine>,
    ) {
        let summaries = {
            let (bursts, repeats) = &mut *self.limits.lock();
            [end_bursts(bursts), end_repeats(repeats)].concat()
        };
        for line in summaries.iter().filter(|line| line.level <= level_of(line.target)) {
            self.write(line);
        }
    }
}

/// The current time in RFC 3339.
pub(super) fn now() -> String {
    let mut time = String::new();
    let _infallible = SystemTime.format_time(&mut Writer::new(&mut time));
    time
}

fn level_of(target: &str) -> LevelFilter {
    LogLevels::installed().map_or(LevelFilter::INFO, |levels| levels.of_target(target))
}

/// Whether a statement's lines may be summarised while its logger has this level.
fn may_summarise(statement: &str, line: Level, logger: LevelFilter) -> bool {
    // A line above its logger's level was selected by a span or a field of `--log`.
    statement != DATA_LOSS && logger < LevelFilter::DEBUG && line <= logger
}

/// Whether a line at a node's stop is only noise. Openraft's tasks log an error for each channel that its
/// shutdown has closed, and the controller itself reports a failure of Raft.
fn is_shutdown_noise(target: &str, logger: LevelFilter) -> bool {
    target.starts_with("openraft") && logger <= LevelFilter::ERROR
}

/// The layer behind the filter.
struct Output(&'static Stderr);

/// A span's name and fields, kept in its extensions.
struct SpanText(String);

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for Output {
    fn register_callsite(&self, statement: &'static Metadata<'static>) -> Interest {
        if let Some(levels) = LogLevels::installed().filter(|_| statement.is_event()) {
            levels.register(statement.target());
        }
        Interest::always()
    }

    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        let Some(span) = context.span(id) else { return };
        let mut fields = Fields::default();
        attributes.record(&mut fields);
        let text = match fields.to_string() {
            fields if fields.is_empty() => span.name().to_owned(),
            fields => format!("{}{{{fields}}}", span.name()),
        };
        span.extensions_mut().insert(SpanText(text));
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let mut line = LogLine::of(event);
        if self.0.is_stopping.load(Ordering::Relaxed)
            && is_shutdown_noise(line.target, level_of(line.target))
        {
            return;
        }
        if let Some(scope) = context.event_scope(event) {
            let mut spans = Vec::new();
            for span in scope.from_root() {
                spans.extend(span.extensions().get::<SpanText>().map(|text| text.0.clone()));
            }
            line.spans = spans.join(":");
        }
        let statement = event.metadata().name();
        let admitted = match may_summarise(statement, line.level, level_of(line.target)) {
            true => {
                let (bursts, repeats) = &mut *self.0.limits.lock();
                bursts.admit(statement, line).and_then(|line| repeats.admit(statement, line))
            }
            false => Some(line),
        };
        if let Some(line) = admitted {
            self.0.write(&line);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_openraft_at_its_default_level_is_silent_during_a_stop() {
        assert!(is_shutdown_noise("openraft::core::heartbeat::worker", LevelFilter::ERROR));
        assert!(!is_shutdown_noise("openraft::core", LevelFilter::INFO));
        assert!(!is_shutdown_noise("controller::raft", LevelFilter::ERROR));
    }

    #[test]
    fn data_loss_and_loggers_at_debug_are_never_summarised() {
        assert!(may_summarise("event a.rs:1", Level::WARN, LevelFilter::INFO));
        assert!(!may_summarise("event a.rs:1", Level::WARN, LevelFilter::DEBUG));
        assert!(!may_summarise(DATA_LOSS, Level::WARN, LevelFilter::INFO));
    }
}
