//! Compares the keywords of one JSON type.

use std::collections::BTreeSet;

use regex::{Regex, RegexBuilder};
use serde_json::Value;

use super::{Place, compatibility::Comparison, one_or_many};
use crate::{
    error::{Result, require},
    limits::BYTES_PER_STEP,
};

/// Each type's keywords. Those with `min` or `max` are bounds.
const KEYWORDS: [(&str, &[&str]); 4] = [
    ("string", &["minLength", "maxLength", "pattern"]),
    ("number", &["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"]),
    ("array", &["minItems", "maxItems", "uniqueItems", "items", "prefixItems", "additionalItems"]),
    (
        "object",
        &[
            "minProperties",
            "maxProperties",
            "properties",
            "required",
            "additionalProperties",
            "patternProperties",
            "dependencies",
        ],
    ),
];

/// The size of a compiled pattern, and the steps that compiling it counts for.
const PATTERN_BYTES_MAX: usize = 1 << 20;
const PATTERN_STEPS: usize = 2000;

/// The types that a subschema without `type` has keywords for.
pub(super) fn implied_types(schema: &Value) -> impl Iterator<Item = &'static str> {
    KEYWORDS
        .into_iter()
        .filter(|(_, keys)| keys.iter().any(|key| schema.get(key).is_some()))
        .map(|it| it.0)
}

pub(super) fn is_numeric(key: &str) -> bool {
    key.starts_with('m') && KEYWORDS.iter().any(|it| it.1.contains(&key))
}

impl Comparison<'_> {
    pub(super) fn check_keywords(
        &self,
        name: &str,
        reader: Place<'_>,
        writer: Place<'_>,
    ) -> Result {
        let name = if name == "integer" { "number" } else { name };
        for key in KEYWORDS.iter().filter(|it| it.0 == name).flat_map(|it| it.1) {
            let (read, written) = (&reader.schema[key], &writer.schema[key]);
            let is_looser = is_looser(key, read, written);
            if !is_looser || read.is_string() {
                self.budget.spend(format!("{read}{written}").len() / BYTES_PER_STEP)?;
            }
            require!(
                is_looser,
                Incompatible,
                "the reader's {key} is {read}, and the writer's is {written}"
            );
        }
        match name {
            "array" => self.check_items(reader, writer).map_err(|it| it.within("[]")),
            "object" => self
                .check_properties(reader, writer)
                .and_then(|()| self.check_required(reader, writer)),
            _ => Ok(()),
        }
    }

    fn check_items(&self, reader: Place<'_>, writer: Place<'_>) -> Result {
        let ((read, other_read), (written, other_written)) =
            (items(reader.schema), items(writer.schema));
        (0..=read.len().max(written.len())).try_for_each(|at| {
            self.check(
                reader.child(read.get(at).unwrap_or(other_read)),
                writer.child(written.get(at).unwrap_or(other_written)),
            )
        })
    }

    fn check_properties(&self, reader: Place<'_>, writer: Place<'_>) -> Result {
        let (read_patterns, written_patterns) =
            (self.patterns(reader.schema)?, self.patterns(writer.schema)?);
        let names: BTreeSet<_> = [reader.schema, writer.schema]
            .into_iter()
            .flat_map(|it| members(it, "properties"))
            .map(|it| it.0)
            .collect();
        self.budget.spend(
            names
                .iter()
                .map(|it| {
                    1 + it.len() / BYTES_PER_STEP
                        + it.len() * (read_patterns.len() + written_patterns.len())
                })
                .sum(),
        )?;
        for name in names {
            let (read, written) =
                (reader.schema["properties"].get(name), writer.schema["properties"].get(name));
            if self.is_lenient && read.and(written).is_none() {
                continue;
            }
            let checked = self.check(
                reader.child(read.unwrap_or_else(|| unnamed(reader.schema, &read_patterns, name))),
                writer.child(
                    written.unwrap_or_else(|| unnamed(writer.schema, &written_patterns, name)),
                ),
            );
            checked.map_err(|error| {
                match (read, written) {
                    (None, _) => error.explained(
                        "only the writer names the property, and the reader's object is not open",
                    ),
                    (_, None) => error.explained(
                        "only the reader names the property, and the writer's object is open",
                    ),
                    _ => error,
                }
                .within(name)
            })?;
        }
        let key = "additionalProperties";
        self.check(reader.child(&reader.schema[key]), writer.child(&writer.schema[key]))
            .map_err(|it| it.within(key))
    }

    fn check_required(&self, reader: Place<'_>, writer: Place<'_>) -> Result {
        for name in self.added(&reader.schema["required"], &writer.schema["required"])? {
            let has_default = reader.schema["properties"][name].get("default").is_some();
            require!(
                has_default,
                Incompatible,
                "only the reader requires {name}, and has no default for it"
            );
        }
        for key in ["dependencies", "dependentRequired", "dependentSchemas"] {
            for (name, read) in members(reader.schema, key) {
                self.budget.spend(name.len() / BYTES_PER_STEP)?;
                let written = &writer.schema[key][name];
                match read.is_array() {
                    true => require!(
                        self.added(read, written)?.is_empty(),
                        Incompatible,
                        "only the reader requires {read} beside {name}"
                    ),
                    false => self
                        .check(reader.child(read), writer.child(written))
                        .map_err(|it| it.within(name))?,
                }
            }
        }
        Ok(())
    }

    /// The names that only the reader lists.
    fn added<'a>(&self, read: &'a Value, written: &'a Value) -> Result<BTreeSet<&'a str>> {
        self.budget.spend(1 + format!("{read}{written}").len() / 8)?;
        let [read, written] = [read, written]
            .map(|it| BTreeSet::from_iter(one_or_many(it).iter().filter_map(Value::as_str)));
        Ok(&read - &written)
    }

    /// A pattern that `regex` does not take matches nothing.
    fn patterns<'a>(&self, schema: &'a Value) -> Result<Vec<(Regex, &'a Value)>> {
        let mut patterns = Vec::new();
        for (pattern, schema) in members(schema, "patternProperties") {
            self.budget.spend(PATTERN_STEPS + 64 * pattern.len())?;
            patterns.extend(
                RegexBuilder::new(pattern)
                    .size_limit(PATTERN_BYTES_MAX)
                    .build()
                    .map(|it| (it, schema)),
            );
        }
        Ok(patterns)
    }
}

