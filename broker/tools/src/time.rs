//! Parses and formats times and durations: milliseconds since 1970, RFC 3339 dates, and times ago.

use std::{ops::RangeInclusive, str::FromStr, time::Duration};

use jiff::{
    SignedDuration,
    civil::{self, Date, DateTime},
};
use protocol::Timestamp;

use crate::units;

/// The accepted formats, for error messages.
pub(crate) const EXAMPLES: &str = "milliseconds since 1970, a date such as 2026-01-31 or 2026-01-31T12:30:00Z, \
     or how long ago, such as 90s, 10m, 2h or 1d";

/// The output of `date +%s` from 2001 to 2286. As milliseconds, these would all be in early 1970.
const SECONDS: RangeInclusive<i64> = 1_000_000_000..=9_999_999_999;

const EPOCH: DateTime = civil::datetime(1970, 1, 1, 0, 0, 0, 0);

/// An absolute time, or a duration before now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Time {
    At(Timestamp),
    Ago(Duration),
}

impl Time {
    /// Resolves the time to a record timestamp.
    pub(crate) fn at(self, now: Timestamp) -> Timestamp {
        match self {
            Self::At(time) => time,
            Self::Ago(ago) => {
                let ago = i64::try_from(ago.as_millis()).unwrap_or(i64::MAX);
                Timestamp(now.0.saturating_sub(ago).max(0))
            }
        }
    }
}

impl FromStr for Time {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let millis = || text.parse().ok().filter(|millis: &i64| *millis >= 0);
        if millis().is_some_and(|millis| SECONDS.contains(&millis)) {
            return Err(format!("this looks like seconds; in milliseconds it is {text}000"));
        }
        let at = || millis().or_else(|| date_and_time(text)).map(|at| Self::At(Timestamp(at)));
        let ago = || number_and_unit(text).map(Self::Ago);
        at().or_else(ago).ok_or_else(|| format!("expected {EXAMPLES}"))
    }
}

/// Parses a duration such as 500ms, 30s or 5m.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let error = "expected a number with a unit, such as 500ms, 30s or 5m";
    number_and_unit(text).ok_or_else(|| error.to_owned())
}

/// Like [`duration`], but also accepts ISO 8601, such as P1D, PT30M or P1DT2H30M.
pub(crate) fn span(text: &str) -> Result<Duration, String> {
    let error = "expected a number with a unit, such as 90s, 10m, 2h or 1d, or PT2H30M";
    number_and_unit(text).or_else(|| iso_8601(text)).ok_or_else(|| error.to_owned())
}

fn iso_8601(text: &str) -> Option<Duration> {
    let text = text.strip_prefix('P')?.to_ascii_lowercase();
    let (days, times) = text.split_once('t').unwrap_or((&text, ""));
    let mut sum = None;
    for (parts, units) in [(days, "d"), (times, "hms")] {
        for part in parts.split_inclusive(|c: char| c.is_ascii_alphabetic()) {
            let is_known = part.ends_with(|unit| units.contains(unit));
            let part = number_and_unit(part).filter(|_| is_known)?;
            sum = Some(sum.unwrap_or(Duration::ZERO).checked_add(part)?);
        }
    }
    sum
}

fn number_and_unit(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit())?);
    let millis = units::millis_in(unit)?;
    Some(Duration::from_millis(number.parse::<u64>().ok()?.checked_mul(millis)?))
}

/// Parses an RFC 3339 date into milliseconds since 1970. Omitted time fields are zero, and the
/// default zone is UTC.
fn date_and_time(text: &str) -> Option<i64> {
    let (date, time) = split_date(text);
    let (time, offset_minutes) = split_utc_offset(time)?;
    let local = parse_date(date)?.to_datetime(parse_time(time)?);
    let millis = i64::try_from(local.duration_since(EPOCH).as_millis()).ok()?;
    Some(millis - offset_minutes * 60 * 1000)
}

/// Parses a date with an optional time. `None` if it has a zone.
pub(crate) fn date_without_zone(text: &str) -> Option<DateTime> {
    let (date, time) = split_date(text);
    Some(parse_date(date)?.to_datetime(parse_time(time)?))
}

fn split_date(text: &str) -> (&str, &str) {
    text.split_once(['T', 't', ' ']).unwrap_or((text, "00:00"))
}

/// Parses a date such as 2026-01-31.
fn parse_date(date: &str) -> Option<Date> {
    let mut parts = date.split('-');
    let year = number(parts.next()?, 4, 1970..=9999)?;
    let month = number(parts.next()?, 2, 1..=12)?;
    let day = number(parts.next()?, 2, 1..=31)?;
    Date::new(year, month, day).ok().filter(|_| parts.next().is_none())
}

/// Formats a timestamp as RFC 3339 in UTC, or as a plain number if its year has over four digits.
#[must_use]
pub fn rfc3339(millis: i64) -> String {
    match EPOCH.checked_add(SignedDuration::from_millis(millis)) {
        Ok(time) => format!("{time:.3}Z"),
        Err(_) => millis.to_string(),
    }
}

/// Splits off a zone such as Z, UTC, +01:00, +0100 or UTC+01, and returns its offset in minutes.
fn split_utc_offset(text: &str) -> Option<(&str, i64)> {
    let (time, zone) = text.split_at(
        text.find(|c: char| !c.is_ascii_digit() && !":.".contains(c)).unwrap_or(text.len()),
    );
    let zone = zone.trim();
    let (sign, digits) = match zone.strip_prefix("UTC").unwrap_or(zone) {
        "" | "Z" | "z" => return Some((time, 0)),
        offset => offset
            .strip_prefix('+')
            .map(|it| (1, it))
            .or_else(|| offset.strip_prefix('-').map(|it| (-1, it)))?,
    };
    let (hours, rest) = digits.split_at_checked(2)?;
    let minutes = if rest.is_empty() {
        0
    } else {
        number(rest.strip_prefix(':').unwrap_or(rest), 2, 0..=59)?
    };
    Some((time, sign * (number::<i64>(hours, 2, 0..=23)? * 60 + minutes)))
}

