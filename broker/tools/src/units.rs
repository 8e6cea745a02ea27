//! Units in configuration values, such as `retention.ms=7d` and `segment.bytes=256MiB`.
//!
//! Brokers take only plain numbers. A key's unit comes from its name, so that the keys of Kafka and
//! of later releases have one too.

use crate::printable;

/// Case-sensitive, because `1M` could be a month or a megabyte.
const MILLIS: [(&str, u64); 5] =
    [("ms", 1), ("s", 1000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];

const BYTES: [(&str, u64); 9] = [
    ("B", 1),
    ("kB", 1_000),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
    ("TB", 1_000_000_000_000),
    ("KiB", 1 << 10),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
    ("TiB", 1 << 40),
];

/// The endings of the keys that have a unit. Most keys that end in `.size` are counts.
const KEY_ENDINGS: [(&str, Unit); 12] = [
    (".ms", Unit::Time("milliseconds", 1)),
    (".seconds", Unit::Time("seconds", 1000)),
    (".secs", Unit::Time("seconds", 1000)),
    (".minutes", Unit::Time("minutes", 60_000)),
    (".hours", Unit::Time("hours", 3_600_000)),
    (".bytes", Unit::Bytes),
    (".bytes.min", Unit::Bytes),
    (".bytes.between.snapshots", Unit::Bytes),
    (".buffer.size", Unit::Bytes),
    (".receive.size", Unit::Bytes),
    (".bytes.per.second", Unit::BytesPerSecond),
    (".throttled.rate", Unit::BytesPerSecond),
];

/// The unit in which a broker reads a key's value.
#[derive(Clone, Copy, Debug)]
enum Unit {
    /// Its name, and its length in milliseconds.
    Time(&'static str, u64),
    Bytes,
    BytesPerSecond,
}

/// The length of a unit of time, in milliseconds.
pub(crate) fn millis_in(unit: &str) -> Option<u64> {
    MILLIS.iter().find(|(name, _)| *name == unit).map(|(_, millis)| *millis)
}

/// The size of a unit of data, in bytes.
pub(crate) fn bytes_in(unit: &str) -> Option<u64> {
    BYTES.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit)).map(|(_, bytes)| *bytes)
}

/// Converts a value with a unit into the plain number that a broker expects for the key: `7d` for
/// `retention.ms`, or `1.5GiB` for `segment.bytes`. Any other value is returned unchanged.
///
/// # Errors
/// A message for the user, if the unit does not suit the key, or the result is negative, too large
/// or not a whole number.
pub fn expand_units(key: &str, value: &str) -> Result<String, String> {
    let unit = KEY_ENDINGS.iter().find(|(ending, _)| key.ends_with(ending));
    let (Some((_, unit)), Some((number, suffix))) = (unit, split_unit(value)) else {
        return Ok(value.to_owned());
    };
    let name = unit.name();
    let problem = match unit.ratio(suffix) {
        None => format!("{} takes {name}, or {}", printable(key), unit.examples()),
        Some(_) if number.starts_with('-') => {
            "a negative value has no unit; -1 usually means no limit".to_owned()
        }
        Some((factor, divisor)) => match scale(number, factor, divisor) {
            Some((whole, 0)) => return Ok(whole.to_string()),
            Some(_) => format!("{} is not a whole number of {name}", value.trim()),
            None => format!("{} is more than {} {name}", value.trim(), i64::MAX),
        },
    };
    Err(problem)
}

/// Splits a decimal number from the unit after it. A number such as `1.5E9` has no unit.
fn split_unit(value: &str) -> Option<(&str, &str)> {
    let value = Some(value.trim()).filter(|value| value.parse::<f64>().is_err())?;
    let (number, unit) = value.split_at(value.find(char::is_alphabetic)?);
    let number = number.trim_end();
    let number = number.strip_prefix('+').unwrap_or(number);
    number.parse::<f64>().is_ok().then_some((number, unit))
}

/// The quotient and the remainder of `number * factor / divisor`, without the rounding of floats.
/// `None` if the quotient exceeds a Kafka `long`.
fn scale(number: &str, factor: u64, divisor: u64) -> Option<(i64, u128)> {
    /// No unit makes a whole number of a longer fraction, except 2^-n of a binary unit.
    const FRACTION_DIGITS_MAX: usize = 18;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let fraction = fraction.trim_end_matches('0');
    if fraction.len() > FRACTION_DIGITS_MAX {
        return Some((0, 1));
    }
    let dividend =
        format!("0{whole}{fraction}").parse::<u128>().ok()?.checked_mul(factor.into())?;
    let divisor = fraction.bytes().fold(u128::from(divisor), |divisor, _| divisor * 10);
    Some((i64::try_from(dividend / divisor).ok()?, dividend % divisor))
}

