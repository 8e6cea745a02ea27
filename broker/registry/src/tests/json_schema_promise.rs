//! Draws a JSON Schema, a change and records. If the change is compatible, then each record that the validator `boon`
//! accepts by the old schema, it also accepts by the new one.

use std::cell::Cell;

use boon::{Compiler, Schemas};
use serde_json::{Map, Value, json};

use super::choices::{Choices, check_verdicts, incompatibility};

const NAMES: [&str; 3] = ["a", "b", "ab"];
const PATTERNS: [&str; 3] = ["^a", "b$", "^b"];
const TYPES: [&str; 7] = ["object", "integer", "string", "null", "array", "number", "boolean"];

/// The keywords without a subschema.
const ASSERTIONS: [&str; 17] = [
    "type",
    "type",
    "enum",
    "const",
    "required",
    "minimum",
    "maximum",
    "exclusiveMinimum",
    "exclusiveMaximum",
    "multipleOf",
    "minLength",
    "maxLength",
    "pattern",
    "minItems",
    "maxItems",
    "uniqueItems",
    "maxProperties",
];

/// The keywords that apply subschemas to the value itself, and those that apply them to its parts.
const IN_PLACE: [&str; 10] = [
    "oneOf",
    "oneOf",
    "anyOf",
    "allOf",
    "not",
    "if",
    "then",
    "else",
    "dependencies",
    "dependentSchemas",
];
const DESCENDING: [&str; 11] = [
    "properties",
    "properties",
    "additionalProperties",
    "patternProperties",
    "propertyNames",
    "unevaluatedProperties",
    "items",
    "prefixItems",
    "contains",
    "unevaluatedItems",
    "additionalItems",
];

/// The position of a subschema.
#[derive(Clone, Copy)]
struct Scope {
    levels_left: usize,
    /// Whether it is below a property or an item, so that a reference causes no endless cycle.
    may_refer: bool,
    is_draft_7: bool,
}

impl Scope {
    fn below(self, keyword: &str) -> Self {
        let may_refer = self.may_refer || DESCENDING.contains(&keyword);
        Self { levels_left: self.levels_left.saturating_sub(1), may_refer, ..self }
    }
}

fn scalars() -> Vec<Value> {
    json!([0, 1, 2, 3, 1.5, "", "a", "b", "ab", null, true]).as_array().unwrap().clone()
}

fn any_record(choices: &mut Choices, levels_left: usize) -> Value {
    match choices.below(if levels_left == 0 { 1 } else { 3 }) {
        0 => choices.pick(&scalars()),
        1 => (0..choices.below(4)).map(|_| any_record(choices, levels_left - 1)).collect(),
        _ => {
            let mut members = Map::new();
            for _ in 0..choices.below(4) {
                members
                    .insert(choices.pick(&NAMES).to_owned(), any_record(choices, levels_left - 1));
            }
            members.into()
        }
    }
}

/// Each scalar: alone, in an array, and under each name.
fn simple_records() -> Vec<Value> {
    let mut records = vec![json!([]), json!({})];
    for scalar in scalars() {
        records.extend([json!([scalar]), json!([1, scalar]), json!({ "a": 1, "b": scalar })]);
        records.extend(NAMES.map(|name| json!({ name: scalar })));
        records.push(scalar);
    }
    records
}

fn any_schema(choices: &mut Choices, scope: Scope) -> Value {
    if choices.one_in(8) {
        return choices.one_in(4).into();
    }

    let mut keywords = Map::new();
    if scope.may_refer && choices.one_in(8) {
        keywords.insert("$ref".to_owned(), "#".into());
    }
    for _ in 0..=choices.below(3) {
        add_keyword(choices, &mut keywords, scope);
    }
    keywords.into()
}

fn add_keyword(choices: &mut Choices, keywords: &mut Map<String, Value>, scope: Scope) {
    let keyword = match choices.below(if scope.levels_left == 0 { 1 } else { 3 }) {
        0 => choices.pick(&ASSERTIONS),
        1 => choices.pick(&IN_PLACE),
        _ => choices.pick(&DESCENDING),
    };
    let companion = match keyword {
        "if" => Some(choices.pick(&["then", "else"])),
        "contains" if choices.one_in(2) => Some(choices.pick(&["minContains", "maxContains"])),
        "properties" => Some(choices.pick(&["required", "additionalProperties"])),
        _ => None,
    };

    for keyword in [keyword].into_iter().chain(companion) {
        keywords.insert(keyword.to_owned(), any_value(choices, keyword, scope));
    }
}

