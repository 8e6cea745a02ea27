//! Errors that name their place in a value, and the limit on work that produces no output.

use std::fmt::Write as _;

use crate::{
    excerpt::excerpt,
    limits::{DEPTH_MAX, OUTPUT_BYTES_MAX},
};

/// The steps of a path that a message shows.
const PATH_STEPS_MAX: usize = 16;

/// The work of one value on choosing branches and filling in defaults. A unit is about one byte.
const WORK_MAX: usize = 32 << 20;

#[derive(Debug)]
pub(crate) struct Failure(Box<Details>);

#[derive(Debug)]
struct Details {
    reason: String,
    /// Innermost first.
    path: Vec<String>,
}

impl Failure {
    pub(crate) fn in_field(mut self, name: &str) -> Self {
        self.0.path.push(format!(".{}", excerpt(name)));
        self
    }

    pub(crate) fn in_item(mut self, index: usize) -> Self {
        self.0.path.push(format!("[{index}]"));
        self
    }

    pub(crate) fn in_default(mut self) -> Self {
        self.0.reason.insert_str(0, "it is missing, and the schema's default is unusable: ");
        self
    }

    /// Such as `items[2].count: expected an int`.
    pub(crate) fn message(self) -> String {
        let Details { reason, path } = *self.0;
        let mut text: String = path.iter().rev().take(PATH_STEPS_MAX).map(String::as_str).collect();
        if text.is_empty() {
            return reason;
        }
        let more = if path.len() > PATH_STEPS_MAX { "..." } else { "" };
        write!(text, "{more}: {reason}").expect("writing to a string cannot fail");
        text.strip_prefix('.').unwrap_or(&text).to_owned()
    }
}

impl From<String> for Failure {
    fn from(reason: String) -> Self {
        Self(Box::new(Details { reason, path: Vec::new() }))
    }
}

impl From<&str> for Failure {
    fn from(reason: &str) -> Self {
        reason.to_owned().into()
    }
}

/// The units spent of [`WORK_MAX`].
#[derive(Default)]
pub(crate) struct Work(usize);

impl Work {
    pub(crate) fn spend(&mut self, units: usize) -> Result<(), Failure> {
        self.0 += units;
        if self.0 > WORK_MAX {
            return Err("its unions and defaults take too much work".into());
        }
        Ok(())
    }
}

pub(crate) fn too_deep() -> String {
    format!("it is nested more than {DEPTH_MAX} levels deep")
}

pub(crate) fn check_output(size: usize) -> Result<(), Failure> {
    if size > OUTPUT_BYTES_MAX {
        return Err(format!("the result exceeds {OUTPUT_BYTES_MAX} bytes").into());
    }
    Ok(())
}

/// The first few of the items, separated by `separator`.
pub(crate) fn some_of(items: impl Iterator<Item = String>, separator: &str) -> String {
    const SHOWN_MAX: usize = 8;
    let mut shown: Vec<_> = items.take(SHOWN_MAX + 1).collect();
    if let Some(last) = shown.get_mut(SHOWN_MAX) {
        "...".clone_into(last);
    }
    shown.join(separator)
}
