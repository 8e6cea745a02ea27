//! Java's JAAS login configuration: the value of `sasl.jaas.config`, and files of named sections.
//!
//! ```text
//! file    = { name "{" { entry } "}" ";" }
//! entry   = module flag { key "=" value } ";"
//! ```
//!
//! Any word may be quoted. Errors give a position and never quote the text, which holds passwords.

mod tokenizer;

use std::collections::BTreeMap;

use protocol::Secret;

use tokenizer::{Token, Tokenizer};

/// The flags that Java accepts. They order several login modules, and mean nothing to Kafka.
const CONTROL_FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];

/// A login module with its options.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry {
    /// The name of the Java class.
    pub module: String,
    /// The options. Of two with the same key, the last counts.
    pub options: BTreeMap<String, Secret<String>>,
}

impl Entry {
    /// The entry as a value of `sasl.jaas.config`, with its secrets.
    #[must_use]
    pub fn to_config(&self) -> String {
        let options = self
            .options_with_prefix("")
            .map(|(key, value)| format!(" {}={}", quote(key), quote(value)));
        format!("{} required{};", self.module, options.collect::<String>())
    }

    /// The value of an option. The caller must keep it out of logs and errors.
    #[must_use]
    pub fn option(&self, key: &str) -> Option<&str> {
        self.options.get(key).map(|value| value.expose().as_str())
    }

    /// The options whose keys start with `prefix`, without it: `user_` gives PLAIN's users.
    pub fn options_with_prefix<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a str)> {
        let options = self.options.iter();
        options.filter_map(move |(key, value)| {
            Some((key.strip_prefix(prefix)?, value.expose().as_str()))
        })
    }
}

/// A syntax error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {problem}")]
#[non_exhaustive]
pub struct Error {
    /// Counted from one.
    pub line: usize,
    /// Counted from one, in characters.
    pub column: usize,
    /// The description, without any text of the configuration.
    pub problem: &'static str,
}

/// Parses the value of `sasl.jaas.config`, which has exactly one entry.
///
/// # Errors
/// The position of the first syntax error.
pub fn parse(text: &str) -> Result<Entry, Error> {
    let mut tokens = Tokenizer::new(text);
    let Token::Word(module) = tokens.next_token()? else {
        return Err(tokens.error("expected the class name of a login module"));
    };
    let entry = entry(&mut tokens, module, &Ok)?;
    match tokens.next_token()? {
        Token::End => Ok(entry),
        _ => Err(tokens.error("expected the end: the value takes exactly one login module")),
    }
}

/// Parses a JAAS file into its sections, such as `KafkaServer`. As in Java, `${name}` in a value
/// stands for a system property, which `property` looks up. A section that is not `is_used` keeps
/// those names, so that it may have properties that only a JVM defines.
///
/// # Errors
/// The position of the first syntax error.
pub fn parse_file(
    text: &str,
    is_used: impl Fn(&str) -> bool,
    property: impl Fn(&str) -> Option<String>,
) -> Result<BTreeMap<String, Vec<Entry>>, Error> {
    let mut tokens = Tokenizer::new(text);
    let mut sections = BTreeMap::new();
    loop {
        let name = match tokens.next_token()? {
            Token::End => return Ok(sections),
            Token::Word(name) if sections.contains_key(&name) => {
                return Err(tokens.error("an earlier section has the same name"));
            }
            Token::Word(name) => name,
            Token::Symbol(_) => return Err(tokens.error("expected the name of a section")),
        };
        tokens.expect('{', "expected { after the name of the section")?;
        let mut entries = Vec::new();
        loop {
            match tokens.next_token()? {
                Token::Symbol('}') => break,
                Token::Word(module) if !is_used(&name) => {
                    entries.push(entry(&mut tokens, module, &Ok)?);
                }
                Token::Word(module) => {
                    entries.push(entry(&mut tokens, module, &|value| expand(&value, &property))?);
                }
                _ => return Err(tokens.error("expected the class name of a login module, or }")),
            }
        }
        tokens.expect(';', "expected ; after the section")?;
        sections.insert(name, entries);
    }
}

/// Quotes a key or a value, so that [`parse`] and Java read it back unchanged.
#[must_use]
pub fn quote(text: &str) -> String {
    let escaped = text.replace('\\', "\\\\").replace('"', "\\\"");
    format!("\"{}\"", escaped.replace('\n', "\\n").replace('\r', "\\r"))
}

/// Parses the rest of an entry after its module.
fn entry(
    tokens: &mut Tokenizer<'_>,
    module: String,
    expand: &dyn Fn(String) -> Result<String, &'static str>,
) -> Result<Entry, Error> {
    match tokens.next_token()? {
        Token::Word(flag) if CONTROL_FLAGS.iter().any(|own| own.eq_ignore_ascii_case(&flag)) => {}
        _ => return Err(tokens.error("expected required, requisite, sufficient or optional")),
    }
    let mut options = BTreeMap::new();
    loop {
        let key = match tokens.next_token()? {
            Token::Symbol(';') => return Ok(Entry { module, options }),
            Token::Word(key) => key,
            _ => return Err(tokens.error("expected an option, or ; to end the login module")),
        };
        tokens.expect('=', "expected = after the name of the option")?;
        let Token::Word(value) = tokens.next_token()? else {
            return Err(tokens.error("expected the value of the option, in double quotes"));
        };
        let value = expand(value).map_err(|problem| tokens.error(problem))?;
        options.insert(key, Secret::new(value));
    }
}

/// Replaces each `${name}`. Java leaves `${{..}}` and an unclosed `${` as they are.
fn expand(
    mut value: &str,
    property: &impl Fn(&str) -> Option<String>,
) -> Result<String, &'static str> {
    let mut expanded = String::new();
    while let Some((before, rest)) = value.split_once("${")
        && let Some((name, after)) = rest.split_once('}')
    {
        expanded += before;
        expanded += &match name {
            "/" => "/".to_owned(),
            _ if name.starts_with('{') => format!("${{{name}}}"),
            _ => property(name).ok_or("the value has a ${..} that names no system property")?,
        };
        value = after;
    }
    Ok(expanded + value)
}
