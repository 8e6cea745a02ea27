//! A condition on a field of a JSON value, such as `order.items[0].price>10`.
//!
//! The value is read as a stream: no tree is built, and everything beside the path is skipped.

use std::sync::LazyLock;
use std::{borrow::Cow, cmp::Ordering, fmt, str::FromStr};

use regex::Regex;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};

use super::Text;
use crate::{Error, Part, Record, View, limits::DEPTH_MAX};

const SYNTAX: &str = "expected a path, alone or with one of = != < <= > >= ~ and a value, such as \
                      customer.id=7, items[0].price>10 or \"a.b\"~text";

/// `PATH`, for a field that exists, or `PATH OPERATOR VALUE`. Where the path meets an array and names
/// no index, any element may match. A path that starts with `$key` reads the key.
#[derive(Clone, Debug)]
pub struct FieldFilter {
    text: String,
    part: Part,
    path: Vec<Step>,
    condition: Condition,
}

#[derive(Clone, Debug)]
enum Step {
    Name(String),
    Index(usize),
}

#[derive(Clone, Debug)]
enum Condition {
    Exists,
    Contains(Text),
    /// Holds if the field compares with the operand in one of these ways.
    Compares(&'static [Ordering], Operand),
    Differs(Operand),
}

#[derive(Clone, Debug)]
struct Operand {
    text: String,
    /// `None` for a quoted operand, which is always compared as text.
    number: Option<Number>,
}

/// Integers are exact, because ids often exceed the 53 bits of a double.
#[derive(Clone, Copy, Debug)]
struct Number {
    integer: Option<i128>,
    float: f64,
}

impl FieldFilter {
    pub(super) fn matches(&self, view: &View<'_, impl Record>) -> bool {
        self.holds(&self.condition, view)
    }

    /// Whether the record has the field, with any value.
    pub fn is_present(&self, view: &View<'_, impl Record>) -> bool {
        self.holds(&Condition::Exists, view)
    }

    /// Text that is not JSON matches nothing.
    fn holds(&self, condition: &Condition, view: &View<'_, impl Record>) -> bool {
        let Some(bytes) = view.readable(self.part) else { return false };
        let json = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
        let mut deserializer = serde_json::Deserializer::from_slice(json);
        let found = Walk { path: &self.path, condition }.deserialize(&mut deserializer);
        found.and_then(|found| deserializer.end().map(|()| found)).unwrap_or_else(|error| {
            if json.trim_ascii_start().starts_with(b"{") {
                view.malformed.get_or_init(|| {
                    (self.part, Error::Data(format!("it is not valid JSON: {error}")))
                });
            }
            false
        })
    }
}

/// The scalar at the end of a path.
#[derive(Clone, Copy)]
enum Field<'a> {
    /// Also `true` and `false`.
    Text(&'a str),
    Number(Number),
    Null,
}

impl Condition {
    fn holds(&self, field: Field<'_>) -> bool {
        match self {
            Self::Exists => true,
            Self::Contains(part) => part.is_in(field.text().as_bytes()),
            Self::Differs(operand) => operand.compare(field) != Some(Ordering::Equal),
            Self::Compares(orders, operand) => {
                operand.compare(field).is_some_and(|order| orders.contains(&order))
            }
        }
    }
}

impl<'a> Field<'a> {
    fn text(self) -> Cow<'a, str> {
        match self {
            Self::Text(text) => text.into(),
            Self::Number(Number { integer: Some(integer), .. }) => integer.to_string().into(),
            Self::Number(Number { float, .. }) => float.to_string().into(),
            Self::Null => "null".into(),
        }
    }
}

impl Operand {
    /// A number also matches a string that holds it, which is how Protobuf's JSON has an int64.
    fn compare(&self, field: Field<'_>) -> Option<Ordering> {
        let (field, operand) = match (field, self.number) {
            (Field::Null, _) => return (self.text == "null").then_some(Ordering::Equal),
            (_, None) => return Some((*field.text()).cmp(&self.text)),
            (Field::Text(text), Some(operand)) => match Number::parse(text) {
                Some(number) => (number, operand),
                None => return Some(text.cmp(&self.text)),
            },
            (Field::Number(number), Some(operand)) => (number, operand),
        };
        match field.integer.zip(operand.integer) {
            Some((field, operand)) => Some(field.cmp(&operand)),
            None => field.float.partial_cmp(&operand.float),
        }
    }
}

impl Number {
    fn parse(text: &str) -> Option<Self> {
        let float = text.parse().ok().filter(|it: &f64| it.is_finite())?;
        Some(Self { integer: text.parse().ok(), float })
    }
}

/// Evaluates a condition on the JSON value that is read next. serde_json limits the recursion.
#[derive(Clone, Copy)]
struct Walk<'a> {
    path: &'a [Step],
    condition: &'a Condition,
}

impl Walk<'_> {
    fn scalar<E>(self, field: Field<'_>) -> Result<bool, E> {
        Ok(self.path.is_empty() && self.condition.holds(field))
    }
}

