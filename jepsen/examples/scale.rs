//! Measures the checkers on a large history.
//!
//! `scale OPERATIONS [logs|registers]` prints the history of a model cluster, optionally with a bug
//! in its logs or registers. `scale` without arguments checks the history on its standard input,
//! and prints the page on its standard output and the verdict on its standard error.

use std::error::Error;
use std::io::{self, Write as _};

use jepsen::{CheckOptions, History};

#[path = "../tests/it/check/model.rs"]
mod model;

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    if let Some(operations) = arguments.next() {
        let bug = match arguments.next().as_deref() {
            None => None,
            Some("logs") => Some(model::Bug::TruncatesLogs),
            Some("registers") => Some(model::Bug::RevertsRegisters),
            Some(_) => return Err("usage: scale [OPERATIONS [logs|registers]]".into()),
        };
        return Ok(model::history(1, operations.parse()?, bug).write_edn(io::stdout().lock())?);
    }
    let history = History::read(io::stdin().lock()).map_err(|error| error.to_string())?;
    let report = jepsen::check(&history, &CheckOptions::default());
    io::stdout().write_all(report.to_html("standard input", &[]).as_bytes())?;
    Ok(writeln!(io::stderr(), "{report}")?)
}
