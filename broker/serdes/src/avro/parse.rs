//! Parses a schema with `apache-avro`, after reducing it to a form that is safe for that library.
//!
//! The library copies a type for each of its aliases, and a namespace for each name in it. It
//! checks defaults by backtracking, and refuses names and defaults that Java and fastavro accept.
//! So it gets no aliases, short stand-ins for all names, and defaults as opaque text.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use apache_avro::Schema;
use serde_json::{Map, Value, json};

use super::failure::too_deep;
use crate::{excerpt::excerpt, limits::DEPTH_MAX, schema::Source};

/// The attribute of a field that holds the JSON text of its default.
pub(super) const DEFAULT_TEXT: &str = "defaultText";

/// The size of a type's full name, which repeats its namespace.
const NAME_BYTES_MAX: usize = 1024;

/// The library copies a type or symbol once for each record around it. This bounds the copies.
const COPIES_MAX: usize = 200_000;

const PRIMITIVES: [&str; 8] =
    ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];

/// The references in their order and then the schema itself, and the names that they stand for.
pub(super) fn parse(source: &Source) -> Result<(Vec<Schema>, Names), String> {
    let mut reducer = Reducer::default();
    let mut fields = Vec::new();
    for (name, text) in &source.references {
        let located = |reason| format!("in the reference {}: {reason}", excerpt(name));
        fields.push(reducer.document(text, fields.len()).map_err(located)?);
    }
    fields.push(reducer.document(&source.text, fields.len())?);
    // As fields of one record, the documents are parsed in order. The library's own list of schemas
    // recurses along a chain of references, and can panic.
    match Schema::parse(json!({"type": "record", "name": "all", "fields": fields})) {
        Ok(Schema::Record(all)) => {
            Ok((all.fields.into_iter().map(|field| field.schema).collect(), reducer.names))
        }
        Ok(_) => unreachable!("a record is parsed as a record"),
        Err(error) => Err(reducer.names.restore(&error.to_string())),
    }
}

/// The names of types, fields and symbols. The stand-in for the first is `__0__`.
#[derive(Default)]
pub(super) struct Names {
    names: Vec<Arc<str>>,
    indexes: HashMap<Arc<str>, usize>,
}

impl Names {
    fn stand_in(&mut self, name: &str) -> Value {
        let index = self.indexes.entry(name.into()).or_insert_with_key(|name| {
            self.names.push(Arc::clone(name));
            self.names.len() - 1
        });
        format!("__{index}__").into()
    }

    pub(super) fn original(&self, stand_in: &str) -> Arc<str> {
        let index = stand_in.trim_matches('_').parse::<usize>().ok();
        index.and_then(|index| self.names.get(index)).map_or_else(|| stand_in.into(), Arc::clone)
    }

    fn restore(&self, message: &str) -> String {
        let parts = message.split("__").zip([false, true].into_iter().cycle());
        let restore = |(part, is_name): (&str, _)| {
            if is_name { excerpt(&self.original(part)) } else { part.to_owned() }
        };
        parts.map(restore).collect()
    }
}

#[derive(Default)]
struct Reducer {
    names: Names,
    /// The full names of the types so far.
    defined: HashSet<String>,
    open_records: usize,
    copies: usize,
}

impl Reducer {
    fn document(&mut self, text: &str, index: usize) -> Result<Value, String> {
        // serde_json limits the nesting of the text.
        let schema = serde_json::from_str(text).map_err(|it| format!("it is not JSON: {it}"))?;
        Ok(json!({"name": format!("document{index}"), "type": self.reduce(&schema, "", 0)?}))
    }

    fn reduce(&mut self, schema: &Value, namespace: &str, depth: usize) -> Result<Value, String> {
        if depth > DEPTH_MAX {
            return Err(too_deep());
        }
        self.count(1)?;
        match schema {
            Value::String(name) => self.reference(name, namespace),
            Value::Array(branches) => {
                branches.iter().map(|it| self.reduce(it, namespace, depth + 1)).collect()
            }
            Value::Object(_) => self.object(schema, namespace, depth + 1),
            _ => Err("a type is missing, or is not a name, an object or an array".to_owned()),
        }
    }

