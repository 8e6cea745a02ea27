//! Protobuf schemas, from `.proto` text (Java) or a base64 `FileDescriptorProto` (Python, Go, JavaScript).
//!
//! The stored text keeps the order and the aggregate values of options, which protox drops, and prost-reflect does
//! not bound its work on untrusted descriptors. Hence a syntax tree of our own.

pub(crate) mod built_in;
mod compatibility;
mod deserialize;
mod normalize;
mod options;
mod parse;
mod print;
mod serialize;
mod symbols;
mod tokens;
mod wire;

use std::collections::BTreeSet;

use base64::prelude::{BASE64_STANDARD, Engine as _};

use crate::{
    error::{Result, refuse},
    limits::{BYTES_PER_STEP, Budget},
};
use symbols::Symbols;

/// The scalar types, at the position of their number in a descriptor. The gaps are group, message and enum.
const SCALARS: [&str; 19] = [
    "", "double", "float", "int64", "uint64", "int32", "fixed64", "fixed32", "bool", "string", "",
    "", "bytes", "uint32", "", "sfixed32", "sfixed64", "sint32", "sint64",
];

/// Likewise.
const LABELS: [&str; 4] = ["", "optional", "required", "repeated"];

const FIELD_NUMBER_MAX: i32 = (1 << 29) - 1;

pub(crate) struct Protobuf {
    root: File,
    imported: Vec<File>,
}

#[derive(Clone, Default)]
struct File {
    syntax: Option<String>,
    /// Each with whether it is public.
    imports: Vec<(String, bool)>,
    /// The top-level options and definitions, under the package's name.
    body: Message,
    services: Vec<Service>,
}

#[derive(Clone, Default)]
struct Message {
    name: String,
    options: Options,
    /// A list for each statement.
    reserved: Vec<Vec<Reserved>>,
    extensions: Vec<Vec<Reserved>>,
    fields: Vec<Field>,
    oneofs: Vec<(String, Options)>,
    messages: Vec<Self>,
    /// Their values are fields without a type.
    enums: Vec<Self>,
    /// The fields for another message, under its name.
    extends: Vec<Self>,
}

#[derive(Clone, Default)]
struct Field {
    label: &'static str,
    /// The key's type in `map<key, type>`.
    key: Option<String>,
    type_name: String,
    name: String,
    number: i32,
    oneof: Option<String>,
    /// A group of proto2. Its type is a message of the same scope, but is written between two tags, without a length.
    is_group: bool,
    options: Options,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Reserved {
    /// The first and the last.
    Numbers(i32, i32),
    Name(String),
}

#[derive(Clone, Default)]
struct Service {
    name: String,
    options: Options,
    methods: Vec<Method>,
}

#[derive(Clone)]
struct Method {
    name: String,
    /// The request and the response, each with whether it is a stream.
    types: [(bool, String); 2],
    options: Options,
}

/// The name of an extension has its parentheses, or its brackets within an aggregate value.
type Options = Vec<(String, Constant)>;

#[derive(Clone, PartialEq)]
enum Constant {
    /// A number, a boolean or an enum value.
    Word(String),
    Bytes(Vec<u8>),
    List(Vec<Self>),
    Aggregate(Options),
}

impl Constant {
    /// The steps of copying it.
    fn steps(&self) -> usize {
        1 + match self {
            Self::Word(word) => word.len() / BYTES_PER_STEP,
            Self::Bytes(bytes) => bytes.len() / BYTES_PER_STEP,
            Self::List(items) => items.iter().map(Self::steps).sum(),
            Self::Aggregate(entries) => {
                entries.iter().map(|it| it.0.len() / BYTES_PER_STEP + it.1.steps()).sum()
            }
        }
    }
}

impl Message {
    fn is_map_entry(&self) -> bool {
        self.fields.len() == 2 && self.options.iter().any(|it| matches!(it, (name, Constant::Word(value)) if name == "map_entry" && value == "true"))
    }
}

impl File {
    fn is_proto3(&self) -> bool {
        self.syntax.as_deref() == Some("proto3")
    }

