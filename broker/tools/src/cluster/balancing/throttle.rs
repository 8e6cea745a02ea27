//! `--throttle`: a temporary value of the cluster's reassignment throttle.

use std::{collections::BTreeMap, str::FromStr};

use client::{
    Admin,
    admin::{ConfigChange, ConfigResource},
};

use crate::{Error, units::bytes_in};

const KEY: &str = "ottla.reassignment.throttle.bytes.per.second";

/// Bytes per second; -1 for no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rate(pub(crate) i64);

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim().to_ascii_lowercase();
        if text == "none" {
            return Ok(Self(-1));
        }
        let text = text.strip_suffix("/s").unwrap_or(&text);
        let (digits, unit) =
            text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
        let factor = if unit.is_empty() { Some(1) } else { bytes_in(unit.trim()) };
        let rate = digits.parse::<i64>().ok().zip(factor);
        let rate = rate.and_then(|(number, factor)| number.checked_mul(factor.try_into().ok()?));
        rate.filter(|rate| *rate > 0).map(Self).ok_or_else(|| {
            "expected a positive whole number of bytes per second, optionally with kB, MB, GB, \
             KiB, MiB or GiB, or `none`"
                .to_owned()
        })
    }
}

/// The cluster default of the throttle from before the command.
pub(super) struct ThrottleOverride {
    previous: Option<String>,
}

impl ThrottleOverride {
    pub(super) async fn set(admin: &Admin, Rate(rate): Rate) -> Result<Self, Error> {
        let configs = admin.describe_configs(&ConfigResource::EveryBroker).await?;
        let previous = configs.into_iter().find(|it| it.name == KEY).and_then(|it| it.value);
        let change = ConfigChange::set(KEY, rate.to_string());
        set_config(admin, ConfigResource::EveryBroker, change).await?;
        Ok(Self { previous })
    }

    pub(super) async fn restore(self, admin: &Admin) -> Result<(), Error> {
        let change = match self.previous {
            Some(value) => ConfigChange::set(KEY, value),
            None => ConfigChange::delete(KEY),
        };
        set_config(admin, ConfigResource::EveryBroker, change).await
    }
}

/// Changes one dynamic key.
pub(in crate::cluster) async fn set_config(
    admin: &Admin,
    resource: ConfigResource,
    change: ConfigChange,
) -> Result<(), Error> {
    let changes = BTreeMap::from([(resource, vec![change])]);
    let results = admin.incremental_alter_configs(&changes, false).await?;
    Ok(results.into_values().collect::<Result<(), _>>()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_have_decimal_and_binary_units() {
        for (text, rate) in [("7", 7), ("20MB", 20_000_000), ("1 KiB/s", 1024), ("none", -1)] {
            assert_eq!(text.parse(), Ok(Rate(rate)), "{text}");
        }
        for text in ["", "0", "-1", "1.5MB", "MB", "5 mbit", "9999999999GiB", "1ü"] {
            assert!(text.parse::<Rate>().is_err(), "{text}");
        }
    }
}
