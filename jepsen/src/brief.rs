//! Abbreviated display of operations and lists, for findings.

use std::fmt::{self, Display};

use crate::op::Op;

/// The number of characters shown of an operation.
const OP_CHARS_MAX: usize = 240;

/// The number of elements shown of a list.
const LISTED_MAX: usize = 12;

/// Displays an operation as EDN, truncated if it is long.
pub(crate) struct Brief<'h>(pub &'h Op);

impl Display for Brief<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = self.0.to_string();
        match line.char_indices().nth(OP_CHARS_MAX) {
            Some((end, _)) => write!(f, "{} ...", &line[..end]),
            None => f.write_str(&line),
        }
    }
}

/// Writes the first items of a list of `total`, followed by the number omitted.
pub(crate) fn list<T: Display>(
    f: &mut fmt::Formatter<'_>,
    items: &[T],
    total: usize,
) -> fmt::Result {
    let shown = items.len().min(LISTED_MAX);
    for (i, item) in items[..shown].iter().enumerate() {
        write!(f, "{}{item}", if i == 0 { "" } else { " " })?;
    }
    if total > shown {
        write!(f, " and {} more", total - shown)?;
    }
    Ok(())
}
