//! JSON Schema: the stored text, its validity and its compatibility.
//!
//! `serdes` validates records with the public modules, so both read keywords, references and patterns alike.

mod assertions;
mod compatibility;
mod decimal;
mod equality;
mod facts;
mod graph;
pub mod keywords;
pub mod pattern;
pub mod references;
mod rules;
mod validity;

use std::{collections::BTreeMap, ptr};

use serde_json::Value;

use self::decimal::Decimal;
use crate::{
    Code,
    error::Result,
    json_tree::{Node, java_decimal},
    limits::Budget,
};

pub(crate) struct JsonSchema {
    /// The schema, whose name is empty, and then its references. They never change, so their addresses identify values.
    documents: Vec<(String, Value)>,
    /// Each document with the order of its keys and the digits of its numbers.
    trees: Vec<Node>,
    /// By address, the numbers that `documents` has rounded to doubles.
    exact_numbers: BTreeMap<usize, Decimal>,
}

impl JsonSchema {
    pub(crate) fn parse(text: &str, references: &[(&str, &str)], budget: &Budget) -> Result<Self> {
        let (mut documents, mut trees) = (Vec::new(), Vec::new());
        for (name, text) in std::iter::once(("", text)).chain(references.iter().copied()) {
            trees.push(Node::parse(text, budget)?);
            let value = serde_json::from_str::<Value>(text)
                .map_err(|error| Code::InvalidSchema.error(error.to_string()))?;
            documents.push((name.to_owned(), value));
        }

        let mut exact_numbers = BTreeMap::new();
        for ((_, value), tree) in documents.iter().zip(&trees) {
            add_exact_numbers(tree, value, &mut exact_numbers);
        }
        Ok(Self { documents, trees, exact_numbers })
    }

    pub(crate) fn title(&self) -> Option<&str> {
        self.documents[0].1["title"].as_str()
    }

    pub(crate) fn print(&self, normalizes: bool) -> String {
        let mut tree = self.trees[0].clone();
        tree.change_all(&|node| match node {
            Node::Number(digits) => {
                *digits = java_decimal(digits).unwrap_or_else(|| digits.clone())
            }
            _ if normalizes => node.sort_keys(),
            _ => {}
        });
        tree.to_string()
    }

    /// Whether both have the same documents under the same names.
    fn has_texts_of(&self, other: &Self) -> bool {
        let mut documents = self.documents.iter().zip(&other.documents);
        self.trees == other.trees && documents.all(|((name, _), (other, _))| name == other)
    }

    /// The exact number of a value in `documents`, if it is a number.
    fn number(&self, value: &Value) -> Option<Decimal> {
        let number = value.as_number()?;
        let exact = self.exact_numbers.get(&ptr::from_ref(value).addr()).cloned();
        Some(exact.unwrap_or_else(|| Decimal::parse(&number.to_string())))
    }
}

/// Of a repeated key, `value` has only the last. That is also visited last, so its numbers remain.
fn add_exact_numbers(tree: &Node, value: &Value, numbers: &mut BTreeMap<usize, Decimal>) {
    match (tree, value) {
        (Node::Number(digits), _) if value.is_f64() => {
            numbers.insert(ptr::from_ref(value).addr(), Decimal::parse(digits));
        }
        (Node::Array(trees), Value::Array(items)) => {
            trees.iter().zip(items).for_each(|(tree, item)| add_exact_numbers(tree, item, numbers));
        }
        (Node::Object(trees), Value::Object(members)) => {
            for (key, tree) in trees {
                if let Some(member) = members.get(key) {
                    add_exact_numbers(tree, member, numbers);
                }
            }
        }
        _ => {}
    }
}
