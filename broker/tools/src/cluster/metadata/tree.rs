//! A tree of named values: path lookup, and its text and JSON forms within limits.

use std::fmt::Write as _;

use metadata::near_miss::nearest;
use serde::{Serialize, Serializer, ser::SerializeMap as _};
use serde_json::Value;

use crate::{Error, printable::printable};

/// The JSON key for the number of entries that a limit has left out. No topic can have this name.
const OMITTED: &str = "(omitted)";

/// How many of a directory's names a tip lists.
const NAMES_LISTED_MAX: usize = 12;

#[derive(Debug)]
pub(super) enum Node {
    Value(Value),
    /// A sensitive configuration value; null in JSON.
    Hidden,
    Directory(Directory),
}

#[derive(Debug)]
pub(super) struct Directory {
    entries: Vec<(String, Node)>,
    /// Whether the entries are a list of any length, rather than the fields of one thing.
    is_list: bool,
    /// Shown instead of the entries at the depth limit.
    summary: Option<String>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) depth: u16,
    /// The maximum number of entries of each list.
    pub(super) entries: usize,
}

/// The part of a node that is within the limits.
pub(super) struct View<'a> {
    node: &'a Node,
    limits: Limits,
}

impl Node {
    pub(super) fn value(value: impl Into<Value>) -> Self {
        Self::Value(value.into())
    }

    pub(super) fn fields<'a>(fields: impl IntoIterator<Item = (&'a str, Self)>) -> Self {
        let entries = fields.into_iter().map(|(name, node)| (name.to_owned(), node)).collect();
        Self::Directory(Directory { entries, is_list: false, summary: None })
    }

    pub(super) fn list(entries: impl IntoIterator<Item = (impl ToString, Self)>) -> Self {
        let entries = entries.into_iter().map(|(name, node)| (name.to_string(), node)).collect();
        Self::Directory(Directory { entries, is_list: true, summary: None })
    }

    pub(super) fn with_summary(mut self, summary: String) -> Self {
        if let Self::Directory(directory) = &mut self {
            directory.summary = Some(summary);
        }
        self
    }

    pub(super) fn view(&self, limits: Limits) -> View<'_> {
        View { node: self, limits }
    }

    /// The node at a path below this one.
    pub(super) fn find(&self, path: &[&str]) -> Result<&Self, Error> {
        let mut node = self;
        for (level, name) in path.iter().enumerate() {
            let entries = match node {
                Self::Directory(directory) => directory.entries.as_slice(),
                Self::Value(_) | Self::Hidden => &[],
            };
            let Some((_, found)) = entries.iter().find(|(known, _)| known == name) else {
                let parent = format!("/{}", path[..level].join("/"));
                let names: Vec<&str> = entries.iter().map(|(name, _)| name.as_str()).collect();
                let tip = match (nearest(name, names.iter().copied()), names.len()) {
                    (_, 0) => format!("{parent} has no entries"),
                    (_, 1..=NAMES_LISTED_MAX) => format!("{parent} has {}", names.join(", ")),
                    (Some(similar), _) => format!("did you mean {similar}?"),
                    (None, count) => format!("{parent} has {count} other entries"),
                };
                let missing = format!("/{} does not exist", path[..=level].join("/"));
                return Err(Error::NotFound(printable(&missing)).with_tip(printable(&tip)));
            };
            node = found;
        }
        Ok(node)
    }
}

