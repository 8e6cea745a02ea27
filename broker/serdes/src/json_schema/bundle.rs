//! Copies a schema into the form that the validator gets, and builds the graph of its costs.
//!
//! The root and each target of a reference become documents of their own, with only the keywords
//! that validate. The validator therefore resolves no name, and reaches only what the graph has.

use std::{collections::BTreeMap, ptr};

use registry::json_schema::{
    keywords::{Draft, Keyword, Reach},
    references::{Place, References, Unresolved},
};
use serde_json::{Map, Value};

use super::{
    SUBSCHEMAS_MAX,
    cost::{self, BYTES_PER_STEP, Node, STEPS_MAX},
    formats,
    pattern::{Admitted, Patterns},
};
use crate::excerpt::excerpt;

/// The size of a subschema's path, of which the validator keeps copies.
const PATH_BYTES_MAX: usize = 4096;

/// The size of a path's segment, without its text.
const SEGMENT_BYTES: usize = 24;

/// The comparisons with the values of an `enum` in one step.
const ENUM_VALUES_PER_STEP: usize = 64;

pub(super) struct Bundle {
    /// Each with its URL. The first is the root.
    pub(super) documents: Vec<(String, Value)>,
    /// The first is the root.
    pub(super) nodes: Vec<Node>,
    /// For [`formats::FACTORS`].
    pub(super) factors: Vec<f64>,
    pub(super) patterns: Patterns,
}

/// Bundles the first of the named documents.
pub(super) fn bundle(documents: &[(String, Value)], patterns: Patterns) -> Result<Bundle, String> {
    let references = References::new(documents).map_err(|error| error.message)?;
    let root = references.first();
    let (nodes, targets, pending) = Default::default();
    let mut copier =
        Copier { references, nodes, targets, pending, patterns, factors: Vec::new(), steps: 0 };
    copier.target(root)?;
    let mut documents = Vec::new();
    while let Some((index, place)) = copier.pending.pop() {
        let mut document = copier.copy(index, place, 0)?;
        if document.is_object() {
            let draft = copier.references.draft(place).path();
            document["$schema"] = format!("http://json-schema.org/{draft}/schema").into();
        }
        documents.push((url(index), document));
    }
    Ok(Bundle {
        documents,
        nodes: copier.nodes,
        factors: copier.factors,
        patterns: copier.patterns,
    })
}

fn url(index: usize) -> String {
    format!("schema:///{index}")
}

struct Copier<'a> {
    references: References<'a>,
    nodes: Vec<Node>,
    /// The node of each target of a reference.
    targets: BTreeMap<*const Value, usize>,
    /// The targets that are not yet copied. A chain of references causes no recursion.
    pending: Vec<(usize, Place<'a>)>,
    patterns: Patterns,
    factors: Vec<f64>,
    /// The work of copying, and of the validator's check of the copies.
    steps: usize,
}

impl<'a> Copier<'a> {
    fn add_node(&mut self) -> Result<usize, String> {
        if self.nodes.len() == SUBSCHEMAS_MAX {
            return Err(format!("it has more than {SUBSCHEMAS_MAX} subschemas"));
        }
        self.nodes.push(Node::default());
        Ok(self.nodes.len() - 1)
    }

    fn target(&mut self, place: Place<'a>) -> Result<usize, String> {
        if let Some(index) = self.targets.get(&ptr::from_ref(place.schema)) {
            return Ok(*index);
        }
        let index = self.add_node()?;
        self.targets.insert(place.schema, index);
        self.pending.push((index, place));
        Ok(index)
    }

