//! Rules between numbers, most of them Kafka's own.

use std::{collections::BTreeMap, io, net::IpAddr};

use metadata::config::{Layers, validate_topic};

use super::{ConfigError, sources::Settings};

/// A shorter one is over before a voter's answer is there.
const ELECTION_TIMEOUT_MS_MIN: i64 = 20;

/// Checks what no key can check by itself.
pub(super) fn check(settings: &Settings) -> Result<(), ConfigError> {
    if settings.number("controller.quorum.election.timeout.ms") < ELECTION_TIMEOUT_MS_MIN {
        return Err(ConfigError::Rule(format!(
            "{}: it must be at least {ELECTION_TIMEOUT_MS_MIN}, or elections never end",
            settings.blame("controller.quorum.election.timeout.ms")
        )));
    }
    if settings.text("authorizer.class.name").is_some() {
        return Err(ConfigError::Rule(format!(
            "{}: there are no ACLs yet, and everybody may do everything: remove it if that is right",
            settings.blame("authorizer.class.name")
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
        let blame = settings.blame("default.replication.factor");
        return Err(ConfigError::Rule(format!("{blame}: it must be from 1 to {}", i16::MAX)));
    }
    let static_broker = &settings.overrides();
    validate_topic(&Layers { static_broker, ..Layers::default() }).map_err(|conflict| {
        ConfigError::Rule(format!("the defaults of topics contradict each other: {conflict}"))
    })
}

/// Checks that one number isn't larger than another, unless the second means "no limit".
fn check_ordered(settings: &Settings, less: &str, more: &str) -> Result<(), ConfigError> {
    let (small, large) = (settings.number(less), settings.number(more));
    if large < 0 || small <= large {
        return Ok(());
    }
    let (less, more) = (settings.blame(less), settings.blame(more));
    Err(ConfigError::Rule(format!("{less} must not be more than {more}")))
}

/// Checks that a time of consumer groups is within the bounds that are set for it.
fn check_within(settings: &Settings, time: &str) -> Result<(), ConfigError> {
    let key = |bound: &str| format!("group.consumer.{bound}{time}");
    check_ordered(settings, &key("min."), &key(""))?;
    check_ordered(settings, &key(""), &key("max."))
}

/// Reads `host:limit,..`. A host name is resolved once, and each of its addresses gets the limit.
pub(super) fn connections_per_ip(
    settings: &mut Settings,
    resolve: impl Fn(&str) -> io::Result<Vec<IpAddr>>,
) -> Result<BTreeMap<IpAddr, usize>, ConfigError> {
    const KEY: &str = "max.connections.per.ip.overrides";
    let mut limits = BTreeMap::new();
    let text = settings.text(KEY).unwrap_or_default();
    let pairs = text.split(',').map(str::trim).filter(|pair| !pair.is_empty());
    for (pair, number) in pairs.zip(1..) {
        let read = || {
            let (host, limit) = pair.rsplit_once(':')?;
            let host = host.trim().trim_start_matches('[').trim_end_matches(']');
            let limit = limit.trim().parse::<usize>().ok()?;
            (!host.is_empty()).then_some((host, limit))
        };
        let Some((host, limit)) = read() else {
            let blame = settings.blame(KEY);
            return Err(ConfigError::Rule(format!("{blame}: {pair} isn't of the form host:limit")));
        };
        match host.parse().map(|address| vec![address]).or_else(|_| resolve(host)) {
            Ok(addresses) => limits.extend(addresses.into_iter().map(|address| (address, limit))),
            Err(error) => settings.warn(KEY, &format!("entry {number} has no effect: {error}")),
        }
    }
    if settings.number("max.connections.per.ip") == 0 && limits.is_empty() {
        return Err(ConfigError::Rule(format!(
            "{}: nobody could connect, set {KEY} too",
            settings.blame("max.connections.per.ip")
        )));
    }
    Ok(limits)
}
