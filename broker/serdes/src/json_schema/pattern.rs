//! Checks a schema's regular expressions, and bounds their size, before the validator sees them.
//!
//! The validator's `regex` crate copies a class for each repetition, so `\p{L}{1,255}` takes more than 10 MiB.
//! The registry's [`Pattern`] matches such a large pattern instead.

use std::collections::{BTreeMap, BTreeSet};

use regex::RegexBuilder;
use registry::json_schema::pattern::{Pattern, Translated, Unsupported};
use serde_json::Value;

use super::{cost, formats};
use crate::excerpt::excerpt;

/// The sizes in which a compiled pattern is measured. The last is below the validator's limit.
const SIZES: [usize; 6] = [4 << 10, 16 << 10, 64 << 10, 256 << 10, 1 << 20, 8 << 20];

/// A `pattern` above this size is large. A key of `patternProperties` is large only above all [`SIZES`], because it
/// makes each record slow.
const SMALL_BYTES_MAX: usize = 256 << 10;

/// The limit on the size of all patterns of a schema. Slow syntax counts as size too.
const TOTAL_BYTES_MAX: usize = 64 << 20;

const NO_MATCH: &str = "[a&&b]";

pub(super) struct LargePattern {
    pub(super) text: String,
    pub(super) pattern: Pattern,
}

pub(super) enum Admitted {
    /// In the syntax of the `regex` crate, and with its compiled size.
    Small { text: String, bytes: usize },
    /// An index in [`Patterns::large`], and in [`formats::MATCHES`].
    Large(usize),
}

#[derive(Default)]
pub(super) struct Patterns {
    bytes: usize,
    pub(super) large: Vec<LargePattern>,
    /// The large keys of `patternProperties`. Unless one has a substitute, the validator takes it to match nothing.
    pub(super) large_keys: BTreeMap<String, Pattern>,
    /// For a large key, a pattern that lists its matches in one document.
    substitutes: BTreeMap<String, String>,
}

impl Patterns {
    /// The patterns for a validator of only this document. `None` if no large key matches in it, so that the schema's
    /// usual validator is right. Unlike a `pattern`, a key cannot be replaced by a format.
    pub(super) fn for_document(
        large_keys: &BTreeMap<String, Pattern>,
        document: &Value,
    ) -> Result<Option<Self>, String> {
        if large_keys.is_empty() {
            return Ok(None);
        }
        let mut keys = BTreeSet::new();
        add_keys(document, &mut keys);

        let (mut patterns, mut total_steps, mut has_match) = (Self::default(), 0, false);
        for (text, pattern) in large_keys {
            let mut alternatives = vec![NO_MATCH.to_owned()];
            for key in &keys {
                if pattern.is_match(key, |steps| cost::spend(&mut total_steps, steps))? {
                    alternatives.push(regex::escape(key));
                    has_match = true;
                }
            }
            let substitute = format!("^(?:{})$", alternatives.join("|"));
            patterns.charge(Translated::parsing_bytes_of(substitute.len()))?;
            patterns.substitutes.insert(text.clone(), substitute);
        }
        Ok(has_match.then_some(patterns))
    }

    /// Admits the value of `pattern`.
    pub(super) fn admit(&mut self, pattern: &str) -> Result<Admitted, String> {
        if let Some(index) = self.large.iter().position(|large| large.text == pattern) {
            return Ok(Admitted::Large(index));
        }

        let translated = self.translate(pattern)?;
        if let Some(bytes) = self.measure(pattern, translated.text(), SMALL_BYTES_MAX)? {
            return Ok(Admitted::Small { text: translated.text().to_owned(), bytes });
        }

        if self.large.len() == formats::MATCHES.len() {
            return Err(too_many());
        }
        let compiled = self.compile(pattern, &translated)?;
        self.large.push(LargePattern { text: pattern.to_owned(), pattern: compiled });
        Ok(Admitted::Large(self.large.len() - 1))
    }

    /// Admits a key of `patternProperties`. Returns it in the syntax of the `regex` crate, and its compiled size.
    pub(super) fn admit_key(&mut self, pattern: &str) -> Result<(String, usize), String> {
        if let Some(substitute) = self.substitutes.get(pattern).cloned() {
            let bytes = self.measure(pattern, &substitute, usize::MAX)?;
            let too_many_keys = || format!("too many keys match the pattern {}", excerpt(pattern));
            return Ok((substitute, bytes.ok_or_else(too_many_keys)?));
        }

        if !self.large_keys.contains_key(pattern) {
            let translated = self.translate(pattern)?;
            if let Some(bytes) = self.measure(pattern, translated.text(), usize::MAX)? {
                return Ok((translated.text().to_owned(), bytes));
            }
            let compiled = self.compile(pattern, &translated)?;
            self.large_keys.insert(pattern.to_owned(), compiled);
        }
        Ok((NO_MATCH.to_owned(), 0))
    }

    fn translate(&mut self, pattern: &str) -> Result<Translated, String> {
        let translated = Translated::new(pattern).map_err(|reason| refused(pattern, &reason))?;
        self.charge(translated.parsing_bytes())?;
        Ok(translated)
    }

    /// The size of `text` in the `regex` crate, or `None` above `bytes_max`. The last attempt is charged in both cases.
    fn measure(
        &mut self,
        pattern: &str,
        text: &str,
        bytes_max: usize,
    ) -> Result<Option<usize>, String> {
        let mut attempted = 0;
        for size in SIZES.into_iter().filter(|size| *size <= bytes_max) {
            match RegexBuilder::new(text).size_limit(size).build() {
                Ok(_) => return self.charge(size).map(|()| Some(size)),
                Err(regex::Error::CompiledTooBig(_)) => attempted = size,
                Err(error) => return Err(refused(pattern, &Unsupported::syntax(&error))),
            }
        }
        self.charge(attempted).map(|()| None)
    }

    fn compile(&mut self, pattern: &str, translated: &Translated) -> Result<Pattern, String> {
        let compiled = Pattern::compile(translated).map_err(|reason| refused(pattern, &reason))?;
        self.charge(compiled.bytes())?;
        Ok(compiled)
    }

    fn charge(&mut self, bytes: usize) -> Result<(), String> {
        self.bytes = self.bytes.saturating_add(bytes);
        match self.bytes {
            ..=TOTAL_BYTES_MAX => Ok(()),
            _ => Err(too_many()),
        }
    }
}

fn too_many() -> String {
    "its patterns are too many or too large".to_owned()
}

fn refused(pattern: &str, reason: &Unsupported) -> String {
    format!("the pattern {} {}", excerpt(pattern), excerpt(&reason.to_string()))
}

fn add_keys<'a>(value: &'a Value, keys: &mut BTreeSet<&'a str>) {
    match value {
        Value::Object(members) => {
            for (key, member) in members {
                keys.insert(key);
                add_keys(member, keys);
            }
        }
        Value::Array(items) => items.iter().for_each(|item| add_keys(item, keys)),
        _ => {}
    }
}
