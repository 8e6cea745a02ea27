//! Validation across keys. Most of the rules are Kafka's.

use std::{collections::BTreeMap, io, net::IpAddr};

use metadata::config::{Layers, parse_host_limits, validate_topic};

use super::{
    ConfigError,
    endpoints::Endpoints,
    sources::{PLUGINS_UNSUPPORTED, Settings},
};

/// A shorter election timeout would expire before a vote response can arrive.
const ELECTION_TIMEOUT_MS_MIN: i64 = 20;

/// Checks the constraints that a key's own type and range can't express.
pub(super) fn check(settings: &Settings) -> Result<(), ConfigError> {
    if settings.number("controller.quorum.election.timeout.ms") < ELECTION_TIMEOUT_MS_MIN {
        return Err(ConfigError::Rule(format!(
            "{}: the value must be at least {ELECTION_TIMEOUT_MS_MIN}, or elections never finish",
            settings.describe("controller.quorum.election.timeout.ms")
        )));
    }
    if settings.number("queued.max.request.bytes") > 0 {
        check_ordered(settings, "socket.request.max.bytes", "queued.max.request.bytes")?;
    }
    check_ordered(settings, "replica.fetch.wait.max.ms", "replica.socket.timeout.ms")?;
    check_ordered(settings, "replica.fetch.wait.max.ms", "replica.lag.time.max.ms")?;
    check_ordered(settings, "broker.heartbeat.interval.ms", "broker.session.timeout.ms")?;
    check_within(settings, "session.timeout.ms")?;
    check_within(settings, "heartbeat.interval.ms")?;
    let replicas = settings.number("default.replication.factor");
    if !(1..=i64::from(i16::MAX)).contains(&replicas) {
        let setting = settings.describe("default.replication.factor");
        return Err(ConfigError::Rule(format!(
            "{setting}: the value must be from 1 to {}",
            i16::MAX
        )));
    }
    let static_broker = &settings.overrides();
    validate_topic(&Layers { static_broker, ..Layers::default() }).map_err(|conflict| {
        ConfigError::Rule(format!("the topic defaults contradict each other: {conflict}"))
    })
}

/// Refuses Java's security providers, which would decide how peers are verified. On a node without TLS
/// and SASL they change nothing, and cause only the usual warning.
pub(super) fn check_security_providers(
    settings: &Settings,
    endpoints: &Endpoints,
) -> Result<(), ConfigError> {
    const KEY: &str = "security.providers";
    if endpoints.is_secured() && settings.text(KEY).is_some() {
        return Err(ConfigError::Rule(format!(
            "{}: {PLUGINS_UNSUPPORTED}; remove the key to use the built-in cryptography",
            settings.describe(KEY)
        )));
    }
    Ok(())
}

/// Checks that the value of `less` doesn't exceed that of `more`. A negative `more` means no limit.
fn check_ordered(settings: &Settings, less: &str, more: &str) -> Result<(), ConfigError> {
    let (small, large) = (settings.number(less), settings.number(more));
    if large < 0 || small <= large {
        return Ok(());
    }
    let (less, more) = (settings.describe(less), settings.describe(more));
    Err(ConfigError::Rule(format!("{less} must not be more than {more}")))
}

/// Checks that a `group.consumer.` duration lies between its `min.` and `max.` keys.
fn check_within(settings: &Settings, time: &str) -> Result<(), ConfigError> {
    let key = |bound: &str| format!("group.consumer.{bound}{time}");
    check_ordered(settings, &key("min."), &key(""))?;
    check_ordered(settings, &key(""), &key("max."))
}

/// Parses `host:limit,..`. A host name is resolved once, and each of its addresses gets the limit.
pub(super) fn connections_per_ip(
    settings: &mut Settings,
    resolve: impl Fn(&str) -> io::Result<Vec<IpAddr>>,
) -> Result<BTreeMap<IpAddr, usize>, ConfigError> {
    const KEY: &str = "max.connections.per.ip.overrides";
    let mut limits = BTreeMap::new();
    let text = settings.text(KEY).unwrap_or_default();
    let pairs = parse_host_limits(&text).map_err(|pair| {
        let setting = settings.describe(KEY);
        ConfigError::Rule(format!("{setting}: {pair} isn't of the form host:limit"))
    })?;
    for ((host, limit), number) in pairs.into_iter().zip(1..) {
        match host.parse().map(|address| vec![address]).or_else(|_| resolve(host)) {
            Ok(addresses) => limits.extend(addresses.into_iter().map(|address| (address, limit))),
            Err(error) => settings.warn(KEY, &format!("entry {number} has no effect: {error}")),
        }
    }
    if settings.number("max.connections.per.ip") == 0 && limits.is_empty() {
        return Err(ConfigError::Rule(format!(
            "{}: no client could connect; also set {KEY}",
            settings.describe("max.connections.per.ip")
        )));
    }
    Ok(limits)
}