    /// `symbols` has the options that a descriptor may set. `.proto` text is never valid base64.
    fn read(text: &str, symbols: &Symbols<'_>) -> Result<Self> {
        match BASE64_STANDARD.decode(text.trim()) {
            // Only the parser checks names.
            Ok(bytes) => {
                parse::file(&deserialize::file(&bytes, symbols)?.to_string(), symbols.budget)
            }
            Err(_) => parse::file(text, symbols.budget),
        }
    }
}

impl Protobuf {
    pub(crate) fn parse(text: &str, references: &[(&str, &str)], budget: &Budget) -> Result<Self> {
        let options = parse::file(built_in::OPTIONS, &Budget::default())?;
        let standard = Symbols::new([&options], budget)?;
        let mut schema =
            Self { root: File::read(text, &standard)?, imported: vec![options.clone()] };
        let (mut pending, mut seen) = (schema.root.imports.clone(), BTreeSet::new());
        while let Some((name, _)) = pending.pop() {
            if !seen.insert(name.clone()) {
                continue;
            }
            let file = match (references.iter().find(|it| it.0 == name), built_in::text(&name)) {
                (Some((_, text)), _) => File::read(text, &standard)?,
                (None, Some(text)) => parse::file(&text, budget)?,
                (None, None) => {
                    refuse!(InvalidSchema, "it imports {name}, which is not among its references")
                }
            };
            pending.extend(file.imports.iter().cloned());
            schema.imported.push(file);
        }
        if !text.contains([' ', ';']) {
            // The descriptor's custom options are known only now.
            schema.root = File::read(text, &schema.symbols(budget)?)?;
        }
        Ok(schema)
    }

    fn symbols<'a>(&'a self, budget: &'a Budget) -> Result<Symbols<'a>> {
        Symbols::new(self.imported.iter().chain([&self.root]), budget)
    }

    /// The full names of the file's messages.
    pub(crate) fn names(&self, budget: &Budget) -> Result<Vec<String>> {
        Ok(Symbols::new([&self.root], budget)?.messages().map(|it| it.0.to_owned()).collect())
    }

    /// The position of each message among its siblings and their map entries. Records name a message by it.
    pub(crate) fn message_positions(&self) -> Vec<usize> {
        let (mut positions, mut pending) = (Vec::new(), vec![&self.root.body]);
        while let Some(parent) = pending.pop() {
            for (at, message) in
                parent.messages.iter().enumerate().filter(|it| !it.1.is_map_entry())
            {
                positions.push(at);
                pending.push(message);
            }
        }
        positions
    }

    pub(crate) fn validate(&self, budget: &Budget) -> Result {
        normalize::file(&self.root, &self.symbols(budget)?)?;
        symbols::validate(&self.root.body, self.root.is_proto3(), budget)
    }

    pub(crate) fn print(&self, normalizes: bool, budget: &Budget) -> Result<String> {
        Ok(if normalizes {
            normalize::file(&self.root, &self.symbols(budget)?)?.to_string()
        } else {
            self.root.to_string()
        })
    }

    /// The names of the outer messages' fields.
    pub(crate) fn field_names(&self) -> Vec<String> {
        let fields = self.root.body.messages.iter().flat_map(|message| &message.fields);
        fields.map(|field| field.name.clone()).collect()
    }

    pub(crate) fn serialize(&self, budget: &Budget) -> Result<String> {
        Ok(BASE64_STANDARD.encode(serialize::file(&self.root, &self.symbols(budget)?)?))
    }
}

/// `foo_bar` as `fooBar`.
fn camel_case(name: &str) -> String {
    let after_underscore = std::iter::once(false).chain(name.chars().map(|it| it == '_'));
    name.chars()
        .zip(after_underscore)
        .filter(|it| it.0 != '_')
        .map(|(it, is_first)| if is_first { it.to_ascii_uppercase() } else { it })
        .collect()
}
