//! JSON that keeps the order of keys and the digits of numbers, which a schema's GUID depends on.

use std::fmt;

use serde_json::Value;

use crate::{
    Code,
    error::Result,
    json::{Json, well_formed},
    limits::{BYTES_PER_STEP, Budget},
};

pub(crate) type Members = Vec<(String, Node)>;

/// It displays without spaces.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Node {
    Null,
    Boolean(bool),
    Number(String),
    String(String),
    Array(Vec<Self>),
    Object(Members),
}

impl Node {
    pub(crate) fn parse(text: &str, budget: &Budget) -> Result<Self> {
        Self::read(well_formed(text).map_err(|it| Code::InvalidSchema.error(it))?, budget)
    }

    fn read(text: &str, budget: &Budget) -> Result<Self> {
        // Each level scans its text again, which is much cheaper than parsing it.
        budget.spend(text.len() / (4 * BYTES_PER_STEP))?;
        let child = |text| budget.nested(|| Self::read(text, budget));
        Ok(match Json::parse(text).map_err(|it| Code::InvalidSchema.error(it))? {
            Json::Null => Self::Null,
            Json::Boolean(value) => Self::Boolean(value),
            Json::Number(digits) => Self::Number(digits.to_owned()),
            Json::String(text) => Self::String(text),
            Json::Array(items) => Self::Array(items.into_iter().map(child).collect::<Result<_>>()?),
            Json::Object(members) => Self::Object(
                members
                    .into_iter()
                    .map(|(key, text)| Ok((key, child(text)?)))
                    .collect::<Result<_>>()?,
            ),
        })
    }

    pub(crate) fn members(&self) -> &[(String, Self)] {
        if let Self::Object(members) = self { members } else { &[] }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        self.members().iter().rfind(|it| it.0 == key).map(|it| &it.1)
    }

    pub(crate) fn text(&self, key: &str) -> Option<&str> {
        if let Self::String(text) = self.get(key)? { Some(text) } else { None }
    }

    /// Calls `change` for this node and all below it.
    pub(crate) fn change_all(&mut self, change: &impl Fn(&mut Self)) {
        change(self);
        match self {
            Self::Array(items) => items.iter_mut().for_each(|it| it.change_all(change)),
            Self::Object(members) => members.iter_mut().for_each(|it| it.1.change_all(change)),
            _ => {}
        }
    }

    pub(crate) fn sort_keys(&mut self) {
        if let Self::Object(members) = self {
            members.sort_by(|a, b| a.0.cmp(&b.0));
        }
    }
}

impl From<&str> for Node {
    fn from(text: &str) -> Self {
        Self::String(text.to_owned())
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let commas = || std::iter::once("").chain(std::iter::repeat(","));
        match self {
            Self::Null => f.write_str("null"),
            Self::Boolean(value) => value.fmt(f),
            Self::Number(digits) => f.write_str(digits),
            Self::String(text) => Value::from(text.as_str()).fmt(f),
            Self::Array(items) => {
                f.write_str("[")?;
                items
                    .iter()
                    .zip(commas())
                    .try_for_each(|(item, comma)| write!(f, "{comma}{item}"))?;
                f.write_str("]")
            }
            Self::Object(members) => {
                f.write_str("{")?;
                for ((key, value), comma) in members.iter().zip(commas()) {
                    write!(f, "{comma}{}:{value}", Value::from(key.as_str()))?;
                }
                f.write_str("}")
            }
        }
    }
}

/// A number as Java's `Double` prints it.
pub(crate) fn java_double(text: &str) -> Option<String> {
    let number = text.parse().ok().filter(|it: &f64| it.is_finite())?;
    if number == 0.0 || (1e-3..1e7).contains(&number.abs()) {
        return Some(format!("{number:?}"));
    }
    let text = format!("{number:E}");
    Some(if text.contains('.') { text } else { text.replace('E', ".0E") })
}

/// A number as Java's `BigDecimal` prints it.
pub(crate) fn java_decimal(text: &str) -> Option<String> {
    let (sign, text) = text.split_at(usize::from(text.starts_with('-')));
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = format!("{:0>1}", format!("{whole}{fraction}").trim_start_matches('0'));
    let scale =
        i32::from(i16::try_from(fraction.len()).ok()?) - i32::from(exponent.parse::<i16>().ok()?);
    let exponent = i32::from(i16::try_from(digits.len()).ok()?) - 1 - scale;
    let with_point = |digits: &str, at| {
        format!("{sign}{}.{}", &digits[..at], &digits[at..]).trim_end_matches('.').to_owned()
    };
    Some(match usize::try_from(scale) {
        Ok(scale) if exponent >= -6 => {
            let digits = format!("{digits:0>width$}", width = scale + 1);
            with_point(&digits, digits.len() - scale)
        }
        _ => format!("{}E{exponent:+}", with_point(&digits, 1)),
    })
}