/// Parses 12:30, 12:30:59 or 12:30:59.999.
fn parse_time(time: &str) -> Option<civil::Time> {
    let (time, fraction) = time.split_once('.').unwrap_or((time, "0"));
    let mut parts = time.split(':');
    let hours = number(parts.next()?, 2, 0..=23)?;
    let minutes = number(parts.next()?, 2, 0..=59)?;
    let seconds = parts.next().map_or(Some(0), |seconds| number(seconds, 2, 0..=59))?;
    if parts.next().is_some() || fraction.len() > 9 {
        return None;
    }
    let nanos = number(&format!("{fraction:0<9}"), 9, 0..=999_999_999)?;
    civil::Time::new(hours, minutes, seconds, nanos).ok()
}

/// Parses a number of exactly `digits` digits within a range.
fn number<T: FromStr + PartialOrd>(
    text: &str,
    digits: usize,
    within: RangeInclusive<T>,
) -> Option<T> {
    let is_number = text.len() == digits && text.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| text.parse().ok())?.filter(|number| within.contains(number))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn millis(text: &str) -> Option<i64> {
        match text.parse() {
            Ok(Time::At(at)) => Some(at.0),
            _ => None,
        }
    }

    #[test]
    fn times_are_absolute_or_ago() {
        let now = Timestamp(1_700_000_000_000);
        let at = |text: &str| text.parse::<Time>().map(|time| time.at(now).0);
        assert_eq!(at("1600000000000"), Ok(1_600_000_000_000));
        assert_eq!(at("0"), Ok(0));
        assert_eq!(at("90s"), Ok(now.0 - 90_000));
        assert_eq!(at("250ms"), Ok(now.0 - 250));
        assert_eq!(at("2d"), Ok(now.0 - 172_800_000));
        assert_eq!(at("99999999d"), Ok(0));
        assert!(at("1600000000").unwrap_err().contains("in milliseconds it is 1600000000000"));
        for text in ["", "x", "-5", "-5m", "5w", "ü", "s", "5 m", "99999999999999999999d"] {
            assert!(at(text).is_err(), "{text}");
        }
    }

    #[test]
    fn durations_have_a_unit() {
        assert_eq!(duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(duration("5m"), Ok(Duration::from_secs(300)));
        for text in ["", "5", "-5s", "5 s", "2026-01-31", "s"] {
            assert!(duration(text).is_err(), "{text}");
        }
    }

    #[test]
    fn spans_accept_iso_8601() {
        let seconds = |text: &str| span(text).map(|span| span.as_secs());
        assert_eq!(seconds("2h"), Ok(7200));
        assert_eq!(seconds("PT2H30M"), Ok(9000));
        assert_eq!(seconds("P1DT5S"), Ok(86_405));
        assert_eq!(seconds("P0D"), Ok(0));
        for text in ["P", "PT", "P5", "P5M", "PT1D", "PTH", "-P1D", "P1D2"] {
            assert!(span(text).is_err(), "{text}");
        }
    }

    #[test]
    fn dates_default_to_utc() {
        assert_eq!(millis("1970-01-01"), Some(0));
        assert_eq!(millis("2000-02-29"), Some(951_782_400_000));
        assert_eq!(millis("2000-03-01"), Some(951_868_800_000));
        assert_eq!(millis("2026-01-31T12:30:00Z"), Some(1_769_862_600_000));
        assert_eq!(millis("2026-01-31 12:30"), Some(1_769_862_600_000));
        assert_eq!(millis("2026-01-31T13:30+01:00"), Some(1_769_862_600_000));
        assert_eq!(millis("2026-01-31t07:30:00.5-05:00"), Some(1_769_862_600_500));
        let none =
            ["2026-02-29", "2100-02-29", "2026-13-01", "2026-1-1", "2026-01-31T", "1969-12-31"];
        for text in none.into_iter().chain(["2026-01-31T24:00", "2026-01-31T1:00", "26-01-31"]) {
            assert_eq!(millis(text), None, "{text}");
        }
    }

    #[test]
    fn timestamps_print_with_milliseconds() {
        assert_eq!(rfc3339(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(rfc3339(1_769_862_600_050), "2026-01-31T12:30:00.050Z");
        assert_eq!(rfc3339(i64::MAX), i64::MAX.to_string());
    }

    proptest! {
        #[test]
        fn rfc3339_round_trips(millis in 0_i64..253_402_300_800_000) {
            prop_assert_eq!(date_and_time(&rfc3339(millis)), Some(millis));
        }

        #[test]
        fn parsing_never_panics(text in "[0-9T:.Zz+ smhdü-]*|.*") {
            let _ = text.parse::<Time>();
        }

        #[test]
        fn consecutive_dates_are_one_day_apart(year in 1970..9999, month in 1..=12, day in 1..=28) {
            let days = |date: &str| date_and_time(date).map(|millis| millis / 86_400_000);
            let (date, next) = (format!("{year}-{month:02}-{day:02}"), format!("{year}-{month:02}-{:02}", day + 1));
            if let Some(next) = days(&next) {
                prop_assert_eq!(days(&date).map(|day| day + 1), Some(next));
            } else {
                let first = if month == 12 { format!("{}-01-01", year + 1) } else { format!("{year}-{:02}-01", month + 1) };
                prop_assert_eq!(days(&date).map(|day| day + 1), days(&first));
            }
        }
    }
}