impl Unit {
    fn name(self) -> &'static str {
        match self {
            Self::Time(name, _) => name,
            Self::Bytes => "bytes",
            Self::BytesPerSecond => "bytes per second",
        }
    }

    fn examples(self) -> &'static str {
        match self {
            Self::Time(..) => "a number with one of ms, s, m, h and d, such as 7d",
            Self::Bytes | Self::BytesPerSecond => {
                "a number with one of kB, MB, GB, TB, KiB, MiB, GiB and TiB, such as 256MiB"
            }
        }
    }

    /// The factor and the divisor that convert from the unit `suffix` into this one.
    fn ratio(self, suffix: &str) -> Option<(u64, u64)> {
        Some(match self {
            Self::Time(_, millis) => (millis_in(suffix)?, millis),
            Self::Bytes => (bytes_in(suffix)?, 1),
            Self::BytesPerSecond => (bytes_in(suffix.strip_suffix("/s").unwrap_or(suffix))?, 1),
        })
    }
}

#[cfg(test)]
mod tests {
    use metadata::config::{CLIENT_METRICS_KEYS, ConfigType, GROUP_KEYS, TOPIC_KEYS};
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn values_are_converted_into_the_unit_of_the_key() {
        for (key, value, expanded) in [
            ("retention.ms", "7d", "604800000"),
            ("retention.ms", " 1.5 h", "5400000"),
            ("retention.ms", "0.001s", "1"),
            ("retention.ms", "9223372036854775807ms", "9223372036854775807"),
            ("log.retention.hours", "2d", "48"),
            ("offsets.retention.minutes", "120s", "2"),
            ("quota.window.size.seconds", "1m", "60"),
            ("segment.bytes", "256MiB", "268435456"),
            ("retention.bytes", "1GB", "1000000000"),
            ("retention.bytes", "1gib", "1073741824"),
            ("retention.bytes", ".5KiB", "512"),
            ("ottla.scrub.bytes.per.second", "1.1MB/s", "1100000"),
            ("mirror.topic.config.retention.ms", "1s", "1000"),
        ] {
            assert_eq!(expand_units(key, value).as_deref(), Ok(expanded), "{key}={value}");
        }
    }

    #[test]
    fn other_values_are_unchanged() {
        for (key, value) in [
            ("retention.ms", "-1"),
            ("retention.ms", " 5 "),
            ("retention.ms", ""),
            ("retention.ms", "soon"),
            ("retention.ms", "${env:RETENTION}"),
            ("log.cleaner.io.max.bytes.per.second", "1.7976931348623157E308"),
            ("group.max.size", "1kB"),
            ("ssl.key.password", "7d"),
            ("share.auto.offset.reset", "by_duration:PT1H"),
        ] {
            assert_eq!(expand_units(key, value).as_deref(), Ok(value), "{key}");
        }
    }

    #[test]
    fn wrong_units_fractions_and_overflow_are_errors() {
        for (key, value, problem) in [
            ("retention.ms", "1GiB", "takes milliseconds"),
            ("retention.ms", "1M", "takes milliseconds"),
            ("retention.ms", "1h30m", "takes milliseconds"),
            ("segment.bytes", "1G", "takes bytes"),
            ("segment.bytes", "1MB/s", "takes bytes"),
            ("retention.ms", "-1d", "negative"),
            ("retention.ms", "0.5ms", "not a whole number of milliseconds"),
            ("retention.ms", "1.00000000000000000000000000000000000000001s", "not a whole number"),
            ("log.retention.hours", "90m", "not a whole number of hours"),
            ("retention.ms", "9223372036854775808ms", "is more than"),
            ("retention.bytes", "9999999999999999999999999999999999999999TiB", "is more than"),
        ] {
            let error = expand_units(key, value).unwrap_err();
            assert!(error.contains(problem), "{key}={value}: {error}");
        }
    }

    #[test]
    fn only_numeric_keys_have_a_unit() {
        for def in TOPIC_KEYS.iter().chain(GROUP_KEYS).chain(CLIENT_METRICS_KEYS) {
            let has_unit = KEY_ENDINGS.iter().any(|(ending, _)| def.name.ends_with(ending));
            let is_number = matches!(def.kind, ConfigType::Int | ConfigType::Long);
            assert!(is_number || !has_unit, "{}", def.name);
        }
    }

    proptest! {
        #[test]
        fn expansion_never_panics(value in "[-+]?[0-9.]{0,45} ?(ms|d|TiB|e9|ü)?|.*") {
            let _ = (expand_units("a.hours", &value), expand_units("a.bytes", &value));
        }
    }
}