fn any_value(choices: &mut Choices, keyword: &str, scope: Scope) -> Value {
    let below = scope.below(keyword);
    let list = |choices: &mut Choices| -> Value {
        (0..=choices.below(3)).map(|_| any_schema(choices, below)).collect()
    };
    let map = |choices: &mut Choices, keys: [&str; 3]| -> Value {
        (0..=choices.below(2)).map(|_| (choices.pick(&keys), any_schema(choices, below))).collect()
    };

    match keyword {
        "type" => json!(distinct(choices, &TYPES)),
        "enum" => json!(distinct(choices, &scalars())),
        "const" => any_record(choices, 1),
        "required" => json!(distinct(choices, &NAMES)),
        "pattern" => choices.pick(&PATTERNS).into(),
        "uniqueItems" => true.into(),
        "multipleOf" => (1 + choices.below(3)).into(),
        "oneOf" | "anyOf" | "allOf" | "prefixItems" => list(choices),
        "items" if scope.is_draft_7 && choices.one_in(2) => list(choices),
        "dependencies" if choices.one_in(2) => json!({ "a": distinct(choices, &NAMES) }),
        "properties" | "dependencies" | "dependentSchemas" => map(choices, NAMES),
        "patternProperties" => map(choices, PATTERNS),
        _ if IN_PLACE.contains(&keyword) || DESCENDING.contains(&keyword) => {
            any_schema(choices, below)
        }
        _ => choices.below(4).into(),
    }
}

/// One or two of the options.
fn distinct<T: Clone + PartialEq>(choices: &mut Choices, options: &[T]) -> Vec<T> {
    let mut picked: Vec<_> = (0..=choices.below(2)).map(|_| choices.pick(options)).collect();
    picked.dedup();
    picked
}

/// Adds, removes or replaces one keyword or branch, at any depth.
fn change(choices: &mut Choices, schema: &mut Value, scope: Scope) {
    let Some(keywords) = schema.as_object_mut().filter(|keywords| !keywords.is_empty()) else {
        *schema = any_schema(choices, scope);
        return;
    };
    let keyword = choices.pick(&Vec::from_iter(keywords.keys().cloned()));
    let has_subschemas = IN_PLACE.iter().chain(&DESCENDING).any(|known| *known == keyword);

    match choices.below(if has_subschemas { 8 } else { 3 }) {
        0 => add_keyword(choices, keywords, scope),
        1 if keyword != "$ref" => keywords[&keyword] = any_value(choices, &keyword, scope),
        1 | 2 => _ = keywords.remove(&keyword),
        _ => change_within(choices, &keyword, &mut keywords[&keyword], scope.below(&keyword)),
    }
}

fn change_within(choices: &mut Choices, keyword: &str, value: &mut Value, scope: Scope) {
    let is_map =
        matches!(keyword, "properties" | "patternProperties") || keyword.starts_with("dep");
    match value {
        Value::Array(branches) => {
            let index = choices.below(branches.len());
            match choices.below(4) {
                0 => branches.insert(index, any_schema(choices, scope)),
                1 => branches.reverse(),
                _ => change(choices, &mut branches[index], scope),
            }
        }
        Value::Object(members) if is_map => {
            let key = choices.pick(if keyword == "patternProperties" { &PATTERNS } else { &NAMES });
            change(choices, members.entry(key).or_insert(Value::Null), scope);
        }
        schema => change(choices, schema, scope),
    }
}

/// Whether `boon` accepts each record.
fn verdicts(schema: &Value, records: &[Value]) -> Vec<bool> {
    let (mut compiler, mut schemas) = (Compiler::new(), Schemas::new());
    compiler.add_resource("schema:///root", schema.clone()).unwrap();
    let root = compiler.compile("schema:///root", &mut schemas).unwrap();
    records.iter().map(|record| schemas.validate(record, root).is_ok()).collect()
}

#[test]
fn compatible_schema_accepts_every_old_record() {
    const CASES: u32 = 1500;
    let old_records = Cell::new(0_u32);

    check_verdicts(CASES, |choices| {
        let scope = Scope { levels_left: 2, may_refer: false, is_draft_7: choices.one_in(2) };
        let mut old = any_schema(choices, scope);
        let mut new = old.clone();
        (0..=choices.below(2)).for_each(|_| change(choices, &mut new, scope));
        if new == old {
            return None;
        }

        let draft = if scope.is_draft_7 { "draft-07" } else { "draft/2020-12" };
        for schema in [&mut old, &mut new] {
            let url = format!("http://json-schema.org/{draft}/schema");
            schema.as_object_mut()?.insert("$schema".to_owned(), url.into());
        }
        if incompatibility("JSON", &old.to_string(), &new.to_string()).is_some() {
            return Some(false);
        }

        let mut records = simple_records();
        records.extend((0..30).map(|_| any_record(choices, 2)));
        let both = verdicts(&old, &records).into_iter().zip(verdicts(&new, &records));
        for (record, (was_valid, is_valid)) in records.iter().zip(both) {
            assert!(is_valid || !was_valid, "from {old} to {new}: {record} is no longer valid");
            old_records.update(|count| count + u32::from(was_valid));
        }
        Some(true)
    });
    assert!(old_records.get() > 5 * CASES, "only {} records were valid", old_records.get());
}
