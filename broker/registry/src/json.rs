//! Reads JSON one level at a time. Unlike a tree, this keeps the digits of numbers, and the order
//! and repetition of keys.

use serde::de::IgnoredAny;

/// A key, and the text of its value.
pub type Entry<'a> = (String, &'a str);

#[derive(Debug)]
pub enum Json<'a> {
    Null,
    Boolean(bool),
    Number(&'a str),
    String(String),
    Array(Vec<&'a str>),
    Object(Vec<Entry<'a>>),
}

/// Checks a document's syntax, without recursion. Returns it without the space around it.
pub fn well_formed(text: &str) -> Result<&str, String> {
    serde_json::from_str::<IgnoredAny>(text).map_err(|error| format!("it is not JSON: {error}"))?;
    Ok(text.trim())
}

impl<'a> Json<'a> {
    /// The text is one well-formed value, without space around it.
    pub fn parse(text: &'a str) -> Result<Self, String> {
        // Only the escapes were not checked with the whole document.
        let string = |text| {
            serde_json::from_str(text)
                .map_err(|_| "a string has half of a surrogate pair".to_owned())
        };
        Ok(match text.as_bytes().first() {
            Some(b'n') => Self::Null,
            Some(b't') => Self::Boolean(true),
            Some(b'f') => Self::Boolean(false),
            Some(b'"') => Self::String(string(text)?),
            Some(b'[') => Self::Array(members(text).collect()),
            Some(b'{') => {
                let mut members = members(text);
                let entries = std::iter::from_fn(|| members.next().zip(members.next()));
                let entries = entries.map(|(key, value)| string(key).map(|key| (key, value)));
                Self::Object(entries.collect::<Result<_, _>>()?)
            }
            _ => Self::Number(text),
        })
    }
}

/// The texts of an array's items, or of an object's keys and values in turn.
///
/// serde_json's `raw_value` feature would do this. But with it, a special key makes `Value` parse a
/// string as JSON with a new limit on nesting, so any JSON that the node parses could exhaust a stack.
fn members(container: &str) -> impl Iterator<Item = &str> {
    let mut rest = container;
    std::iter::from_fn(move || {
        let text = rest.trim_start().strip_prefix(['[', '{', ',', ':'])?.trim_start();
        let mut values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let member;
        (member, rest) = text.split_at(values.byte_offset());
        Some(member)
    })
}

/// Appends a string or an integer.
pub fn put_json(value: &(impl serde::Serialize + ?Sized), out: &mut Vec<u8>) {
    serde_json::to_writer(out, value).expect("writing to a vector cannot fail");
}

/// JSON with each member on its own line. Any other text stays as it is.
pub fn indented(text: &str) -> String {
    const DEPTH_MAX: usize = 16;
    fn indent(text: &str, depth: usize) -> String {
        let (brackets, members): (_, Vec<_>) = match Json::parse(text) {
            Ok(Json::Array(items)) if depth < DEPTH_MAX && text.contains('{') => {
                ("[]", items.iter().map(|it| indent(it, depth + 1)).collect())
            }
            Ok(Json::Object(entries)) if depth < DEPTH_MAX && !entries.is_empty() => (
                "{}",
                entries
                    .into_iter()
                    .map(|(key, it)| {
                        format!("{}: {}", serde_json::Value::from(key), indent(it, depth + 1))
                    })
                    .collect(),
            ),
            _ => return text.to_owned(),
        };
        let ((open, close), margin) = (brackets.split_at(1), "  ".repeat(depth));
        format!("{open}\n{margin}  {}\n{margin}{close}", members.join(&format!(",\n{margin}  ")))
    }
    well_formed(text).map_or_else(|_| text.to_owned(), |json| indent(json, 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_keep_their_text() {
        let texts = |json| members(json).collect::<Vec<_>>();
        assert_eq!(
            texts(r#"{ "a" : 1.50 , "b":[ 1e999,{}]}"#),
            [r#""a""#, "1.50", r#""b""#, "[ 1e999,{}]"]
        );
        assert_eq!(texts(r#"[null,"],",[]]"#), ["null", r#""],""#, "[]"]);
        assert_eq!([texts("[ ]").len(), texts("{}").len()], [0, 0]);
    }

    /// Features apply to the whole binary, which also parses the tokens of unauthenticated clients.
    #[test]
    fn no_dependency_turns_on_raw_value() {
        let text = r#"{"$serde_json::private::RawValue":"1"}"#;
        assert!(serde_json::from_str::<serde_json::Value>(text).unwrap().is_object());
    }
}