    fn object(&mut self, schema: &Value, namespace: &str, depth: usize) -> Result<Value, String> {
        let mut reduced = Map::new();
        let mut set = |key: &str, value| reduced.insert(key.to_owned(), value);
        let kind = schema["type"].as_str().unwrap_or_default();
        set("type", if kind == "error" { "record" } else { kind }.into());
        match kind {
            "array" => set("items", self.reduce(&schema["items"], namespace, depth)?),
            "map" => set("values", self.reduce(&schema["values"], namespace, depth)?),
            "record" | "error" => {
                let name = self.define(schema, namespace)?;
                set("name", self.names.stand_in(&name));
                set("fields", self.fields(schema, &name, depth)?)
            }
            "enum" => {
                let name = self.define(schema, namespace)?;
                set("name", self.names.stand_in(&name));
                set("symbols", self.symbols(schema, &name)?)
            }
            "fixed" => {
                let name = self.define(schema, namespace)?;
                set("name", self.names.stand_in(&name))
            }
            _ if PRIMITIVES.contains(&kind) => None,
            _ => return self.reduce(&schema["type"], namespace, depth),
        };
        if matches!(kind, "int" | "long" | "bytes" | "string" | "fixed") {
            if schema["logicalType"].is_string() {
                set("logicalType", schema["logicalType"].clone());
            }
            for key in ["size", "precision", "scale"] {
                if schema[key].is_number() {
                    set(key, schema[key].clone());
                }
            }
        }
        Ok(reduced.into())
    }

    fn fields(&mut self, record: &Value, name: &str, depth: usize) -> Result<Value, String> {
        let invalid = || format!("the record {} needs fields, each with a name", excerpt(name));
        let namespace = name.rsplit_once('.').map_or("", |(namespace, _)| namespace);
        let mut fields = Vec::new();
        self.open_records += 1;
        for field in record["fields"].as_array().ok_or_else(invalid)? {
            let mut reduced = Value::Object(Map::new());
            reduced["name"] = self.names.stand_in(field["name"].as_str().ok_or_else(invalid)?);
            reduced["type"] = self.reduce(&field["type"], namespace, depth)?;
            if let Some(default) = field.get("default") {
                reduced[DEFAULT_TEXT] = default.to_string().into();
            }
            fields.push(reduced);
        }
        self.open_records -= 1;
        Ok(fields.into())
    }

    fn symbols(&mut self, schema: &Value, name: &str) -> Result<Value, String> {
        let invalid = || format!("the enum {} needs symbols, each a string", excerpt(name));
        let symbols = schema["symbols"].as_array().ok_or_else(invalid)?;
        self.count(symbols.len())?;
        symbols.iter().map(|it| Ok(self.names.stand_in(it.as_str().ok_or_else(invalid)?))).collect()
    }

    /// Returns the type's full name.
    fn define(&mut self, schema: &Value, enclosing: &str) -> Result<String, String> {
        let name = schema["name"].as_str().ok_or("a record, enum or fixed has no name")?;
        let name = full_name(name, schema["namespace"].as_str().unwrap_or(enclosing));
        if name.len() > NAME_BYTES_MAX {
            return Err(format!("the name {} exceeds {NAME_BYTES_MAX} bytes", excerpt(&name)));
        }
        self.defined.insert(name.clone());
        Ok(name)
    }

    fn reference(&mut self, name: &str, namespace: &str) -> Result<Value, String> {
        if PRIMITIVES.contains(&name) {
            return Ok(name.into());
        }
        // Java also finds a type that has no namespace.
        let full = full_name(name, namespace);
        let known = [&full, name].into_iter().find(|name| self.defined.contains(*name));
        let known = known.ok_or_else(|| format!("the type {} is not defined", excerpt(&full)))?;
        Ok(self.names.stand_in(known))
    }

    fn count(&mut self, parts: usize) -> Result<(), String> {
        self.copies += parts * (self.open_records + 1);
        if self.copies > COPIES_MAX {
            return Err("it has too many fields and symbols for its depth".to_owned());
        }
        Ok(())
    }
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.strip_prefix('.').unwrap_or(name).to_owned()
    } else {
        format!("{namespace}.{name}")
    }
}
