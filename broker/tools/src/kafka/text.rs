//! Lines, tables and errors as Kafka's tools print them.

use std::{fmt::Display, io::ErrorKind, time::Duration};

use protocol::ErrorCode;

use crate::{Context, Error, perf::report::float, printable};

impl Context {
    /// Prints a line. As in Java, a closed pipe does not end the command, which may have more to change.
    pub(super) fn line(&mut self, line: impl Display) -> Result<(), Error> {
        match writeln!(self.output, "{line}") {
            Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Each flag comes with whether it was given without having an effect.
    pub(super) fn warn_of_ignored(&mut self, flags: &[(&str, bool)]) {
        for (flag, is_ignored) in flags {
            if *is_ignored {
                self.warn(format_args!("{flag} has no effect"));
            }
        }
    }

    /// Prints rows under headings, each of which has the minimum width of its column.
    pub(super) fn table(
        &mut self,
        columns: &[(&str, usize)],
        rows: impl IntoIterator<Item = Vec<String>>,
    ) -> Result<(), Error> {
        let headings = columns.iter().map(|(name, _)| (*name).to_owned()).collect();
        let escape = |row: Vec<String>| Vec::from_iter(row.iter().map(|cell| printable(cell)));
        let rows: Vec<_> = [headings].into_iter().chain(rows).map(escape).collect();
        let width = |at: usize| {
            rows.iter().map(|row| row[at].chars().count()).fold(columns[at].1, usize::max)
        };
        let widths: Vec<_> = (0..columns.len()).map(width).collect();
        rows.iter().try_for_each(|row| {
            let cells = row
                .iter()
                .zip(&widths)
                .map(|(cell, width)| cell.clone() + &" ".repeat(width - cell.chars().count()));
            self.line(join(cells, " ").trim_end())
        })
    }
}

pub(super) fn join(items: impl IntoIterator<Item: Display>, separator: &str) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(separator)
}

/// The MB of Kafka's benchmarks.
pub(super) fn mebibytes(bytes: u64) -> f64 {
    float(bytes) / (1024.0 * 1024.0)
}

/// 0 if no time has passed.
pub(super) fn per_second(amount: f64, elapsed: Duration) -> f64 {
    if elapsed.is_zero() { 0.0 } else { amount / elapsed.as_secs_f64() }
}

/// The plural ending of a noun.
pub(super) fn plural(count: usize) -> &'static str {
    if count == 1 { "" } else { "s" }
}

/// The broker's own message, if the error has one.
pub(super) fn message(error: &client::Error) -> String {
    printable(&match error {
        client::Error::Answer { message: Some(message), .. } => message.to_string(),
        client::Error::Answer { code: ErrorCode::NonEmptyGroup, .. } => {
            "The group is not empty.".to_owned()
        }
        client::Error::Answer { code: ErrorCode::GroupIdNotFound, .. } => {
            "The group id does not exist.".to_owned()
        }
        _ => error.to_string(),
    })
}

/// `DescribeConfigs` as Java's `DESCRIBE_CONFIGS`.
pub(super) fn constant(name: &str) -> String {
    let mut text = String::new();
    for c in name.chars() {
        text.extend((c.is_ascii_uppercase() && !text.is_empty()).then_some('_'));
        text.push(c.to_ascii_uppercase());
    }
    text
}

pub(super) fn java_double(value: f64) -> String {
    match format!("{value:E}") {
        _ if value == 0.0 || (1e-3..1e7).contains(&value.abs()) => format!("{value:?}"),
        text if text.contains('.') => text,
        text => text.replace('E', ".0E"),
    }
}
