//! Prints a schema as Java's Avro does.

use std::collections::BTreeSet;

use super::{Avro, Field, Kind, Notes, PRIMITIVES, Type, split_name, steps};
use crate::{
    error::Result,
    json_tree::{Members, Node, java_double},
    limits::Budget,
};

struct Printer<'a> {
    schema: &'a Avro,
    budget: &'a Budget,
    normalizes: bool,
    /// Whether the types of the references are spelled out.
    resolves: bool,
    printed: BTreeSet<&'a str>,
}

impl Avro {
    pub(crate) fn print(
        &self,
        normalizes: bool,
        resolves: bool,
        budget: &Budget,
    ) -> Result<String> {
        let mut node =
            Printer { schema: self, budget, normalizes, resolves, printed: BTreeSet::new() }
                .node(self.root, "")?;
        node.change_all(&|node| {
            if let Node::Number(digits) = node
                && digits.contains(['.', 'e', 'E'])
                && let Some(double) = java_double(digits)
            {
                *digits = double;
            }
        });
        Ok(node.to_string())
    }
}

impl<'a> Printer<'a> {
    fn node(&mut self, index: usize, enclosing: &'a str) -> Result<Node> {
        let this @ Type { keyword, name, kind, notes, .. } = &self.schema.types[index];
        if let Some(name) = name
            && (index < self.schema.first_own && !self.resolves || !self.printed.insert(name))
        {
            self.budget.spend(steps(name))?;
            return Ok(relative(name, enclosing).into());
        }
        self.budget.nested(|| match kind {
            Kind::Primitive if notes.properties.is_empty() => Ok(keyword.as_str().into()),
            Kind::Union(branches) => Ok(Node::Array(
                branches.iter().map(|it| self.node(*it, enclosing)).collect::<Result<_>>()?,
            )),
            _ => self.object(this, enclosing),
        })
    }

    fn object(
        &mut self,
        Type { keyword, name, kind, notes, .. }: &'a Type,
        enclosing: &'a str,
    ) -> Result<Node> {
        let (mut members, mut namespace) = (Members::new(), enclosing);
        let mut put =
            |key: &str, node: Option<Node>| members.extend(node.map(|node| (key.to_owned(), node)));
        put("type", Some(keyword.as_str().into()));
        if let Some((own, short)) = name.as_deref().map(split_name) {
            namespace = own;
            put("name", Some(short.into()));
            put("namespace", (own != enclosing).then(|| own.into()));
            put("doc", notes.doc.as_deref().map(Node::from));
        }

        match kind {
            Kind::Array(items) => put("items", Some(self.node(*items, namespace)?)),
            Kind::Map(values) => put("values", Some(self.node(*values, namespace)?)),
            Kind::Fixed(size) => put("size", Some(Node::Number(size.to_string()))),
            Kind::Record(fields) => put(
                "fields",
                Some(Node::Array(
                    fields.iter().map(|it| self.field(it, namespace)).collect::<Result<_>>()?,
                )),
            ),
            Kind::Enum { symbols, default } => {
                put(
                    "symbols",
                    Some(Node::Array(symbols.iter().cloned().map(Node::String).collect())),
                );
                put("default", default.as_deref().map(Node::from));
            }
            Kind::Primitive | Kind::Union(_) => {}
        }

        members.extend(self.properties(notes));
        members.extend(self.aliases(notes, namespace).filter(|_| name.is_some()));
        Ok(Node::Object(members))
    }

    fn field(&mut self, field: &'a Field, namespace: &'a str) -> Result<Node> {
        let is_fraction =
            matches!(self.schema.types[field.type_index].keyword.as_str(), "float" | "double");
        let default = field.default.clone().map(|default| match &default {
            Node::Number(digits) if self.normalizes && is_fraction => {
                java_double(digits).map_or(default, Node::Number)
            }
            _ => default,
        });
        let known = [
            ("name", Some(field.name.as_str().into())),
            ("type", Some(self.node(field.type_index, namespace)?)),
            ("doc", field.notes.doc.as_deref().map(Node::from)),
            ("default", default),
            ("order", field.order.as_deref().map(Node::from)),
        ];
        let known = known.into_iter().filter_map(|(key, node)| Some((key.to_owned(), node?)));
        Ok(Node::Object(
            known
                .chain(self.aliases(&field.notes, ""))
                .chain(self.properties(&field.notes))
                .collect(),
        ))
    }

    fn properties(&self, notes: &Notes) -> Members {
        let mut object = Node::Object(notes.properties.clone());
        if self.normalizes {
            object.change_all(&Node::sort_keys);
        }
        object.members().to_vec()
    }

    fn aliases(&self, notes: &Notes, namespace: &str) -> Option<(String, Node)> {
        let alias = |full: &String| match full.contains('.') || namespace.is_empty() {
            true => relative(full, namespace).to_owned(),
            false => format!(".{full}"),
        };
        let mut names: Vec<_> = notes.aliases.iter().map(alias).collect();
        if self.normalizes {
            names.sort_unstable();
        }
        (!names.is_empty()).then(|| {
            ("aliases".to_owned(), Node::Array(names.into_iter().map(Node::String).collect()))
        })
    }
}

fn relative<'a>(full: &'a str, enclosing: &str) -> &'a str {
    let (namespace, short) = split_name(full);
    if namespace == enclosing && !PRIMITIVES.contains(&short) { short } else { full }
}
