//! Avro schemas, with the docs, aliases and properties that their stored text keeps.

mod compatibility;
mod print;

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    Code,
    error::{Result, refuse, require},
    json_tree::{Members, Node},
    limits::{Budget, NAME_BYTES_MAX},
    schema::is_identifier,
};

const PRIMITIVES: [&str; 8] =
    ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];

/// The keys of a type that are no custom properties. An enum also has `default`.
const TYPE_KEYS: [&str; 10] =
    ["type", "name", "namespace", "doc", "aliases", "fields", "items", "values", "size", "symbols"];
const FIELD_KEYS: [&str; 6] = ["name", "type", "doc", "default", "order", "aliases"];

/// Types that refer to each other by index.
#[derive(Default)]
pub(crate) struct Avro {
    types: Vec<Type>,
    by_name: BTreeMap<String, usize>,
    /// The earlier types are those of the references.
    first_own: usize,
    root: usize,
}

#[derive(Default)]
struct Type {
    /// Such as `int` or `record`.
    keyword: String,
    /// The full name of a record, an enum or a fixed.
    name: Option<String>,
    kind: Kind,
    notes: Notes,
}

#[derive(Default)]
enum Kind {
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

struct Field {
    name: String,
    type_index: usize,
    default: Option<Node>,
    order: Option<String>,
    notes: Notes,
}

#[derive(Default)]
struct Notes {
    doc: Option<String>,
    aliases: Vec<String>,
    properties: Members,
}

impl Type {
    fn label(&self) -> &str {
        self.name.as_deref().unwrap_or(&self.keyword)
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
    pub(crate) fn parse(text: &str, references: &[(&str, &str)], budget: &Budget) -> Result<Self> {
        let mut schema = Self::default();
        for text in references.iter().map(|it| it.1).chain([text]) {
            schema.first_own = schema.types.len();
            schema.root = schema.add(&Node::parse(text, budget)?, "", budget)?;
        }
        Ok(schema)
    }

    pub(crate) fn name(&self) -> &str {
        self.types[self.root].label()
    }

    fn add(&mut self, node: &Node, namespace: &str, budget: &Budget) -> Result<usize> {
        budget.spend(1 + namespace.len() / 16)?;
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
        self.types.push(Type { keyword: keyword.to_owned(), name: None, kind, notes });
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
        let earlier = self.by_name.insert(name.clone(), index);
        require!(
            earlier.is_none_or(|it| it < self.first_own),
            InvalidSchema,
            "the type {name} is defined twice"
        );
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
            notes,
            ..Type::default()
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

    /// The checks of a new schema. Old topics have schemas that fail them.
    pub(crate) fn validate(&self, budget: &Budget) -> Result {
        let check = |name: &str| {
            require!(is_identifier(name), InvalidSchema, "{name:?} is not a valid name");
            Ok(())
        };
        for own in &self.types[self.first_own..] {
            own.label().split('.').try_for_each(check)?;
            match &own.kind {
                Kind::Enum { symbols, default } => {
                    symbols.iter().try_for_each(|it| check(it))?;
                    require!(
                        default.iter().all(|it| symbols.contains(it)),
                        InvalidSchema,
                        "the default of {} is no symbol",
                        own.label()
                    );
                }
                Kind::Record(fields) => {
                    for Field { name, type_index, default, order, .. } in fields {
                        check(name)?;
                        require!(
                            matches!(order.as_deref(), None | Some("descending" | "ignore")),
                            InvalidSchema,
                            "the order of {name} is unknown"
                        );
                        let fits = default
                            .as_ref()
                            .map_or(Ok(true), |it| self.fits(it, *type_index, budget))?;
                        require!(
                            fits,
                            InvalidSchema,
                            "the default of {name} does not fit its type"
                        );
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn fits(&self, value: &Node, index: usize, budget: &Budget) -> Result<bool> {
        let fits = |value, index: &usize| budget.nested(|| self.fits(value, *index, budget));
        let all = |results: &mut dyn Iterator<Item = Result<bool>>| {
            for result in results {
                if !result? {
                    return Ok(false);
                }
            }
            Ok(true)
        };
        let Type { keyword, kind, .. } = &self.types[index];
        Ok(match (kind, value) {
            (Kind::Union(branches), _) => {
                !all(&mut branches.iter().map(|it| fits(value, it).map(|fits| !fits)))?
            }
            (Kind::Array(of), Node::Array(items)) => all(&mut items.iter().map(|it| fits(it, of)))?,
            (Kind::Map(of), Node::Object(members)) => {
                all(&mut members.iter().map(|it| fits(&it.1, of)))?
            }
            (Kind::Record(fields), Node::Object(members)) => {
                budget.spend(fields.len() * (1 + members.len()) / 16)?;
                all(&mut fields.iter().map(|field| {
                    value.get(&field.name).map_or_else(
                        || Ok(field.default.is_some()),
                        |it| fits(it, &field.type_index),
                    )
                }))?
            }
            _ => match (keyword.as_str(), value) {
                ("int", Node::Number(digits)) => digits.parse::<i32>().is_ok(),
                ("long", Node::Number(digits)) => digits.parse::<i64>().is_ok(),
                ("float" | "double", Node::Number(text) | Node::String(text)) => {
                    text.parse::<f64>().is_ok()
                }
                ("null", Node::Null)
                | ("boolean", Node::Boolean(_))
                | ("string" | "bytes" | "enum" | "fixed", Node::String(_)) => true,
                _ => false,
            },
        })
    }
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
