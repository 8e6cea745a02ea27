//! What became of each of several topics or groups: a line for each, or JSON.

use std::{collections::BTreeMap, fmt};

use serde::Serialize;

use crate::{
    Context, Error,
    output::{Output, unless_closed},
};

/// What became of each of several things of a kind.
#[derive(Debug)]
pub(crate) struct Outcomes {
    /// What they are: `topic` or `group`.
    kind: &'static str,
    lines: String,
    outcomes: Vec<Outcome>,
    failures: Vec<Error>,
}

#[derive(Debug, Serialize)]
struct Outcome {
    /// Its name, by its kind.
    #[serde(flatten)]
    name: BTreeMap<&'static str, String>,
    /// One word.
    outcome: &'static str,
    error: Option<String>,
}

impl Outcomes {
    pub(crate) fn of(kind: &'static str) -> Self {
        Self { kind, lines: String::new(), outcomes: Vec::new(), failures: Vec::new() }
    }

    /// It went well: a line for people, a word for programs.
    pub(crate) fn good(&mut self, name: &impl fmt::Display, line: String, outcome: &'static str) {
        self.lines.push_str(&line);
        self.lines.push('\n');
        self.push(name, outcome, None);
    }

    /// It did not.
    pub(crate) fn bad(&mut self, name: &impl fmt::Display, error: Error) {
        self.push(name, "failed", Some(error.to_string()));
        self.failures.push(error);
    }

    fn push(&mut self, name: &impl fmt::Display, outcome: &'static str, error: Option<String>) {
        let name = BTreeMap::from([(self.kind, name.to_string())]);
        self.outcomes.push(Outcome { name, outcome, error });
    }

    /// Tells all of it, and ends with the first failure.
    pub(crate) fn conclude(self, mut context: Context, output: &Output) -> Result<(), Error> {
        let printed = output.print_text(&mut *context.output, &self.outcomes, |_| self.lines);
        unless_closed(printed)?;
        context.conclude(self.failures)
    }
}
