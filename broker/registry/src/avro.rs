//! Avro schemas, with the docs, aliases and properties that their stored text keeps.
//!
//! This is also the parser of the `serdes` crate. It accepts the flawed names and defaults that old
//! topics hold; only `validate` refuses them. The `apache-avro` crate refuses those, and takes
//! exponential time on some schemas, so it is only the tests' oracle.

mod comments;
mod compatibility;
mod logical;
mod print;
mod validate;

use std::collections::{BTreeMap, BTreeSet};

pub use self::logical::Logical;
use crate::{
    Code,
    error::{Result, refuse, require},
    json_tree::{Members, Node},
    limits::{BYTES_PER_STEP, Budget, NAME_BYTES_MAX},
};

const PRIMITIVES: [&str; 8] =
    ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];

/// The keys of a type that are no custom properties. An enum also has `default`.
const TYPE_KEYS: [&str; 10] =
    ["type", "name", "namespace", "doc", "aliases", "fields", "items", "values", "size", "symbols"];
const FIELD_KEYS: [&str; 6] = ["name", "type", "doc", "default", "order", "aliases"];

/// Types that refer to each other by index.
#[derive(Debug, Default)]
pub struct Avro {
    types: Vec<Type>,
    by_name: BTreeMap<String, usize>,
    /// The earlier types are those of the references.
    first_own: usize,
    root: usize,
    /// Pairs of types with one full name, each from another text.
    redefined: Vec<[usize; 2]>,
    /// Whether its own text has a type such as `{"type": {"type": "int"}}`, which Java refuses.
    has_wrapped_type: bool,
}

#[derive(Debug, Default)]
pub struct Type {
    /// Such as `int` or `record`.
    pub keyword: String,
    /// The full name of a record, an enum or a fixed.
    name: Option<String>,
    pub kind: Kind,
    pub logical: Option<Logical>,
    notes: Notes,
}

#[derive(Debug, Default)]
pub enum Kind {
    #[default]
    Primitive,
    Array(usize),
    Map(usize),
    Union(Vec<usize>),
    Record(Vec<Field>),
    Enum {
        symbols: Vec<String>,
        default: Option<String>,
    },
    Fixed(u32),
}

#[derive(Debug)]
pub struct Field {
    pub name: String,
    pub type_index: usize,
    default: Option<Node>,
    order: Option<String>,
    notes: Notes,
}

#[derive(Debug, Default)]
struct Notes {
    doc: Option<String>,
    aliases: Vec<String>,
    properties: Members,
}

impl Type {
    /// The name as a union's branch: the full name, or else the keyword.
    pub fn label(&self) -> &str {
        self.name.as_deref().unwrap_or(&self.keyword)
    }
}

impl Field {
    /// The default as JSON text. It may not fit the field's type.
    pub fn default_json(&self) -> Option<String> {
        self.default.as_ref().map(Node::to_string)
    }
}

impl Notes {
    fn read(node: &Node, is_known: impl Fn(&str) -> bool) -> Result<Self> {
        let properties = node.members().iter().filter(|it| !is_known(&it.0)).cloned().collect();
        let aliases =
            node.get("aliases").map(|it| strings(it, "aliases")).transpose()?.unwrap_or_default();
        Ok(Self { doc: node.text("doc").map(str::to_owned), aliases, properties })
    }
}

impl Avro {
    /// Parses a schema outside a request, with a budget of its own. `references` has the name and
    /// the text of each, after those that it refers to.
    pub fn read(text: &str, references: &[(&str, &str)]) -> Result<Self> {
        Self::parse(text, references, &Budget::default())
            .map_err(|error| error.explained("invalid Avro"))
    }

    pub(crate) fn parse(text: &str, references: &[(&str, &str)], budget: &Budget) -> Result<Self> {
        let mut schema = Self::default();
        for (name, text) in references {
            schema
                .add_text(text, budget)
                .map_err(|error| error.explained(&format!("in the reference {name}")))?;
        }

        schema.add_text(text, budget)?;
        Ok(schema)
    }

    pub fn types(&self) -> &[Type] {
        &self.types
    }

    /// The index of the schema's own type.
    pub fn root(&self) -> usize {
        self.root
    }

    pub(crate) fn name(&self) -> &str {
        self.types[self.root].label()
    }

    fn add_text(&mut self, text: &str, budget: &Budget) -> Result {
        let json = comments::blank_out(text.trim_start_matches('\u{feff}'), budget)?;
        self.first_own = self.types.len();
        self.has_wrapped_type = false;
        self.root = self.add(&Node::parse(&json, budget)?, "", budget)?;
        Ok(())
    }

    fn add(&mut self, node: &Node, namespace: &str, budget: &Budget) -> Result<usize> {
        budget.spend(1 + namespace.len() / 16)?;
        if let Some(wrapped @ (Node::Object(_) | Node::Array(_))) = node.get("type") {
            self.has_wrapped_type = true;
            return self.add(wrapped, namespace, budget);
        }

        let keyword = match (node, node.text("type")) {
            (Node::Array(_), _) => "union",
            (Node::String(name), _) if PRIMITIVES.contains(&name.as_str()) => name,
            (Node::String(name), _) => return self.find(name, namespace),
            (_, Some(keyword)) => keyword,
            _ => refuse!(
                InvalidSchema,
                "a type must be a name, an array, or an object with a name under \"type\""
            ),
        };

        let kind = match (keyword, node) {
            (_, Node::Array(branches)) => {
                let branches: Vec<_> = branches
                    .iter()
                    .map(|it| self.add(it, namespace, budget))
                    .collect::<Result<_>>()?;
                require!(
                    branches.iter().all(|it| self.types[*it].keyword != "union"),
                    InvalidSchema,
                    "a union has a union as a branch"
                );
                distinct(branches.iter().map(|it| self.types[*it].label()), "union branch")?;
                Kind::Union(branches)
            }
            ("array", _) => Kind::Array(self.add(member(node, "items")?, namespace, budget)?),
            ("map", _) => Kind::Map(self.add(member(node, "values")?, namespace, budget)?),
            ("record" | "error" | "enum" | "fixed", _) => {
                return self.add_named(keyword, node, namespace, budget);
            }
            _ if PRIMITIVES.contains(&keyword) => Kind::Primitive,
            _ => return self.find(keyword, namespace),
        };

        let notes = Notes::read(node, |key| TYPE_KEYS.contains(&key))?;
        let logical = Logical::read(keyword, node);
        self.types.push(Type { keyword: keyword.to_owned(), name: None, kind, logical, notes });
        Ok(self.types.len() - 1)
    }

