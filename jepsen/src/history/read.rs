//! Reads a history that another tool wrote, in either format, as a stream.

use std::borrow::Cow;
use std::io::{self, BufRead};

use super::split::Splitter;
use super::text::edn_of;
use super::{History, HistoryError, growth, utf16};
use crate::check::declared;
use crate::edn::Edn;
use crate::op::{Op, Process};
use crate::{register, share};

/// The limit on invocations, completions and nemesis entries. They take about 10 GiB.
const ENTRIES_MAX: usize = 1 << 25;

/// The reason that a history cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {problem}")]
#[non_exhaustive]
pub struct ReadError {
    /// The line on which the faulty operation begins, from 1.
    pub line: usize,
    /// A description that quotes no text of the file.
    pub problem: String,
}

impl ReadError {
    pub(super) fn at(line: usize, problem: impl ToString) -> Self {
        Self { line, problem: problem.to_string() }
    }
}

impl History {
    /// Reads Jepsen's EDN or JSON: one operation per line, pretty-printed, or enclosed in one
    /// vector or array. The text may be UTF-8, UTF-16 or Latin-1, with any line ending.
    ///
    /// Indexes are optional and may have gaps, but must increase. The entries are renumbered from
    /// 0, and [`History::line_of`] locates them in the file.
    ///
    /// # Errors
    ///
    /// If the reader fails, an operation is invalid, or the history is not well-formed.
    pub fn read(reader: impl BufRead) -> Result<Self, ReadError> {
        let unreadable = |line, error| ReadError::at(line, format!("cannot read: {error}"));
        let mut reader = utf16::decoded(reader).map_err(|error| unreadable(1, error))?;
        let (mut splitter, mut entries) = (Splitter::default(), Entries::default());
        loop {
            let bytes = match reader.fill_buf() {
                Ok([]) => break,
                Ok(bytes) => bytes,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(unreadable(splitter.line(), error)),
            };
            splitter.feed(bytes, |line, text| {
                entries.push(line, text).map_err(|problem| ReadError { line, problem })
            })?;
            let consumed = bytes.len();
            reader.consume(consumed);
        }
        splitter.finish()?;
        entries.finish()
    }
}

#[derive(Default)]
struct Entries {
    ops: Vec<Op>,
    lines: Vec<usize>,
    /// The least `:index` that the next entry may have.
    next_index: usize,
}

impl Entries {
    fn push(&mut self, line: usize, bytes: &[u8]) -> Result<(), String> {
        if bytes.starts_with(b"#_") {
            return Ok(());
        }
        let edn = parse(line, &text_of(bytes))?;
        let mut op = Op::from_edn(&edn, self.next_index).map_err(|error| error.to_string())?;
        if op.index < self.next_index {
            return Err(format!(
                ":index {} follows :index {}: the file must hold one history, in real-time order",
                op.index,
                self.next_index - 1
            ));
        }
        if op.process == Process::Nemesis {
            declared(&op).transpose().map_err(|error| error.to_string())?;
            share::declared(&op).transpose().map_err(|error| error.to_string())?;
        }
        if self.ops.len() >= ENTRIES_MAX || self.ops.try_reserve(growth(&self.ops)).is_err() {
            return Err(format!(
                "the history is too long: the limit is {} entries",
                self.ops.len()
            ));
        }
        self.next_index = op.index.saturating_add(1);
        op.index = self.ops.len();
        self.ops.push(op);
        self.lines.push(line);
        Ok(())
    }

    fn finish(self) -> Result<History, ReadError> {
        let Self { ops, lines, .. } = self;
        let mut history = History::new(ops).map_err(|error| locate(&error, &lines))?;
        for op in history.outcomes() {
            let malformed = register::decode(&history, op).and_then(Result::err);
            if let Some((index, error)) = malformed.or_else(|| share::decode(&history, op)?.err()) {
                return Err(ReadError::at(lines[index], error));
            }
        }
        history.lines = lines;
        Ok(history)
    }
}

/// Text that is not UTF-8 counts as Latin-1. Only error messages have such characters.
fn text_of(bytes: &[u8]) -> Cow<'_, str> {
    match str::from_utf8(bytes) {
        Ok(text) => Cow::Borrowed(text),
        Err(_) => bytes.iter().copied().map(char::from).collect(),
    }
}

/// Parses an operation that begins on `line`. A quoted first key marks it as JSON.
fn parse(line: usize, text: &str) -> Result<Edn, String> {
    let later_line = |line_breaks: usize| match line_breaks {
        0 => String::new(),
        _ => format!(", noticed on line {}", line + line_breaks),
    };
    if text.strip_prefix('{').is_some_and(|rest| rest.trim_start().starts_with('"')) {
        let json = serde_json::from_str(text).map_err(|error| {
            // The position in the message counts from the operation, not from the file.
            let message = error.to_string();
            let what = message.rsplit_once(" at line ").map_or(&*message, |(what, _)| what);
            format!("invalid JSON: {what}{}", later_line(error.line().saturating_sub(1)))
        });
        return json.and_then(edn_of);
    }
    Edn::parse_clojure(text).map_err(|error| {
        let line_breaks = text.bytes().take(error.at).filter(|byte| *byte == b'\n').count();
        format!("invalid EDN: {}{}", error.what, later_line(line_breaks))
    })
}

/// Restates an error of [`History::new`] with lines in place of indexes.
fn locate(error: &HistoryError, lines: &[usize]) -> ReadError {
    let (index, problem) = match *error {
        HistoryError::Busy { process, index, open } => {
            let open = lines[open];
            (index, format!("process {process} has not completed its operation of line {open}"))
        }
        HistoryError::NotInvoked { process, index } => {
            (index, format!("process {process} completes an operation that it has not invoked"))
        }
        HistoryError::Mismatch { index, invocation } => {
            let invocation = lines[invocation];
            (index, format!("the completion does not match its invocation on line {invocation}"))
        }
        HistoryError::SentTwice { key, value, index } => {
            (index, format!("value {value} is sent to key {key} again: values must be unique"))
        }
        _ => (0, error.to_string()),
    };
    ReadError::at(lines.get(index).copied().unwrap_or(1), problem)
}
