//! JSON Schema: the stored text, and the targets of `$ref`, which are never fetched.

mod compatibility;
mod keywords;

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use serde_json::Value;

use crate::{
    Code,
    error::{Result, require},
    json_tree::{Node, java_decimal},
    limits::Budget,
};

const TYPES: [&str; 7] = ["null", "boolean", "integer", "number", "string", "array", "object"];

/// The keywords with a subschema or an array of them, and those with an object of them.
const APPLICATORS: [&str; 15] = [
    "allOf",
    "anyOf",
    "oneOf",
    "not",
    "if",
    "then",
    "else",
    "items",
    "prefixItems",
    "additionalItems",
    "unevaluatedItems",
    "contains",
    "additionalProperties",
    "unevaluatedProperties",
    "propertyNames",
];
const SCHEMA_MAPS: [&str; 5] =
    ["properties", "patternProperties", "dependentSchemas", "definitions", "$defs"];

static ANY: Value = Value::Bool(true);

pub(crate) struct JsonSchema {
    tree: Node,
    root: Value,
    references: Vec<(String, Value)>,
}

/// A subschema, with the document to which its pointers refer.
#[derive(Clone, Copy)]
struct Place<'a> {
    schema: &'a Value,
    document: &'a Value,
    names: &'a Names<'a>,
}

/// The subschemas and their documents, by the name of a reference, an `$id` or an anchor, and by its last segment.
type Names<'a> = BTreeMap<String, (&'a Value, &'a Value)>;

impl JsonSchema {
    pub(crate) fn parse(text: &str, references: &[(&str, &str)], budget: &Budget) -> Result<Self> {
        let value = |text| {
            serde_json::from_str(text).map_err(|error| Code::InvalidSchema.error(error.to_string()))
        };
        let references =
            references.iter().map(|(name, text)| Ok(((*name).to_owned(), value(text)?)));
        Ok(Self {
            tree: Node::parse(text, budget)?,
            root: value(text)?,
            references: references.collect::<Result<_>>()?,
        })
    }

    pub(crate) fn title(&self) -> Option<&str> {
        self.root["title"].as_str()
    }

    pub(crate) fn print(&self, normalizes: bool) -> String {
        let mut tree = self.tree.clone();
        tree.change_all(&|node| match node {
            Node::Number(digits) => {
                *digits = java_decimal(digits).unwrap_or_else(|| digits.clone())
            }
            _ if normalizes => node.sort_keys(),
            _ => {}
        });
        tree.to_string()
    }

    /// The checks of a new schema.
    pub(crate) fn validate(&self) -> Result {
        let names = &self.names();
        for (schema, document) in subschemas(&self.root) {
            require!(
                schema.is_object() || schema.is_boolean(),
                InvalidSchema,
                "a schema must be an object or a boolean, not {schema}"
            );
            for name in one_or_many(&schema["type"]) {
                require!(
                    name.as_str().is_some_and(|it| TYPES.contains(&it)),
                    InvalidSchema,
                    "{name} is not a type"
                );
            }
            for (key, value) in schema.as_object().into_iter().flatten() {
                let is_valid = match key.as_str() {
                    "required" | "enum" | "allOf" | "anyOf" | "oneOf" => value.is_array(),
                    key if SCHEMA_MAPS.contains(&key) => value.is_object(),
                    key => value.is_number() || !keywords::is_numeric(key),
                };
                require!(is_valid, InvalidSchema, "{key} cannot be {value}");
            }
            Place { schema, document, names }.target().transpose()?;
        }
        Ok(())
    }

    fn names(&self) -> Names<'_> {
        let (mut names, mut segments) = (Names::new(), Names::new());
        for (name, root) in
            self.references.iter().map(|it| (it.0.as_str(), &it.1)).chain([("", &self.root)])
        {
            for found @ (schema, _) in subschemas(root) {
                names.extend(id_of(schema).map(|id| (id.to_owned(), found)));
                names
                    .extend(schema["$anchor"].as_str().map(|anchor| (format!("#{anchor}"), found)));
            }
            names.insert(name.to_owned(), (root, root));
        }
        segments.extend(names.iter().map(|(name, found)| (last_segment(name).to_owned(), *found)));
        segments.extend(names);
        segments
    }
}

impl<'a> Place<'a> {
    /// An absent subschema accepts everything.
    fn child(self, schema: &'a Value) -> Self {
        Self {
            schema: if schema.is_null() { &ANY } else { schema },
            document: document_of(schema, self.document),
            ..self
        }
    }

    fn target(self) -> Option<Result<Self>> {
        let reference = self.schema["$ref"].as_str()?;
        let (name, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let named = |name: &str| {
            self.names.get(name).or_else(|| self.names.get(last_segment(name))).copied()
        };
        let pointed = |document: &'a Value| {
            Some((document.pointer(&percent_decode_str(fragment).decode_utf8_lossy())?, document))
        };
        let found = match name {
            _ if name.contains("//json-schema.org/") => Some((&ANY, &ANY)),
            // Generators give ids to subschemas, and still point from the root.
            "" => pointed(self.document).or_else(|| pointed(named("")?.0)),
            _ => named(name).and_then(|it| pointed(it.0)),
        };
        let found = found.or_else(|| self.names.get(&format!("#{fragment}")).copied());
        let missing = || {
            Code::InvalidSchema.error(format!(
                "the $ref {reference} is neither in the schema nor among its references"
            ))
        };
        Some(found.map(|(schema, document)| Self { schema, document, ..self }).ok_or_else(missing))
    }
}

/// Every subschema, with its document.
fn subschemas(root: &Value) -> impl Iterator<Item = (&Value, &Value)> {
    let mut pending = vec![(root, root)];
    std::iter::from_fn(move || {
        let (schema, document) = pending.pop()?;
        let named =
            SCHEMA_MAPS.iter().filter_map(|key| schema[key].as_object()).flat_map(|it| it.values());
        let children = APPLICATORS.iter().flat_map(|key| one_or_many(&schema[key])).chain(named);
        pending.extend(children.map(|child| (child, document_of(child, document))));
        Some((schema, document))
    })
}

fn id_of(schema: &Value) -> Option<&str> {
    Some(schema["$id"].as_str().or_else(|| schema["id"].as_str())?.trim_end_matches('#'))
}

fn document_of<'a>(schema: &'a Value, enclosing: &'a Value) -> &'a Value {
    if id_of(schema).is_some_and(|id| !id.contains('#')) { schema } else { enclosing }
}

fn last_segment(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

fn one_or_many(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        one => std::slice::from_ref(one),
    }
}
