//! The SCRAM users of a new cluster, in the syntax of `kafka-storage.sh format --add-scram`
//! (KIP-900): `SCRAM-SHA-512=[name=alice,password="secret"]`.
//!
//! An error never quotes the text, since a mistake can put a password in any position.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use protocol::{ScramMechanism, Secret};

use super::{ConfigError, sources::Settings};

const KEY: &str = "ottla.scram.initial.users";
const FIELDS: [&str; 5] = ["name", "password", "salt", "saltedpassword", "iterations"];
const SYNTAX: &str = "expected the form SCRAM-SHA-512=[name=NAME,password=PASSWORD]";

/// A credential that a new cluster starts with.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct InitialUser {
    /// The user's name.
    pub name: String,
    /// The mechanism that the credential is for.
    pub mechanism: ScramMechanism,
    pub(crate) password: InitialPassword,
    /// A random one if absent. A salted password has one.
    pub(crate) salt: Option<Bytes>,
    pub(crate) iterations: i32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum InitialPassword {
    Clear(Secret<String>),
    Salted(Secret<Bytes>),
}

impl InitialUser {
    /// Parses one value of `--add-scram`.
    ///
    /// # Errors
    /// The mistake, without any of the text.
    pub fn parse(text: &str) -> Result<Self, String> {
        let (mechanism, fields) = text.split_once('=').ok_or(SYNTAX)?;
        let mechanism = ScramMechanism::from_name(mechanism.trim())
            .ok_or("the mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512")?;
        let fields = fields.trim().strip_prefix('[').and_then(|it| it.strip_suffix(']'));
        let mut values = BTreeMap::new();
        for field in split_unquoted(fields.ok_or(SYNTAX)?) {
            let (key, value) = field.trim().split_once('=').ok_or(
                "expected KEY=VALUE between the commas; put a value with a comma in double quotes",
            )?;
            if !FIELDS.contains(&key) {
                return Err(format!("unknown key; the keys are {}", FIELDS.join(", ")));
            }
            let unquoted = value.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
            if values.insert(key, unquoted.unwrap_or(value)).is_some() {
                return Err(format!("{key} is given twice"));
            }
        }
        let decode = |key: &str| {
            let decoded = values.get(key).map(|value| BASE64_STANDARD.decode(value));
            let bytes = decoded.transpose().map_err(|_| format!("{key} is not base64"))?;
            Ok::<_, String>(bytes.map(Bytes::from))
        };
        let name = values.get("name").filter(|name| !name.is_empty()).ok_or("name is missing")?;
        let salt = decode("salt")?;
        let password = match (values.get("password").copied(), decode("saltedpassword")?) {
            (Some(_), Some(_)) => return Err("give password or saltedpassword, not both".into()),
            (None, None) => return Err("password or saltedpassword is missing".into()),
            (None, Some(_)) if salt.is_none() => return Err("saltedpassword needs its salt".into()),
            (None, Some(salted)) if salted.is_empty() => {
                return Err("saltedpassword is empty".into());
            }
            (None, Some(salted)) => InitialPassword::Salted(Secret::new(salted)),
            (Some(""), None) => return Err("password is empty".into()),
            (Some(clear), None) => InitialPassword::Clear(Secret::new(clear.to_owned())),
        };
        let (min, max) = ScramMechanism::ITERATIONS.into_inner();
        let iterations = values.get("iterations").map_or(Some(min), |it| it.parse().ok());
        let iterations = iterations
            .filter(|count| ScramMechanism::ITERATIONS.contains(count))
            .ok_or_else(|| format!("iterations must be a number from {min} to {max}"))?;
        Ok(Self { name: (*name).to_owned(), mechanism, password, salt, iterations })
    }

    /// The users of `ottla.scram.initial.users`.
    pub(super) fn from_settings(settings: &Settings) -> Result<Vec<Self>, ConfigError> {
        let text = settings.text(KEY).unwrap_or_default();
        let parse = |(position, entry): (usize, &str)| {
            let invalid = |why| ConfigError::Rule(format!("{KEY}, user {}: {why}", position + 1));
            Self::parse(entry).map_err(invalid)
        };
        split_entries(&text).into_iter().enumerate().map(parse).collect()
    }
}

