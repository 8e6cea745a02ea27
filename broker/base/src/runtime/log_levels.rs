//! The process's log levels, which an operator changes at run time through `broker-loggers`.
//!
//! A logger is a module path with dots, such as `broker.network`, because kafka-configs.sh refuses
//! a key with a colon. It covers the modules below it. Like the log subscriber, the levels belong
//! to the process and not to a node.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock},
};

use arc_swap::ArcSwap;
use protocol::sync::Mutex;
use tracing::level_filters::LevelFilter;

/// The event name of lines that are never summarised, because each reports lost records.
pub const DATA_LOSS: &str = "data loss";

/// The logger that applies where no other has a level.
pub const ROOT: &str = "root";

/// The loggers that always exist. Any other exists once it has written a line.
const LOGGERS: &[&str] = &[
    "broker",
    "broker.admin",
    "broker.api",
    "broker.cluster",
    "broker.coordinators",
    "broker.coordinators.markers",
    "broker.coordinators.transaction",
    "broker.metrics.slow_requests",
    "broker.network",
    "broker.node",
    "broker.node.lifecycle",
    "broker.replica_manager",
    "broker.replica_manager.alter_partition",
    "broker.replica_manager.log_cleaner",
    "broker.replica_manager.log_dirs",
    "broker.replica_manager.partition",
    "broker.replica_manager.replica_fetcher",
    "broker.runtime.watchdog",
    "broker.security.audit",
    "client",
    "controller",
    "controller.election_log",
    "controller.fencing",
    "controller.raft",
    "openraft",
];

/// Kafka's levels. No line has the level FATAL, so it turns a logger off.
pub const LEVEL_NAMES: [(&str, LevelFilter); 6] = [
    ("DEBUG", LevelFilter::DEBUG),
    ("ERROR", LevelFilter::ERROR),
    ("FATAL", LevelFilter::OFF),
    ("INFO", LevelFilter::INFO),
    ("TRACE", LevelFilter::TRACE),
    ("WARN", LevelFilter::WARN),
];

pub fn level_name(level: LevelFilter) -> &'static str {
    LEVEL_NAMES.iter().find(|(_, own)| *own == level).map_or("FATAL", |(name, _)| name)
}

/// The logger of a tracing target.
pub fn logger_of(target: &str) -> String {
    target.replace("::", ".")
}

fn target_of(logger: &str) -> String {
    if logger == ROOT { String::new() } else { logger.replace('.', "::") }
}

/// The filter that the process started with, and the levels set since. The keys are prefixes of
/// tracing targets, so the root's is empty.
#[derive(Clone, Debug, Default)]
pub struct Levels {
    initial: BTreeMap<String, LevelFilter>,
    /// The filter's other directives, which select spans or fields, or are malformed.
    other_directives: Vec<String>,
    changed: BTreeMap<String, LevelFilter>,
}

impl Levels {
    /// Reads a filter in `RUST_LOG` syntax, in which a target may also be a logger's name.
    pub fn new(filter: &str) -> Self {
        let mut levels = Self::default();
        for directive in filter.split(',').map(str::trim).filter(|text| !text.is_empty()) {
            let parsed = match directive.split_once('=') {
                _ if directive.contains('[') => None,
                Some((logger, level)) => {
                    let is_complete = !logger.is_empty() && !level.is_empty();
                    level.parse().ok().filter(|_| is_complete).map(|level| (logger, level))
                }
                None => Some(
                    directive
                        .parse()
                        .map_or((directive, LevelFilter::TRACE), |level| (ROOT, level)),
                ),
            };
            match parsed {
                Some((logger, level)) => drop(levels.initial.insert(target_of(logger), level)),
                None => levels.other_directives.push(directive.to_owned()),
            }
        }
        levels
    }

    /// Sets a logger's level. `None` restores the level that it had from the start.
    fn set(&mut self, logger: &str, level: Option<LevelFilter>) {
        match level {
            Some(level) => self.changed.insert(target_of(logger), level),
            None => self.changed.remove(&target_of(logger)),
        };
    }

    /// The level of a tracing target: that of its longest prefix that has one.
    pub(crate) fn of_target(&self, target: &str) -> LevelFilter {
        // Of two equal prefixes, `max_by_key` returns the last: the changed one.
        let all = self.initial.iter().chain(&self.changed);
        let covering = all.filter(|(prefix, _)| target.starts_with(prefix.as_str()));
        covering.max_by_key(|(prefix, _)| prefix.len()).map_or(LevelFilter::OFF, |(_, own)| *own)
    }

    /// The levels in `RUST_LOG` syntax.
    pub fn filter(&self) -> String {
        let merged: BTreeMap<_, _> = self.initial.iter().chain(&self.changed).collect();
        let directives = merged.into_iter().map(|(target, level)| match target.as_str() {
            "" => level.to_string(),
            target => format!("{target}={level}"),
        });
        directives.chain(self.other_directives.iter().cloned()).collect::<Vec<_>>().join(",")
    }
}

/// Replaces the subscriber's filter with one in `RUST_LOG` syntax.
type Reload = Box<dyn Fn(&str) + Send>;

