//! The logical types for dates, times and timestamps, as ISO 8601 text.

use jiff::{
    SignedDuration,
    civil::{self, DateTime, Time},
    fmt::temporal::Pieces,
};

const EPOCH: DateTime = civil::datetime(1970, 1, 1, 0, 0, 0, 0);
const SECOND_NANOS: i64 = 1_000_000_000;
const DAY_NANOS: i64 = 86_400 * SECOND_NANOS;

/// The value is the number of digits in a second's fraction.
#[derive(Clone, Copy, Debug)]
pub(super) enum Unit {
    Millis = 3,
    Micros = 6,
    Nanos = 9,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Temporal {
    Date,
    Time(Unit),
    Timestamp(Unit),
    LocalTimestamp(Unit),
}

impl Temporal {
    /// Whether it is stored as an int, and not as a long.
    pub(super) fn is_int(self) -> bool {
        matches!(self, Self::Date | Self::Time(Unit::Millis))
    }

    fn unit_nanos(self) -> i128 {
        match self {
            Self::Date => DAY_NANOS.into(),
            Self::Time(unit) | Self::Timestamp(unit) | Self::LocalTimestamp(unit) => {
                10_i128.pow(9 - unit as u32)
            }
        }
    }

    pub(super) fn expected(self) -> String {
        let noun = match self {
            Self::Date => "a date",
            Self::Time(_) => "a time",
            Self::Timestamp(_) => "a timestamp",
            Self::LocalTimestamp(_) => "a local timestamp",
        };
        format!("{noun} such as \"{}\"", self.text(0).unwrap_or_default())
    }

    /// `None` if the number is out of range. A fraction has all its digits, so that the texts of
    /// one type sort by time.
    pub(super) fn text(self, number: i64) -> Option<String> {
        let nanos = i128::from(number) * self.unit_nanos();
        let seconds = i64::try_from(nanos / i128::from(SECOND_NANOS)).ok()?;
        let fraction = i32::try_from(nanos % i128::from(SECOND_NANOS)).ok()?;
        let at = EPOCH.checked_add(SignedDuration::new(seconds, fraction)).ok()?;
        match self {
            Self::Time(unit) => {
                (at.date() == EPOCH.date()).then(|| format!("{:.*}", unit as usize, at.time()))
            }
            _ if at.year() < 0 => None,
            Self::Date => Some(at.date().to_string()),
            Self::Timestamp(unit) => Some(format!("{:.*}Z", unit as usize, at)),
            Self::LocalTimestamp(unit) => Some(format!("{:.*}", unit as usize, at)),
        }
    }

    /// `None` if the text has a part that the type would lose, or lacks one that it needs.
    pub(super) fn number(self, text: &str) -> Option<i64> {
        let nanos = if let Self::Time(_) = self {
            let is_plain = text.bytes().all(|it| matches!(it, b'0'..=b'9' | b':' | b'.'));
            let time: Time = (is_plain && text.contains(':')).then(|| text.parse().ok())??;
            time.duration_since(Time::midnight()).as_nanos()
        } else {
            let pieces = Pieces::parse(text).ok()?;
            let (time, offset) = match (self, pieces.time(), pieces.to_numeric_offset()) {
                (Self::Date, None, None) => (Time::midnight(), 0),
                (Self::Timestamp(_), Some(time), Some(offset)) => (time, offset.seconds()),
                (Self::LocalTimestamp(_), Some(time), None) => (time, 0),
                _ => return None,
            };
            let since_epoch = pieces.date().to_datetime(time).duration_since(EPOCH);
            (since_epoch - SignedDuration::from_secs(offset.into())).as_nanos()
        };
        let unit = self.unit_nanos();
        i64::try_from(nanos / unit).ok().filter(|_| nanos % unit == 0)
    }
}