/// Splits at commas, except within a value that is in double quotes.
fn split_unquoted(mut text: &str) -> Vec<&str> {
    let mut fields = Vec::new();
    loop {
        let first_comma = text.find(',');
        let opening = text.find('=').filter(|at| text[at + 1..].starts_with('"'));
        let end = match opening.filter(|at| first_comma.is_some_and(|comma| *at < comma)) {
            Some(at) => {
                let value = &text[at + 2..];
                let is_closed = |comma: &usize| value[..*comma].trim_end().ends_with('"');
                let closed = value.match_indices(',').map(|(comma, _)| comma).find(is_closed);
                closed.map(|comma| at + 2 + comma)
            }
            None => first_comma,
        };
        let Some(end) = end else { break };
        fields.push(&text[..end]);
        text = &text[end + 1..];
    }
    fields.push(text);
    fields
}

/// Splits a list before each `SCRAM-` that follows a `]`, with any spaces, commas or semicolons in
/// between.
fn split_entries(text: &str) -> Vec<&str> {
    let is_separator = |c: char| c.is_whitespace() || c == ',' || c == ';';
    let (mut entries, mut start) = (Vec::new(), 0);
    for (at, _) in text.match_indices("SCRAM-") {
        let before = text[start..at].trim_end_matches(is_separator);
        if before.ends_with(']') {
            entries.push(before);
            start = at;
        }
    }
    entries.extend(Some(text[start..].trim_end_matches(is_separator)).filter(|it| !it.is_empty()));
    entries
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn clear(password: &str) -> InitialPassword {
        InitialPassword::Clear(Secret::new(password.to_owned()))
    }

    #[test]
    fn kafkas_forms_are_accepted() {
        for (fields, password) in [
            ("name=alice,password=a=b]", "a=b]"),
            (r#"name="alice", password="a b""#, "a b"),
            (r#"password="a,b" ,name=alice"#, "a,b"),
            (r#"name=alice,password="a,b""#, "a,b"),
            (r#"password=a"b,name=alice"#, r#"a"b"#),
        ] {
            let user = InitialUser::parse(&format!("SCRAM-SHA-256=[{fields}]")).unwrap();
            assert_eq!((user.name.as_str(), user.iterations), ("alice", 4096), "{fields}");
            assert_eq!(user.password, clear(password), "{fields}");
        }
        let text = r#"SCRAM-SHA-512=[name=a,iterations=8192,salt="c2FsdA==",saltedpassword=cA==]"#;
        let user = InitialUser::parse(text).unwrap();
        assert_eq!((user.mechanism, user.iterations), (ScramMechanism::Sha512, 8192));
        assert_eq!(user.salt, Some("salt".into()));
        assert_eq!(user.password, InitialPassword::Salted(Secret::new("p".into())));
    }

    #[test]
    fn error_does_not_quote_the_text() {
        for text in [
            "hunter2",
            "hunter2=[name=a,password=b]",
            "SCRAM-SHA-256=name=a,password=hunter2",
            "SCRAM-SHA-256=[name=a,password=b,hunter2]",
            "SCRAM-SHA-256=[name=a,password=b,hunter2=c]",
            "SCRAM-SHA-256=[password=hunter2]",
            "SCRAM-SHA-256=[name=a]",
            "SCRAM-SHA-256=[name=a,password=]",
            "SCRAM-SHA-256=[name=a,password=hunter2,password=b]",
            "SCRAM-SHA-256=[name=a,saltedpassword=cA==]",
            "SCRAM-SHA-256=[name=a,salt=cA==,saltedpassword=hunter2!]",
            "SCRAM-SHA-256=[name=a,password=hunter2,iterations=4095]",
        ] {
            let error = InitialUser::parse(text).unwrap_err();
            assert!(!error.contains("hunter2"), "{error}");
        }
    }

    #[test]
    fn list_has_any_separator() {
        let (a, b) =
            ("SCRAM-SHA-256=[name=SCRAM-,password=b]", "SCRAM-SHA-512=[name=c,password=d]");
        for separator in [" ", ",", ";\n"] {
            assert_eq!(split_entries(&format!("{a}{separator}{b}{separator}")), [a, b]);
        }
        assert!(split_entries("").is_empty());
    }

    proptest! {
        #[test]
        fn parsing_never_panics(text in r#"(SCRAM-SHA-256=\[|name=|password=|[\],"= ü])*"#) {
            for entry in split_entries(&text) {
                let _ = InitialUser::parse(entry);
            }
        }
    }
}
