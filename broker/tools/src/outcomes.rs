//! The result for each of several topics, groups or brokers, printed as lines or as JSON.

use std::{collections::BTreeMap, fmt};

use serde::Serialize;

use crate::{
    Context, Error,
    output::{Output, ignore_broken_pipe},
    record_count::RecordCount,
};

/// The results of one command for several resources of one kind.
#[derive(Debug)]
pub(crate) struct Outcomes {
    /// The JSON key for the name: `topic`, `group` or `broker`.
    kind: &'static str,
    lines: String,
    outcomes: Vec<Outcome>,
    failures: Vec<Error>,
    note: Option<&'static str>,
}

#[derive(Debug, Serialize)]
struct Outcome {
    /// One entry, from the kind to the resource's name.
    #[serde(flatten)]
    name: BTreeMap<&'static str, String>,
    /// A stable identifier, such as `created` or `failed`.
    outcome: &'static str,
    error: Option<String>,
    /// The records that the command destroys, if it counts them.
    #[serde(skip_serializing_if = "Option::is_none")]
    records: Option<RecordCount>,
}

impl Outcomes {
    pub(crate) fn new(kind: &'static str) -> Self {
        Self { kind, lines: String::new(), outcomes: Vec::new(), failures: Vec::new(), note: None }
    }

    /// Records a success: `line` for text output, and `outcome` for JSON.
    pub(crate) fn success(
        &mut self,
        name: &impl fmt::Display,
        line: String,
        outcome: &'static str,
    ) {
        self.lines.push_str(&line);
        self.lines.push('\n');
        self.push(name, outcome, None);
    }

    /// Adds the number of destroyed records to the JSON of the latest result.
    pub(crate) fn add_records(&mut self, records: Option<RecordCount>) {
        if let Some(latest) = self.outcomes.last_mut() {
            latest.records = records;
        }
    }

    /// Records a failure.
    pub(crate) fn failure(&mut self, name: &impl fmt::Display, error: Error) {
        self.push(name, "failed", Some(error.to_string()));
        self.failures.push(error);
    }

    /// Sets a note that follows the results.
    pub(crate) fn note(&mut self, note: &'static str) {
        self.note = Some(note);
    }

    fn push(&mut self, name: &impl fmt::Display, outcome: &'static str, error: Option<String>) {
        let name = BTreeMap::from([(self.kind, name.to_string())]);
        self.outcomes.push(Outcome { name, outcome, error, records: None });
    }

    /// Prints all results, and returns the first failure.
    pub(crate) fn finish(self, mut context: Context, output: &Output) -> Result<(), Error> {
        let printed = output.print_text(&mut *context.output, &self.outcomes, |_| self.lines);
        ignore_broken_pipe(printed)?;
        if let Some(note) = self.note {
            context.note(note);
        }
        context.report_failures(self.failures)
    }
}
