//! Checks a schema's regular expressions, and bounds their size, before the validator sees them.
//!
//! The validator's `regex` crate copies a class for each repetition, so `\p{L}{1,255}` takes more than 10 MiB.
//! The registry's [`Pattern`] matches such a large pattern instead.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use regex::{Regex, RegexBuilder};
use registry::json_schema::pattern::{Pattern, Translated, Unsupported};
use serde_json::Value;

use super::{cost, formats};
use crate::excerpt::excerpt;

/// The sizes in which a compiled pattern is measured. The last is below the validator's limit.
const SIZES: [usize; 6] = [4 << 10, 16 << 10, 64 << 10, 256 << 10, 1 << 20, 8 << 20];

/// A `pattern` above this size is large. A key of `patternProperties` is large only above all [`SIZES`], because it
/// can make a record slow.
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

/// A large key of `patternProperties`. Unlike a `pattern`, it cannot be replaced by a format.
pub(super) struct LargeKey {
    exact: Pattern,
    /// Its replacement in the schema's usual validator: the pattern without its upper limits, or else [`NO_MATCH`].
    stand_in: Regex,
    stand_in_bytes: usize,
}

#[derive(Default)]
pub(super) struct Patterns {
    bytes: usize,
    pub(super) large: Vec<LargePattern>,
    pub(super) large_keys: BTreeMap<String, LargeKey>,
    /// For a large key, a pattern that lists its matches in one document.
    substitutes: BTreeMap<String, String>,
}

impl Patterns {
    /// The patterns for a validator of only this document. `None` if each stand-in is right about each of its keys, and
    /// so the schema's usual validator is.
    pub(super) fn for_document(
        large_keys: &BTreeMap<String, LargeKey>,
        document: &Value,
    ) -> Result<Option<Self>, String> {
        if large_keys.is_empty() {
            return Ok(None);
        }
        let mut keys = BTreeSet::new();
        add_keys(document, &mut keys);

        let (mut matches, mut total_steps, mut stand_ins_are_right) = (Vec::new(), 0, true);
        for (text, large) in large_keys {
            let mut matching = Vec::new();
            for key in keys.iter().copied() {
                cost::spend(&mut total_steps, cost::match_steps(key.len(), large.stand_in_bytes))?;
                let is_match =
                    large.exact.is_match(key, |steps| cost::spend(&mut total_steps, steps))?;
                stand_ins_are_right &= large.stand_in.is_match(key) == is_match;
                matching.extend(is_match.then_some(key));
            }
            matches.push((text, matching));
        }
        if stand_ins_are_right {
            return Ok(None);
        }

        let mut patterns = Self::default();
        for (text, matching) in matches {
            let mut alternatives = vec![NO_MATCH.to_owned()];
            alternatives.extend(matching.into_iter().map(regex::escape));
            let substitute = format!("^(?:{})$", alternatives.join("|"));
            patterns.charge(Translated::parsing_bytes_of(substitute.len()))?;
            patterns.substitutes.insert(text.clone(), substitute);
        }
        Ok(Some(patterns))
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

        let translated = self.translate(pattern)?;
        if let Some(large) = self.large_keys.get(pattern) {
            // The validator compiles each use.
            let (stand_in, bytes) = (large.stand_in.as_str().to_owned(), large.stand_in_bytes);
            return self.charge(bytes).map(|()| (stand_in, bytes));
        }
        if let Some(bytes) = self.measure(pattern, translated.text(), usize::MAX)? {
            return Ok((translated.text().to_owned(), bytes));
        }

        let large = self.large_key(pattern, &translated)?;
        let admitted = (large.stand_in.as_str().to_owned(), large.stand_in_bytes);
        self.large_keys.insert(pattern.to_owned(), large);
        Ok(admitted)
    }

    fn large_key(&mut self, pattern: &str, translated: &Translated) -> Result<LargeKey, String> {
        // Each document checks the stand-in, so a false match of this, as within a class, does no harm.
        static LONG_REPETITION: LazyLock<Regex> =
            LazyLock::new(|| Regex::new(r"(\{[0-9]+,)[0-9]{2,}\}").expect("the pattern is valid"));
        let exact = self.compile(pattern, translated)?;

        let unlimited = LONG_REPETITION.replace_all(translated.text(), "${1}}");
        let (text, stand_in_bytes) = match self.measure(pattern, &unlimited, usize::MAX)? {
            Some(bytes) => (&*unlimited, bytes),
            None => (NO_MATCH, 0),
        };
        let stand_in =
            Regex::new(text).map_err(|error| refused(pattern, &Unsupported::syntax(&error)))?;
        Ok(LargeKey { exact, stand_in, stand_in_bytes })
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
