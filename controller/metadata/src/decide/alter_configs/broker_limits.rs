//! Rules for dynamic broker values, beyond their keys' types and ranges. They refuse a value that
//! would stop the cleaners for good, or lock out the client that could undo it.

use protocol::ErrorCode;

use crate::{
    ClusterImage, ConfigResource, Refusal, Settings,
    config::{Overrides, listener_limit_key, parse_host_limits},
};

const PER_IP: &str = "max.connections.per.ip";
const PER_IP_OVERRIDES: &str = "max.connections.per.ip.overrides";

/// The most cleaners that a dynamic value can start.
const CLEANERS_MAX: f64 = 256.0;

impl ClusterImage {
    /// Checks the values that `desired` changes for a broker or for the cluster default.
    pub(super) fn check_broker_limits(
        &self,
        resource: &ConfigResource,
        desired: &Overrides,
        settings: &Settings,
    ) -> Result<(), Refusal> {
        let current = self.configs().of(resource);
        for (key, value) in desired.iter().filter(|(key, value)| current.get(*key) != Some(value)) {
            if let Some(reason) = violation(listener_limit_key(key).unwrap_or(key), value) {
                let message = format!("Invalid value {value} for configuration {key}: {reason}");
                return Err(Refusal::new(ErrorCode::InvalidConfig, message));
            }
        }
        let cluster_default = self.configs().of(&ConfigResource::every_broker());
        let effective = |key: &str| {
            let inherited = cluster_default.get(key).filter(|_| !resource.name.is_empty());
            let value = desired.get(key).or(inherited).or_else(|| settings.static_config.get(key));
            value.map_or("", |value| value.trim())
        };
        if [PER_IP, PER_IP_OVERRIDES].iter().any(|key| current.get(*key) != desired.get(*key))
            && effective(PER_IP).parse() == Ok(0)
            && parse_host_limits(effective(PER_IP_OVERRIDES))
                .is_ok_and(|limits| limits.iter().all(|(_, limit)| *limit == 0))
        {
            let message =
                format!("{PER_IP} can be set to zero only if {PER_IP_OVERRIDES} admits a host.");
            return Err(Refusal::new(ErrorCode::InvalidConfig, message));
        }
        Ok(())
    }
}

/// Why a value of the right type is refused.
fn violation(key: &str, value: &str) -> Option<String> {
    let is_within =
        |min: f64, max: f64| value.trim().parse().is_ok_and(|number| (min..=max).contains(&number));
    match key {
        "log.cleaner.threads" if !is_within(1.0, CLEANERS_MAX) => {
            Some(format!("Value must be from 1 to {CLEANERS_MAX}"))
        }
        "log.cleaner.dedupe.buffer.size" | "log.cleaner.io.max.bytes.per.second"
            if !is_within(1.0, f64::INFINITY) =>
        {
            Some("Value must be at least 1".to_owned())
        }
        "max.connections" if !is_within(1.0, f64::INFINITY) => {
            Some("No client could connect, not even to undo the change".to_owned())
        }
        PER_IP_OVERRIDES => parse_host_limits(value)
            .err()
            .map(|pair| format!("{pair} is not of the form host:limit")),
        _ => None,
    }
}
