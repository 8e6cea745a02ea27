//! Logical types, which give a meaning to the numbers or bytes of another type.

use std::fmt;

use crate::json_tree::Node;

/// The logical types without parameters, each after the type that it annotates.
const NAMED: [(&str, &str); 13] = [
    ("int", "date"),
    ("int", "time-millis"),
    ("long", "time-micros"),
    ("long", "timestamp-millis"),
    ("long", "timestamp-micros"),
    ("long", "timestamp-nanos"),
    ("long", "local-timestamp-millis"),
    ("long", "local-timestamp-micros"),
    ("long", "local-timestamp-nanos"),
    ("string", "uuid"),
    ("bytes", "big-decimal"),
    ("fixed", "uuid"),
    ("fixed", "duration"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Logical {
    Decimal {
        precision: usize,
        scale: usize,
    },
    /// Such as `date` or `uuid`.
    Named(&'static str),
}

impl Logical {
    /// As the specification requires, an unknown or invalid logical type is ignored.
    pub(super) fn read(keyword: &str, node: &Node) -> Option<Self> {
        let count = |key: &str| match node.get(key)? {
            Node::Number(digits) => digits.parse::<usize>().ok(),
            _ => None,
        };

        match (keyword, node.text("logicalType")?) {
            ("bytes" | "fixed", "decimal") => {
                let precision = count("precision").filter(|precision| *precision > 0)?;
                let scale = if node.get("scale").is_some() { count("scale")? } else { 0 };
                (scale <= precision).then_some(Self::Decimal { precision, scale })
            }
            ("fixed", "uuid") if count("size") != Some(16) => None,
            ("fixed", "duration") if count("size") != Some(12) => None,
            (_, name) => NAMED
                .iter()
                .find(|(base, known)| *base == keyword && *known == name)
                .map(|&(_, known)| Self::Named(known)),
        }
    }

    /// Whether every value of the writer is valid for this type, and keeps its meaning. `keyword`
    /// is the type that this one annotates.
    pub(super) fn reads(self, keyword: &str, writer: Option<Self>) -> bool {
        match (self, writer) {
            (
                Self::Decimal { precision, scale },
                Some(Self::Decimal { precision: written_precision, scale: written_scale }),
            ) => scale == written_scale && precision >= written_precision,
            (_, Some(writer)) => self == writer,
            // Not every number is a time of day, and not every string a UUID.
            (Self::Named(name), None) => {
                keyword == "fixed" || name == "date" || name.contains("timestamp")
            }
            (Self::Decimal { .. }, None) => false,
        }
    }
}

impl fmt::Display for Logical {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Decimal { precision, scale } => write!(f, "decimal({precision}, {scale})"),
            Self::Named(name) => f.write_str(name),
        }
    }
}
