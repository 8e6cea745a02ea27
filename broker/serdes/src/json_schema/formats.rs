//! The checks of `format`, and those of `multipleOf` for decimal fractions.

use std::error::Error;

use boon::Format;
use serde_json::{Map, Value};

use super::keywords::Draft;

/// The formats whose checks may take quadratic time.
const UNCHECKED: [&str; 3] = ["regex", "idn-hostname", "idn-email"];

/// The validator divides in floating point, where 19.99 is no multiple of 0.01. These formats
/// replace such a `multipleOf`.
pub(super) const DECIMALS: [(f64, Format); 6] = [
    (1e-1, Format { name: "as a multipleOf 0.1", func: has_decimals::<1> }),
    (1e-2, Format { name: "as a multipleOf 0.01", func: has_decimals::<2> }),
    (1e-3, Format { name: "as a multipleOf 0.001", func: has_decimals::<3> }),
    (1e-4, Format { name: "as a multipleOf 0.0001", func: has_decimals::<4> }),
    (1e-5, Format { name: "as a multipleOf 0.00001", func: has_decimals::<5> }),
    (1e-6, Format { name: "as a multipleOf 0.000001", func: has_decimals::<6> }),
];

/// Leaves a subschema with the `format` that is to be asserted, if any.
pub(super) fn adjust(keywords: &mut Map<String, Value>, draft: Draft) {
    let text = |name| keywords.get(name).and_then(Value::as_str);
    // Since 2019-09, a format is only an annotation. All known formats are for strings.
    if draft >= Draft::V2019
        || text("type") == Some("number")
        || text("format").is_some_and(|format| UNCHECKED.contains(&format))
    {
        keywords.remove("format");
    }
    let factor = keywords.get("multipleOf").and_then(Value::as_f64);
    if let Some((_, format)) = DECIMALS.iter().find(|(unit, _)| Some(*unit) == factor)
        && !keywords.contains_key("format")
    {
        keywords.remove("multipleOf");
        keywords.insert("format".to_owned(), format.name.into());
    }
}

fn has_decimals<const MAX: usize>(value: &Value) -> Result<(), Box<dyn Error>> {
    let digits = value.as_f64().unwrap_or_default().to_string();
    match digits.split_once('.') {
        Some((_, decimals)) if decimals.len() > MAX => Err("it has too many decimals".into()),
        _ => Ok(()),
    }
}
