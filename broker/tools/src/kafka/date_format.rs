//! The numeric fields of Java's `SimpleDateFormat`, in UTC.

use std::str::FromStr;

use jiff::tz::Offset;
use protocol::Timestamp;

/// The letters of the year, month, day, hour, minute, second and millisecond.
const LETTERS: [char; 7] = ['y', 'M', 'd', 'H', 'm', 's', 'S'];

#[derive(Clone, Debug)]
pub(super) struct DateFormat(Vec<Item>);

#[derive(Clone, Copy, Debug)]
enum Item {
    Literal(char),
    /// `index` is a position in [`LETTERS`].
    Field {
        index: usize,
        width: usize,
    },
}

impl FromStr for DateFormat {
    type Err = String;

    fn from_str(pattern: &str) -> Result<Self, String> {
        let (mut items, mut is_quoted) = (Vec::new(), false);
        let mut characters = pattern.chars().peekable();
        while let Some(character) = characters.next() {
            if character == '\'' && characters.next_if_eq(&'\'').is_none() {
                is_quoted = !is_quoted;
                continue;
            }
            if is_quoted || !character.is_ascii_alphabetic() {
                items.push(Item::Literal(character));
                continue;
            }

            let mut width = 1;
            while characters.next_if_eq(&character).is_some() {
                width += 1;
            }
            // Three or more M stand for the month's name.
            let index = LETTERS.iter().position(|letter| *letter == character);
            let index = index.filter(|_| character != 'M' || width <= 2).ok_or_else(|| {
                format!("{character} is not supported here; use yyyy, MM, dd, HH, mm, ss and SSS")
            })?;
            items.push(Item::Field { index, width });
        }
        Ok(Self(items))
    }
}

impl DateFormat {
    pub(super) fn format(&self, time: Timestamp) -> String {
        let instant = jiff::Timestamp::from_millisecond(time.0).unwrap_or_default();
        let civil = Offset::UTC.to_datetime(instant);
        let fields: [i16; 7] = [
            civil.year(),
            civil.month().into(),
            civil.day().into(),
            civil.hour().into(),
            civil.minute().into(),
            civil.second().into(),
            civil.millisecond(),
        ];

        let text = |item: &Item| match *item {
            Item::Literal(character) => character.to_string(),
            Item::Field { index: 0, width: 2 } => format!("{:02}", civil.year() % 100),
            Item::Field { index, width } => format!("{:0width$}", fields[index]),
        };
        self.0.iter().map(text).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_padded_and_quoted_text_is_kept() {
        let format = |pattern: &str| {
            pattern.parse::<DateFormat>().map(|format| format.format(Timestamp(981_173_106_007)))
        };
        assert_eq!(format("yyyy-MM-dd HH:mm:ss:SSS").unwrap(), "2001-02-03 04:05:06:007");
        assert_eq!(format("yy'T'H 'o''clock'").unwrap(), "01T4 o'clock");
        assert!(format("EEE").is_err() && format("MMM").is_err());
    }
}