    /// Copies a subschema whose path has the given size, and fills in its node.
    fn copy(&mut self, index: usize, place: Place<'a>, path: usize) -> Result<Value, String> {
        if path > PATH_BYTES_MAX {
            return Err("the names on the path to a subschema are too long".to_owned());
        }
        let Value::Object(keywords) = place.schema else {
            self.nodes[index].steps = cost::size(place.schema);
            return self.literal(place.schema, path);
        };

        let (mut node, mut copy) = (Node::default(), Map::new());
        let draft = self.references.draft(place);
        let unresolved = |Unresolved { keyword, text, reason }: Unresolved<'_>| {
            format!("{keyword} {} {reason}", excerpt(text))
        };
        if let Some(target) = self.references.target(place).map_err(unresolved)? {
            let target = self.target(target)?;
            node.same.push(target);
            copy.insert("$ref".to_owned(), url(target).into());
        }
        // Before 2019-09, the keywords beside a reference have no effect.
        if copy.is_empty() || draft >= Draft::V2019 {
            for (name, value) in keywords {
                let path = path + SEGMENT_BYTES + name.len();
                let value = match (Keyword::named(name), value) {
                    (None | Some(Keyword::Definitions), _) => continue,
                    (Some(Keyword::Schemas(reach)), _) => {
                        self.schemas(&mut node, reach, place, value, path)?
                    }
                    (Some(Keyword::SchemaMap(reach)), Value::Object(members)) => {
                        self.schema_map(&mut node, reach, place, members, path)?
                    }
                    _ => self.assertion(&mut node, name, value, path)?,
                };
                copy.insert(name.clone(), value);
            }
        }
        formats::adjust(&mut copy, draft, &mut self.factors);
        if let Some(large) = node.large_pattern {
            formats::replace(&mut copy, "pattern", &formats::MATCHES[large]);
        }
        self.nodes[index] = node;
        Ok(copy.into())
    }

    fn child(
        &mut self,
        parent: Place<'a>,
        schema: &'a Value,
        path: usize,
    ) -> Result<(usize, Value), String> {
        let index = self.add_node()?;
        Ok((index, self.copy(index, self.references.enter(parent, schema), path)?))
    }

    fn schemas(
        &mut self,
        node: &mut Node,
        reach: Reach,
        parent: Place<'a>,
        value: &'a Value,
        path: usize,
    ) -> Result<Value, String> {
        let Value::Array(schemas) = value else {
            let (index, copy) = self.child(parent, value, path)?;
            link(node, reach, index);
            return Ok(copy);
        };
        let mut copies = Vec::new();
        for (at, schema) in schemas.iter().enumerate() {
            let (index, copy) = self.child(parent, schema, path + SEGMENT_BYTES)?;
            match reach {
                Reach::Items => node.indexed_items.push((at, index)),
                _ => link(node, reach, index),
            }
            copies.push(copy);
        }
        node.steps += node.indexed_items.len() / ENUM_VALUES_PER_STEP;
        Ok(copies.into())
    }

    fn schema_map(
        &mut self,
        node: &mut Node,
        reach: Reach,
        parent: Place<'a>,
        members: &'a Map<String, Value>,
        path: usize,
    ) -> Result<Value, String> {
        let mut copies = Map::new();
        for (key, schema) in members {
            let mut key = key.clone();
            if reach == Reach::AllMembers {
                let (pattern, bytes) = self.patterns.admit_key(&key)?;
                (key, node.key_pattern_bytes) = (pattern, node.key_pattern_bytes + bytes);
                // Two spellings of one pattern keep their own subschemas.
                while copies.contains_key(&key) {
                    key += "(?:)";
                }
            }
            let (index, copy) = self.child(parent, schema, path + SEGMENT_BYTES + key.len())?;
            match reach {
                Reach::NamedMember => _ = node.named_members.insert(key.clone(), index),
                _ => link(node, reach, index),
            }
            copies.insert(key, copy);
        }
        Ok(copies.into())
    }

    fn assertion(
        &mut self,
        node: &mut Node,
        name: &str,
        value: &Value,
        path: usize,
    ) -> Result<Value, String> {
        let per_step = if matches!(name, "enum" | "const") { ENUM_VALUES_PER_STEP } else { 8 };
        node.steps += 1 + cost::size(value) / per_step;
        node.has_unique_items |= name == "uniqueItems" && *value == true;
        if let ("pattern", Value::String(pattern)) = (name, value) {
            return Ok(match self.patterns.admit(pattern)? {
                Admitted::Small { text, bytes } => {
                    node.pattern_bytes = bytes;
                    text.into()
                }
                Admitted::Large(index) => {
                    node.large_pattern = Some(index);
                    // `copy` replaces the keyword.
                    Value::Null
                }
            });
        }
        self.literal(value, path)
    }

    /// Copies a value that has no subschema. The metaschema may search an array for equal items,
    /// and report each item with its path.
    fn literal(&mut self, value: &Value, path: usize) -> Result<Value, String> {
        let steps =
            value.as_array().map_or_else(|| cost::size(value), |it| cost::uniqueness_steps(it));
        self.steps += steps * (1 + path / (2 * BYTES_PER_STEP));
        match self.steps {
            ..=STEPS_MAX => Ok(value.clone()),
            _ => Err("its lists of values are too large".to_owned()),
        }
    }
}

fn link(node: &mut Node, reach: Reach, index: usize) {
    let list = match reach {
        Reach::Same => &mut node.same,
        Reach::NamedMember | Reach::AllMembers => &mut node.all_members,
        Reach::OtherMembers => &mut node.other_members,
        Reach::Keys => &mut node.keys,
        Reach::Items => &mut node.all_items,
    };
    list.push(index);
}