impl<'a> View<'a> {
    /// The entries within the limits, and the number of the others.
    fn entries(&self, directory: &'a Directory) -> (Vec<(&'a str, Self)>, usize) {
        let count = match (self.limits.depth, directory.is_list) {
            (0, _) => 0,
            (_, true) => self.limits.entries,
            (_, false) => usize::MAX,
        };
        let limits = Limits { depth: self.limits.depth.saturating_sub(1), ..self.limits };
        let shown = directory.entries.iter().take(count);
        let shown: Vec<_> = shown.map(|(name, node)| (name.as_str(), node.view(limits))).collect();
        let omitted = directory.entries.len() - shown.len();
        (shown, omitted)
    }

    /// An indented tree. A single value is printed alone, for scripts.
    pub(super) fn text(&self, path: &str) -> String {
        let mut text = String::new();
        match self.node {
            Node::Value(value) => _ = writeln!(text, "{}", value_text(value)),
            Node::Hidden => text.push_str("(hidden)\n"),
            Node::Directory(_) => self.write(path.trim_end_matches('/'), 0, &mut text),
        }
        text
    }

    fn write(&self, name: &str, indent: usize, text: &mut String) {
        let name = format!("{:indent$}{}", "", printable(name));
        let Node::Directory(directory) = self.node else {
            _ = write!(text, "{name}: {}", self.text(""));
            return;
        };
        let (shown, omitted) = self.entries(directory);
        let summary = match (shown.len(), omitted, &directory.summary) {
            (1.., ..) => String::new(),
            (0, 0, _) => "  (empty)".to_owned(),
            (0, _, Some(summary)) => format!("  {}", printable(summary)),
            (0, 1, None) => "  (1 entry)".to_owned(),
            (0, _, None) => format!("  ({omitted} entries)"),
        };
        _ = writeln!(text, "{name}/{summary}");
        for (name, view) in &shown {
            view.write(name, indent + 2, text);
        }
        if omitted > 0 && !shown.is_empty() {
            _ = writeln!(text, "{:indent$}  ({omitted} more; --limit shows them)", "");
        }
    }
}

fn value_text(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::Array(values) if values.is_empty() => "-".to_owned(),
        Value::Array(values) => values.iter().map(value_text).collect::<Vec<_>>().join(","),
        Value::String(text) => printable(text),
        other => other.to_string(),
    }
}

impl Serialize for View<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let directory = match self.node {
            Node::Value(value) => return value.serialize(serializer),
            Node::Hidden => return serializer.serialize_none(),
            Node::Directory(directory) => directory,
        };
        let (shown, omitted) = self.entries(directory);
        let mut map = serializer.serialize_map(None)?;
        for (name, view) in &shown {
            map.serialize_entry(name, view)?;
        }
        if omitted > 0 {
            map.serialize_entry(OMITTED, &omitted)?;
        }
        map.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn example() -> Node {
        let topic = |id: i32| {
            Node::fields([("id", Node::value(id)), ("isr", Node::value(vec![1, 2]))])
                .with_summary(format!("id={id}"))
        };
        Node::fields([
            ("topics", Node::list([("a", topic(1)), ("b", topic(2)), ("c", topic(3))])),
            ("configs", Node::list([("key\n", Node::value("\x1b[2J")), ("secret", Node::Hidden)])),
        ])
    }

    #[test]
    fn limits_cut_depth_and_lists_but_not_fields() {
        let tree = example();
        let view = tree.view(Limits { depth: 2, entries: 1 });
        let text = "/\n  topics/\n    a/  id=1\n    (2 more; --limit shows them)\n  configs/\n    \
                    key\\n: \\u{1b}[2J\n    (1 more; --limit shows them)\n";
        assert_eq!(view.text("/"), text);
        let json = serde_json::to_value(&view).unwrap();
        assert_eq!(json["topics"], serde_json::json!({"a": {OMITTED: 2}, OMITTED: 2}));
    }

    #[test]
    fn path_selects_a_value_or_names_the_missing_entry() {
        let (tree, limits) = (example(), Limits { depth: 9, entries: 9 });
        let text = |path: &[&str]| tree.find(path).unwrap().view(limits).text("");
        assert_eq!(text(&["topics", "b", "isr"]), "1,2\n");
        assert_eq!(text(&["configs", "secret"]), "(hidden)\n");
        let error = tree.find(&["topics", "d", "id"]).unwrap_err();
        assert_eq!(error.to_string(), "/topics/d does not exist");
        assert_eq!(error.tip(), Some("/topics has a, b, c"));
        assert!(tree.find(&["topics", "a", "id", "below"]).is_err());
    }
}
