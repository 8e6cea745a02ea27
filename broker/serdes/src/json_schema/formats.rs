//! The checks of `format`, and those of `multipleOf` for decimal fractions.

use std::{cell::RefCell, error::Error};

use boon::Format;
use num_bigint::BigInt;
use serde_json::{Map, Value, json};

use super::keywords::Draft;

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

thread_local! {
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
    if let Some(format) = MULTIPLES.get(at)
        && let Value::Array(all) = keywords.entry("allOf").or_insert(json!([]))
    {
        all.push(json!({ "format": format.name }));
        keywords.remove("multipleOf");
        factors.extend((at == factors.len()).then_some(factor));
    }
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