    fn find(&self, name: &str, namespace: &str) -> Result<usize> {
        let found =
            self.by_name.get(&full_name(name, namespace)).or_else(|| self.by_name.get(name));
        found
            .copied()
            .ok_or_else(|| Code::InvalidSchema.error(format!("the type {name} is not defined")))
    }

    fn add_named(
        &mut self,
        keyword: &str,
        node: &Node,
        enclosing: &str,
        budget: &Budget,
    ) -> Result<usize> {
        let Some(name) = node.text("name") else {
            refuse!(InvalidSchema, "a {keyword} has no name")
        };
        let (name, index) =
            (full_name(name, node.text("namespace").unwrap_or(enclosing)), self.types.len());
        require!(
            name.len() <= NAME_BYTES_MAX,
            TooLarge,
            "a name has more than {NAME_BYTES_MAX} bytes"
        );

        // Two references may both define a type.
        if let Some(earlier) = self.by_name.insert(name.clone(), index) {
            require!(earlier < self.first_own, InvalidSchema, "the type {name} is defined twice");
            self.redefined.push([earlier, index]);
        }

        let namespace = split_name(&name).0;
        let mut notes = Notes::read(node, |key| {
            TYPE_KEYS.contains(&key) || (keyword, key) == ("enum", "default")
        })?;
        budget.spend(notes.aliases.len() * namespace.len() / 16)?;
        notes.aliases.iter_mut().for_each(|alias| *alias = full_name(alias, namespace));

        // The entry precedes its fields, which may refer to it.
        self.types.push(Type {
            keyword: keyword.to_owned(),
            name: Some(name.clone()),
            kind: Kind::default(),
            logical: Logical::read(keyword, node),
            notes,
        });
        self.types[index].kind = match keyword {
            "enum" => {
                let symbols = strings(member(node, "symbols")?, "symbols")?;
                distinct(symbols.iter().map(String::as_str), "symbol")?;
                Kind::Enum { symbols, default: node.text("default").map(str::to_owned) }
            }
            "fixed" => match member(node, "size")?.to_string().parse() {
                Ok(size) => Kind::Fixed(size),
                Err(_) => refuse!(InvalidSchema, "the size of {name} is invalid"),
            },
            _ => {
                let Node::Array(fields) = member(node, "fields")? else {
                    refuse!(InvalidSchema, "the fields of {name} are no array")
                };
                let fields: Vec<_> = fields
                    .iter()
                    .map(|it| self.field(it, namespace, budget))
                    .collect::<Result<_>>()?;
                distinct(fields.iter().map(|it| it.name.as_str()), "field")?;
                Kind::Record(fields)
            }
        };
        Ok(index)
    }

    fn field(&mut self, node: &Node, namespace: &str, budget: &Budget) -> Result<Field> {
        let Some(name) = node.text("name") else { refuse!(InvalidSchema, "a field has no name") };
        Ok(Field {
            name: name.to_owned(),
            type_index: member(node, "type")
                .and_then(|it| self.add(it, namespace, budget))
                .map_err(|it| it.within(name))?,
            default: node.get("default").cloned(),
            order: node.text("order").map(str::to_ascii_lowercase).filter(|it| it != "ascending"),
            notes: Notes::read(node, |key| FIELD_KEYS.contains(&key))?,
        })
    }
}

/// The steps of comparing or copying a name or a value.
fn steps(text: &str) -> usize {
    1 + text.len() / BYTES_PER_STEP
}

fn member<'a>(node: &'a Node, key: &str) -> Result<&'a Node> {
    node.get(key).ok_or_else(|| Code::InvalidSchema.error(format!("\"{key}\" is missing")))
}

fn strings(node: &Node, key: &str) -> Result<Vec<String>> {
    let string =
        |item: &Node| if let Node::String(text) = item { Some(text.clone()) } else { None };
    let strings =
        if let Node::Array(items) = node { items.iter().map(string).collect() } else { None };
    strings
        .ok_or_else(|| Code::InvalidSchema.error(format!("\"{key}\" must be an array of strings")))
}

fn distinct<'a>(names: impl Iterator<Item = &'a str>, kind: &str) -> Result {
    let mut seen = BTreeSet::new();
    for name in names {
        require!(seen.insert(name), InvalidSchema, "the {kind} {name} occurs twice");
    }
    Ok(())
}

fn full_name(name: &str, namespace: &str) -> String {
    match name.contains('.') || namespace.is_empty() {
        true => name.trim_start_matches('.').to_owned(),
        false => format!("{namespace}.{name}"),
    }
}

/// The namespace and the short name.
fn split_name(full: &str) -> (&str, &str) {
    full.rsplit_once('.').unwrap_or(("", full))
}