/// The current levels, and the subscriber that follows them.
pub struct LogLevels {
    current: ArcSwap<Levels>,
    /// The lock also orders concurrent changes.
    reload: Mutex<Reload>,
    /// The targets of the log statements that were reached while enabled.
    targets: Mutex<BTreeSet<&'static str>>,
}

static INSTALLED: OnceLock<LogLevels> = OnceLock::new();

impl LogLevels {
    fn new(levels: Levels, reload: Reload) -> Self {
        let current = ArcSwap::from_pointee(levels);
        Self { current, reload: Mutex::new(reload), targets: Mutex::default() }
    }

    /// Makes the levels those of the process. Only the first call has an effect.
    pub fn install(levels: Levels, reload: Reload) {
        INSTALLED.get_or_init(|| Self::new(levels, reload));
    }

    /// The process's levels. `None` in a program that embeds a node and has its own subscriber.
    pub fn installed() -> Option<&'static Self> {
        INSTALLED.get()
    }

    pub fn of_target(&self, target: &str) -> LevelFilter {
        self.current.load().of_target(target)
    }

    /// Makes a target's logger exist.
    pub fn register(&self, target: &'static str) {
        self.targets.lock().insert(target);
    }

    /// Every logger, with its effective level.
    pub fn loggers(&self) -> BTreeMap<String, LevelFilter> {
        let current = self.current.load();
        let registered = self.targets.lock().clone();
        let named = current.initial.keys().map(String::as_str).filter(|name| !name.is_empty());
        let others = named.chain(registered.iter().copied()).map(logger_of);
        let listed = LOGGERS.iter().chain([&ROOT]).map(|logger| (*logger).to_owned());
        let with_level = |logger: String| {
            let level = current.of_target(&target_of(&logger));
            (logger, level)
        };
        listed.chain(others).map(with_level).collect()
    }

    /// Sets the levels of existing loggers, all at once. `None` restores the initial level.
    pub fn change(&self, changes: &[(&str, Option<LevelFilter>)]) {
        let reload = self.reload.lock();
        let mut levels = Levels::clone(&self.current.load());
        for (logger, level) in changes {
            levels.set(logger, *level);
        }
        let filter = levels.filter();
        self.current.store(Arc::new(levels));
        reload(&filter);
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn most_specific_logger_decides() {
        let mut levels = Levels::new("info,openraft=error");
        levels.set("broker.network", Some(LevelFilter::TRACE));
        levels.set(ROOT, Some(LevelFilter::WARN));
        assert_eq!(levels.of_target("broker::network::connection"), LevelFilter::TRACE);
        assert_eq!(levels.of_target("broker::node"), LevelFilter::WARN);
        assert_eq!(levels.of_target("openraft::core"), LevelFilter::ERROR);
        assert_eq!(levels.filter(), "warn,broker::network=trace,openraft=error");
    }

    #[test]
    fn unset_logger_returns_to_its_initial_level() {
        let mut levels = Levels::new("info,openraft=error");
        for logger in ["openraft", "controller"] {
            levels.set(logger, Some(LevelFilter::DEBUG));
            assert_eq!(levels.of_target(logger), LevelFilter::DEBUG);
            levels.set(logger, None);
        }
        assert_eq!(levels.filter(), "info,openraft=error");
    }

    #[test]
    fn filter_takes_logger_names_and_keeps_other_directives() {
        let levels = Levels::new("root=WARN, broker.api=debug,client,a[span]=info,b=loud,=info");
        let expected = "warn,broker::api=debug,client=trace,a[span]=info,b=loud,=info";
        assert_eq!(levels.filter(), expected);
        assert_eq!(Levels::new("broker=info").of_target("controller"), LevelFilter::OFF);
    }

    #[test]
    fn loggers_include_the_filter_and_the_targets_that_have_logged() {
        let levels = LogLevels::new(Levels::new("info,hyper=off"), Box::new(|_| {}));
        levels.register("broker::node::identity");
        levels.change(&[("broker.node", Some(LevelFilter::DEBUG))]);
        let loggers = levels.loggers();
        let level = |logger: &str| level_name(loggers[logger]);
        assert_eq!([ROOT, "hyper", "broker.node.identity"].map(level), ["INFO", "FATAL", "DEBUG"]);
    }

    #[test]
    fn listed_loggers_are_modules() {
        let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        // This one is the explicit target of `failure_detection::session_expiry`.
        let modules = LOGGERS.iter().filter(|logger| **logger != "controller.fencing");
        for (name, module) in modules.filter_map(|logger| logger.split_once('.')) {
            let path = module.replace('.', "/");
            let files = match path.strip_prefix("replica_manager") {
                Some("") => vec!["replica_manager/src/lib.rs".to_owned()],
                Some(rest) => vec![format!("replica_manager/src{rest}.rs")],
                None => vec![format!("src/{path}.rs"), format!("base/src/{path}.rs")],
            };
            assert!(files.iter().any(|it| workspace.join(name).join(it).is_file()), "{files:?}");
        }
    }
}
