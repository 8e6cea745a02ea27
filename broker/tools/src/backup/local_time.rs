//! Reads and prints times in the machine's time zone.

use std::{env, str::FromStr};

use jiff::{civil::DateTime, tz::TimeZone};
use protocol::Timestamp;

use crate::{
    Error,
    time::{Time, date_without_zone, rfc3339},
};

const ZONE_TIP: &str = "add the zone to --at, as in '2027-01-04 09:00+01:00'";

/// The value of `--at`.
#[derive(Clone, Copy, Debug)]
pub(super) enum At {
    /// A date without a zone.
    Local(DateTime),
    Other(Time),
}

impl FromStr for At {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        match date_without_zone(text) {
            Some(date) => Ok(Self::Local(date)),
            None => text.parse().map(Self::Other),
        }
    }
}

impl At {
    pub(super) fn resolve(self, now: Timestamp) -> Result<Timestamp, Error> {
        match self {
            Self::Local(date) => in_zone(date, &local_zone()?),
            Self::Other(time) => Ok(time.at(now)),
        }
    }
}

/// A machine without a zone, such as a container, has UTC. An unknown `TZ` is an error, because a
/// guess would choose another backup than the operator means.
fn local_zone() -> Result<TimeZone, Error> {
    match (TimeZone::try_system(), env::var_os("TZ")) {
        (Ok(zone), _) => Ok(zone),
        (Err(_), None) => Ok(TimeZone::UTC),
        (Err(_), Some(name)) => {
            let message = format!("this machine does not know the time zone {name:?} of TZ");
            Err(Error::Usage(message).with_tip(ZONE_TIP))
        }
    }
}

fn in_zone(date: DateTime, zone: &TimeZone) -> Result<Timestamp, Error> {
    match zone.to_ambiguous_timestamp(date).unambiguous() {
        Ok(time) => Ok(Timestamp(time.as_millisecond())),
        Err(_) => {
            let message = format!("the local time {date} does not exist, or occurs twice");
            Err(Error::Usage(message).with_tip(ZONE_TIP))
        }
    }
}

/// RFC 3339 with the local offset. It has milliseconds, so that `--at` finds the same backup.
pub(super) fn text(time: Timestamp) -> String {
    text_in(time, &TimeZone::system())
}

fn text_in(time: Timestamp, zone: &TimeZone) -> String {
    let Ok(instant) = jiff::Timestamp::from_millisecond(time.0) else { return rfc3339(time.0) };
    let minutes = zone.to_offset(instant).seconds() / 60;
    let sign = if minutes < 0 { '-' } else { '+' };

    let (date, minutes) = (zone.to_datetime(instant), minutes.unsigned_abs());
    format!("{date:.3}{sign}{:02}:{:02}", minutes / 60, minutes % 60)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-01-31T12:30:00Z.
    const TIME: Timestamp = Timestamp(1_769_862_600_000);

    fn in_berlin(text: &str) -> Option<Timestamp> {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        match text.parse::<At>().ok()? {
            At::Local(date) => in_zone(date, &zone).ok(),
            At::Other(time) => Some(time.at(TIME)),
        }
    }

    #[test]
    fn date_is_local_unless_it_has_a_zone() {
        for text in ["2026-01-31 13:30", "2026-01-31 13:30 ", "2026-01-31T12:30Z", "0s"] {
            assert_eq!(in_berlin(text), Some(TIME), "{text}");
        }
        assert_eq!(in_berlin("2026-07-01"), in_berlin("2026-06-30 22:00 UTC"));
    }

    #[test]
    fn skipped_or_repeated_local_time_is_refused() {
        assert_eq!(in_berlin("2026-03-29 02:30"), None);
        assert_eq!(in_berlin("2026-10-25 02:30"), None);
        assert!(in_berlin("2026-10-25 02:30+01:00").is_some());
    }

    #[test]
    fn printed_time_has_its_zone_and_can_be_read_back() {
        let zone = TimeZone::posix("NST3:30").unwrap();
        let time = Timestamp(TIME.0 + 50);

        let text = text_in(time, &zone);

        assert_eq!(text, "2026-01-31T09:00:00.050-03:30");
        assert_eq!(in_berlin(&text), Some(time));
        assert_eq!(text_in(Timestamp(i64::MAX), &zone), i64::MAX.to_string());
    }
}
