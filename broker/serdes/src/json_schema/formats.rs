//! The checks of `format`, and the formats that replace a decimal `multipleOf` or a large `pattern`.

use std::{cell::RefCell, convert::Infallible, error::Error, sync::Arc};

use boon::Format;
use num_bigint::BigInt;
use registry::json_schema::keywords::Draft;
use serde_json::{Map, Value, json};

use super::pattern::LargePattern;
use crate::excerpt::excerpt;

/// The formats whose checks may take quadratic time.
const UNCHECKED: [&str; 3] = ["regex", "idn-hostname", "idn-email"];

/// The validator divides in floating point, where 19.99 is no multiple of 0.01. A format replaces each such `multipleOf`.
/// A format is a bare function, so it finds its factor in [`FACTORS`].
pub(super) const MULTIPLES: [Format; 16] = {
    macro_rules! formats {
        ($($at:literal)*) => { [$(Format { name: concat!("multipleOf ", $at), func: is_multiple::<$at> }),*] };
    }
    formats!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15)
};

/// A format replaces each `pattern` that is too large for the validator. It finds the pattern in [`LARGE_PATTERNS`].
pub(super) static MATCHES: &[Format] = {
    macro_rules! row {
        ($row:literal; $($column:literal)*) => {
            [$(Format { name: concat!("pattern ", $row, ".", $column), func: is_match::<$row, $column> }),*]
        };
    }
    macro_rules! rows {
        ($($row:literal)*) => { [$(row!($row; 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15)),*] };
    }
    const ROWS: &[[Format; MATCHES_PER_ROW]] = &rows!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15);
    ROWS.as_flattened()
};
const MATCHES_PER_ROW: usize = 16;

thread_local! {
    /// The large patterns of the schema that this thread is validating with.
    pub(super) static LARGE_PATTERNS: RefCell<Arc<[LargePattern]>> = RefCell::default();

    /// The factors of the schema that this thread is validating with.
    pub(super) static FACTORS: RefCell<Vec<f64>> = RefCell::default();
}

/// Leaves a subschema with the `format` that is to be asserted, if any.
pub(super) fn adjust(keywords: &mut Map<String, Value>, draft: Draft, factors: &mut Vec<f64>) {
    let text = |name| keywords.get(name).and_then(Value::as_str);
    // Since 2019-09, a format is only an annotation. All known formats are for strings.
    if draft >= Draft::V2019
        || text("type") == Some("number")
        || text("format").is_some_and(|format| UNCHECKED.contains(&format))
    {
        keywords.remove("format");
    }
    let Some(factor) =
        keywords.get("multipleOf").and_then(Value::as_f64).filter(|it| it.fract() > 0.0)
    else {
        return;
    };
    let at =
        factors.iter().position(|it| it.to_bits() == factor.to_bits()).unwrap_or(factors.len());
    if let Some(format) = MULTIPLES.get(at) {
        replace(keywords, "multipleOf", format);
        factors.extend((at == factors.len()).then_some(factor));
    }
}

/// Replaces a keyword by a format. The validator refuses the schema if its `allOf` is not an array.
pub(super) fn replace(keywords: &mut Map<String, Value>, keyword: &str, format: &Format) {
    keywords.remove(keyword);
    if let Value::Array(all) = keywords.entry("allOf").or_insert_with(|| json!([])) {
        all.push(json!({ "format": format.name }));
    }
}

fn is_match<const ROW: usize, const COLUMN: usize>(value: &Value) -> Result<(), Box<dyn Error>> {
    match_large_pattern(ROW * MATCHES_PER_ROW + COLUMN, value)
}

fn match_large_pattern(index: usize, value: &Value) -> Result<(), Box<dyn Error>> {
    let patterns = LARGE_PATTERNS.with_borrow(Arc::clone);
    let Some((text, large)) = value.as_str().zip(patterns.get(index)) else { return Ok(()) };

    // The count of the validation's cost has run this match, within its limit.
    let Ok(is_match) = large.pattern.is_match(text, |_| Ok::<_, Infallible>(()));
    if is_match {
        return Ok(());
    }
    Err(format!("'{}' does not match pattern '{}'", excerpt(text), large.text).into())
}

fn is_multiple<const AT: usize>(value: &Value) -> Result<(), Box<dyn Error>> {
    let Some((number, factor)) = value.as_f64().zip(FACTORS.with_borrow(|it| it.get(AT).copied()))
    else {
        return Ok(());
    };
    // The shortest digits that give a double are those of the document.
    let texts = [number, factor].map(|it| it.to_string());
    let parts = texts.each_ref().map(|it| it.split_once('.').unwrap_or((it, "")));
    let scale = parts[0].1.len().max(parts[1].1.len());
    let [scaled, divisor] =
        parts.map(|(whole, decimals)| format!("{whole}{decimals:0<scale$}").parse::<BigInt>());
    if scaled? % divisor? == BigInt::ZERO {
        Ok(())
    } else {
        Err(format!("{number} is not a multiple of {factor}").into())
    }
}