fn is_looser(key: &str, read: &Value, written: &Value) -> bool {
    let numbers = read.as_f64().zip(written.as_f64());
    let holds = |compare: fn(f64, f64) -> bool| {
        numbers.map_or(read == written, |(read, written)| compare(read, written))
    };
    match key {
        _ if read.is_null() || *read == false => true,
        "pattern" | "uniqueItems" => read == written,
        "multipleOf" => {
            holds(|read, written| (written / read - (written / read).round().max(1.0)).abs() < 1e-9)
        }
        _ if key.starts_with("min") || key == "exclusiveMinimum" => {
            holds(|read, written| read <= written)
        }
        _ if key.starts_with("max") || key == "exclusiveMaximum" => {
            holds(|read, written| read >= written)
        }
        _ => true,
    }
}

/// The schemas of the first items, and that of all others.
fn items(schema: &Value) -> (&[Value], &Value) {
    match schema["items"].as_array() {
        Some(first) => (first, &schema["additionalItems"]),
        None => (one_or_many(&schema["prefixItems"]), &schema["items"]),
    }
}

/// The schema of a property that `properties` lacks.
fn unnamed<'a>(schema: &'a Value, patterns: &[(Regex, &'a Value)], name: &str) -> &'a Value {
    patterns
        .iter()
        .find(|it| it.0.is_match(name))
        .map_or(&schema["additionalProperties"], |it| it.1)
}

fn members<'a>(
    schema: &'a Value,
    key: &str,
) -> impl Iterator<Item = (&'a String, &'a Value)> + use<'a> {
    schema[key].as_object().into_iter().flatten()
}
