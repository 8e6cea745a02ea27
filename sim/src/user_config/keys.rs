//! Decides for each key of a user's file whether the simulator fixes, replaces or ignores it.

use anyhow::Result;
use broker::config::broker_key;
use metadata::config::Effect;

use super::guarantees::{REPLICATED, UNCLEAN_ELECTION};
use crate::cluster_spec::settings::{matches, range_of, reason_of};

pub(super) const ROLES: &str = "process.roles";
pub(super) const VOTERS: &str = "controller.quorum.voters";

const BALANCER: &str = "ottla.balancer.enable";
const SELECTOR: &str = "replica.selector.class";
const TIERING: &str = "remote.log.storage.system.enable";
const FETCH_MIN_BYTES: &str = "replica.fetch.min.bytes";

/// The keys for which the simulator has its own equivalent, by pattern.
const REPLACED: &[(&str, &str)] = &[
    (ROLES, "the same roles"),
    (VOTERS, "as many static voters"),
    ("controller.quorum.bootstrap.servers", "voters that are set at format time"),
    ("node.id broker.id", "an id for each node"),
    ("broker.rack", "the racks of --racks"),
    ("log.dirs", "one simulated directory, or two if it lists several"),
    ("log.dir metadata.log.dir", "a simulated directory"),
    ("ottla.registry.listener", "a simulated registry, in the seeds that use schemas"),
    ("ottla.admin.listener", "simulated probes, in the seeds that monitor"),
    ("*listener*", "simulated listeners, without TLS"),
    ("authorizer.class.name", "the authorizer, with the simulator's own logins and ACLs"),
    (TIERING, "a simulated bucket, if it is true"),
    ("ottla.remote.storage.*", "a simulated bucket"),
];

/// The keys that every seed draws, but whose checks derive their limits from any value.
const ADAPTABLE: &str = "broker.session.timeout.ms replica.lag.time.max.ms";

/// Further keys that must stay within their range, since the workloads wait for them or are sized by them.
const BOUNDED: &str = "group.* *remote.* log.retention.check.interval.ms replica.socket.timeout.ms \
                       replica.fetch.wait.max.ms ottla.log.dir.free.bytes.min";

/// The simulator's treatment of a key.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Treatment {
    /// Every node has the file's value. `beyond_range` is the swarm's range, if it never has that value.
    Fixed { beyond_range: Option<&'static str> },
    /// It has this equivalent.
    Replaced(&'static str),
    /// It has no effect on a run, for this reason.
    Ignored(String),
}

/// # Errors
/// The simulator would use the value, but it is invalid.
pub(super) fn treatment(key: &str, value: &str) -> Result<Treatment> {
    let ignored = |reason: &str| -> Result<Treatment> { Ok(Treatment::Ignored(reason.to_owned())) };
    if let Some((_, equivalent)) = REPLACED.iter().find(|(keys, _)| is_among(keys, key)) {
        return Ok(Treatment::Replaced(equivalent));
    }

    let Some(definition) = broker_key(key) else { return ignored("Ottla has no such key") };
    if definition.effect != Effect::Honoured {
        return ignored("it has no effect in Ottla");
    }

    let range = range_of(key);
    if range.is_none() && !is_fixed_without_range(key) {
        return ignored(reason_of(key).unwrap_or("it is not simulated"));
    }

    let is_default = Some(definition.parse(value)?) == definition.default_value();
    if key == FETCH_MIN_BYTES && !is_default {
        return ignored("each write would wait longer than the workloads' transactions allow");
    }

    let Some((range, is_always_drawn)) = range.filter(|(range, _)| !contains(range, value)) else {
        return Ok(Treatment::Fixed { beyond_range: None });
    };
    if is_always_drawn && !is_among(ADAPTABLE, key) || is_among(BOUNDED, key) {
        return ignored(&format!("a short run needs a value in {range}"));
    }
    Ok(Treatment::Fixed { beyond_range: (is_always_drawn || !is_default).then_some(range) })
}

/// The feature of the swarm that a setting turns on.
pub(super) fn feature(key: &str, value: &str) -> Option<&'static str> {
    let is_true = value.eq_ignore_ascii_case("true");
    match key {
        TIERING if is_true => Some("Tiering"),
        BALANCER if is_true => Some("Balancer"),
        SELECTOR if value.ends_with("RackAwareReplicaSelector") => Some("FollowerReads"),
        "log.dirs" if items(value).len() > 1 => Some("SeveralDisks"),
        "authorizer.class.name" => Some("Security"),
        "ottla.registry.listener" => Some("Registry"),
        _ => None,
    }
}

/// The items of a comma-separated value.
pub(super) fn items(value: &str) -> Vec<&str> {
    value.split(',').map(str::trim).filter(|item| !item.is_empty()).collect()
}

/// Whether the swarm never draws the key, but adapts its choices to a user's value.
fn is_fixed_without_range(key: &str) -> bool {
    [BALANCER, SELECTOR, super::guarantees::SYNC, UNCLEAN_ELECTION].contains(&key)
        || REPLICATED.iter().any(|kind| key == kind.factor_key || key == kind.min_isr_key)
}

fn is_among(patterns: &str, key: &str) -> bool {
    patterns.split(' ').any(|pattern| matches(pattern, key))
}

/// Whether a range of `settings.txt` has a value.
fn contains(range: &str, value: &str) -> bool {
    let Some((least, most)) = range.split_once("..") else {
        return range.split('|').any(|listed| listed.eq_ignore_ascii_case(value));
    };
    match [least, value, most].map(str::parse::<i64>) {
        [Ok(least), Ok(value), Ok(most)] => (least..=most).contains(&value),
        _ => false,
    }
}