impl<'de> DeserializeSeed<'de> for Walk<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<bool, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Walk<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<bool, A::Error> {
        let (name, rest) = match self.path {
            [Step::Name(name), path @ ..] => (Some(name.as_str()), Self { path, ..self }),
            _ => (None, self),
        };
        // At the path's end, an object equals nothing, and contains the texts of its values.
        let (mut found, reads_all) = match (self.path, self.condition) {
            ([], Condition::Exists | Condition::Differs(_)) => (true, false),
            ([], Condition::Contains(_)) => (false, true),
            _ => (false, false),
        };
        while let Some(is_named) = map.next_key_seed(IsNamed(name))? {
            match (is_named || reads_all) && !found {
                true => found = map.next_value_seed(rest)?,
                false => _ = map.next_value::<IgnoredAny>()?,
            }
        }
        Ok(found)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<bool, A::Error> {
        let (only, rest) = match self.path {
            [Step::Index(index), path @ ..] => (Some(*index), Self { path, ..self }),
            _ => (None, self),
        };
        let mut found = self.path.is_empty() && matches!(self.condition, Condition::Exists);
        for index in 0.. {
            let element = match !found && only.is_none_or(|only| only == index) {
                true => elements.next_element_seed(rest)?,
                false => elements.next_element::<IgnoredAny>()?.map(|_| found),
            };
            let Some(matches) = element else { break };
            found = matches;
        }
        Ok(found)
    }

    fn visit_unit<E>(self) -> Result<bool, E> {
        self.scalar(Field::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<bool, E> {
        self.scalar(Field::Text(if value { "true" } else { "false" }))
    }

    fn visit_i64<E>(self, value: i64) -> Result<bool, E> {
        self.scalar(Field::Number(Number { integer: Some(value.into()), float: value as f64 }))
    }

    fn visit_u64<E>(self, value: u64) -> Result<bool, E> {
        self.scalar(Field::Number(Number { integer: Some(value.into()), float: value as f64 }))
    }

    fn visit_f64<E>(self, float: f64) -> Result<bool, E> {
        self.scalar(Field::Number(Number { integer: None, float }))
    }

    fn visit_str<E>(self, text: &str) -> Result<bool, E> {
        self.scalar(Field::Text(text))
    }
}

/// Compares a field's name without copying it.
struct IsNamed<'a>(Option<&'a str>);

impl<'de> DeserializeSeed<'de> for IsNamed<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<bool, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl Visitor<'_> for IsNamed<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_str<E>(self, name: &str) -> Result<bool, E> {
        Ok(self.0 == Some(name))
    }
}

impl fmt::Display for FieldFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl FromStr for FieldFilter {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        use Ordering::{Equal, Greater, Less};
        const COMPARISONS: [(&str, &[Ordering]); 6] = [
            ("==", &[Equal]),
            ("=", &[Equal]),
            ("<=", &[Less, Equal]),
            ("<", &[Less]),
            (">=", &[Greater, Equal]),
            (">", &[Greater]),
        ];
        let (text, whole) = (text.trim(), text.to_owned());
        let (part, text) = match text.strip_prefix("$key") {
            Some(rest) if rest.starts_with(ends_name) => (Part::Key, rest),
            _ => (Part::Value, text),
        };
        let (path, rest) = parse_path(text).filter(|_| !text.is_empty()).ok_or(SYNTAX)?;
        let comparison =
            COMPARISONS.iter().find_map(|(sign, orders)| Some((*orders, rest.strip_prefix(sign)?)));
        let condition = if let Some((orders, value)) = comparison {
            Condition::Compares(orders, operand(value)?)
        } else if let Some(value) = rest.strip_prefix("!=") {
            Condition::Differs(operand(value)?)
        } else if let Some(value) = rest.strip_prefix('~') {
            Condition::Contains(Text::new(&operand(value)?.text)?)
        } else if rest.is_empty() {
            Condition::Exists
        } else {
            return Err(SYNTAX.to_owned());
        };
        Ok(Self { text: whole, part, path, condition })
    }
}

fn ends_name(c: char) -> bool {
    ".[=!<>~".contains(c) || c.is_whitespace()
}

/// Returns the path and the text after it. It may start with `$` or `.`, as in JSONPath and jq.
fn parse_path(text: &str) -> Option<(Vec<Step>, &str)> {
    let mut rest = text.strip_prefix('$').filter(|it| it.starts_with(ends_name)).unwrap_or(text);
    let mut path = Vec::new();
    while path.len() <= DEPTH_MAX {
        if let Some(bracketed) = rest.strip_prefix('[') {
            let (index, after) = bracketed.split_once(']')?;
            if !matches!(index, "" | "*") {
                path.push(Step::Index(index.parse().ok()?));
            }
            rest = after;
            continue;
        }
        let named = match rest.strip_prefix('.') {
            Some(named) => named,
            None if path.is_empty() && !rest.is_empty() && !rest.starts_with(ends_name) => rest,
            None => return Some((path, rest.trim_start())),
        };
        let (name, after) = match named.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"')?,
            None => Some(named.split_at(named.find(ends_name).unwrap_or(named.len())))
                .filter(|(name, _)| !name.is_empty())?,
        };
        path.push(Step::Name(name.to_owned()));
        rest = after;
    }
    None
}

fn operand(text: &str) -> Result<Operand, String> {
    /// The operators of other languages, which would otherwise become part of the value.
    static FOREIGN: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?i)^[=>~]|^<\s*\d|(\|\||\s(and|or|&)\s)\s*[\w.$\[\]]+\s*(!=|[=<>~])")
            .expect("the pattern is valid")
    });
    let text = text.trim();
    match unquoted(text) {
        Some(text) => Ok(Operand { text, number: None }),
        None if FOREIGN.is_match(text) => Err(format!(
            "the operators are = != < <= > >= ~, and && joins conditions; if {text} is the value, put it in quotes"
        )),
        None => Ok(Operand { text: text.to_owned(), number: Number::parse(text) }),
    }
}

/// The content of a JSON string, or of single quotes.
pub(super) fn unquoted(text: &str) -> Option<String> {
    let single = text
        .strip_prefix('\'')
        .and_then(|it| it.strip_suffix('\''))
        .filter(|it| !it.contains('\''));
    single.map(str::to_owned).or_else(|| serde_json::from_str(text).ok())
}
