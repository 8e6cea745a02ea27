//! Command output: aligned tables or JSON.

use std::{fmt, io};

use clap::{Args, ValueEnum};
use serde::Serialize;

use crate::Error;

/// The output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Human-readable text.
    #[default]
    Table,
    /// JSON, for scripts.
    Json,
}

#[derive(Debug, Args)]
pub(crate) struct Output {
    /// Output format.
    #[arg(long = "output", short = 'o', value_name = "FORMAT", default_value = "table")]
    pub(crate) format: Format,
}

impl Output {
    /// Prints a value as a table or as JSON.
    pub(crate) fn print<T: Serialize>(
        &self,
        out: &mut dyn io::Write,
        value: &T,
        table: impl FnOnce(&T) -> Table,
    ) -> Result<(), Error> {
        self.print_text(out, value, |value| table(value).to_string())
    }

    /// Prints a value as free text or as JSON. The text must end with a newline.
    pub(crate) fn print_text<T: Serialize + ?Sized>(
        &self,
        out: &mut dyn io::Write,
        value: &T,
        text: impl FnOnce(&T) -> String,
    ) -> Result<(), Error> {
        match self.format {
            Format::Table => write!(out, "{}", text(value))?,
            Format::Json => {
                serde_json::to_writer_pretty(&mut *out, value).map_err(io::Error::from)?;
                writeln!(out)?;
            }
        }
        Ok(out.flush()?)
    }
}

/// A table whose columns are as wide as their widest cell.
#[derive(Debug)]
pub(crate) struct Table {
    rows: Vec<Vec<String>>,
}

impl Table {
    pub(crate) fn new<const N: usize>(headings: [&str; N]) -> Self {
        Self { rows: vec![headings.map(str::to_owned).into()] }
    }

    pub(crate) fn row<const N: usize>(&mut self, cells: [String; N]) {
        debug_assert_eq!(N, self.rows[0].len(), "a row must have one cell per heading");
        self.rows.push(cells.into());
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let column_count = self.rows[0].len();
        let width = |column: usize| {
            self.rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0)
        };
        let widths: Vec<_> = (0..column_count).map(width).collect();
        for row in &self.rows {
            let mut line = String::new();
            for (cell, width) in row.iter().zip(&widths) {
                line.push_str(&format!("{cell:width$}  "));
            }
            writeln!(f, "{}", line.trim_end())?;
        }
        Ok(())
    }
}

/// A table cell for an optional value: `-` if it is absent.
pub(crate) fn optional_cell(value: Option<impl fmt::Display>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// A table cell for broker ids: comma-separated, or `-` if there are none.
pub(crate) fn ids_cell(ids: &[i32]) -> String {
    let ids: Vec<_> = ids.iter().map(i32::to_string).collect();
    optional_cell((!ids.is_empty()).then(|| ids.join(",")))
}

/// Treats a closed output pipe as success, because a reader such as `head` may stop early.
pub(crate) fn ignore_broken_pipe(result: Result<(), Error>) -> Result<(), Error> {
    match result {
        Err(Error::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_fit_their_widest_cell() {
        let mut table = Table::new(["TOPIC", "N"]);
        table.row(["orders-of-the-day".to_owned(), "1".to_owned()]);
        table.row(["ü".to_owned(), "20".to_owned()]);
        let expected = "TOPIC              N\norders-of-the-day  1\nü                  20\n";
        assert_eq!(table.to_string(), expected);
    }

    #[test]
    fn broken_pipe_is_not_a_failure() {
        let closed = io::Error::from(io::ErrorKind::BrokenPipe);
        assert!(ignore_broken_pipe(Err(Error::Output(closed))).is_ok());
        let full = io::Error::from(io::ErrorKind::StorageFull);
        assert!(ignore_broken_pipe(Err(Error::Output(full))).is_err());
    }
}
