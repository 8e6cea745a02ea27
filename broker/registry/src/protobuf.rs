//! Protobuf schemas, from `.proto` text (Java) or a base64 `FileDescriptorProto` (Python, Go, JavaScript).
//!
//! The stored text keeps the order and the aggregate values of options, which protox drops, and prost-reflect does
//! not bound its work on untrusted descriptors. Hence a syntax tree of our own.
//!
//! Reading is lenient, because stored text may come from an older release or another registry. Only a new schema
//! is printed and validated, which refuse one that would lose a part or that breaks protoc's rules.

mod built_in;
mod compatibility;
mod deserialize;
mod former;
mod layout;
mod normalize;
mod options;
mod parse;
mod print;
mod round_trip;
mod scalar;
mod serialize;
mod symbols;
mod tokens;
mod validate;
mod wire;

use std::{borrow::Cow, collections::BTreeMap};

use base64::prelude::{BASE64_STANDARD, Engine as _};

use crate::{
    error::{Result, refuse, require},
    limits::{BYTES_PER_STEP, Budget},
};
pub use layout::{MessageIndexes, ProtoLayout};
use normalize::Form;
pub use round_trip::fuzz_protobuf;
use symbols::Symbols;

/// The scalar types, at the position of their number in a descriptor. The gaps are group, message and enum.
const SCALARS: [&str; 19] = [
    "", "double", "float", "int64", "uint64", "int32", "fixed64", "fixed32", "bool", "string", "",
    "", "bytes", "uint32", "", "sfixed32", "sfixed64", "sint32", "sint64",
];
const TYPE_GROUP: usize = 10;
const TYPE_MESSAGE: usize = 11;
const TYPE_ENUM: usize = 14;

/// The labels, at the position of their number in a descriptor.
const LABELS: [&str; 4] = ["", "optional", "required", "repeated"];

const FIELD_NUMBER_MAX: i32 = (1 << 29) - 1;

pub(crate) struct Protobuf {
    root: File,
    /// The direct and indirect imports, by their paths. The built-in files are borrowed.
    imported: BTreeMap<String, Cow<'static, File>>,
    /// The bytes of `root`, if it came as a descriptor.
    descriptor: Option<Vec<u8>>,
}

#[derive(Clone, Default)]
struct File {
    syntax: Option<String>,
    imports: Vec<Import>,
    /// The top-level options and definitions, under the package's name.
    body: Message,
    services: Vec<Service>,
    /// Describes the first part of the source that this tree lacks. Such a file is never stored.
    loss: Option<String>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Import {
    path: String,
    kind: ImportKind,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ImportKind {
    Plain,
    Public,
    Weak,
}

#[derive(Clone, Default)]
struct Message {
    name: String,
    options: Options,
    /// A list for each statement.
    reserved: Vec<Vec<Reserved>>,
    extensions: Vec<ExtensionRanges>,
    fields: Vec<Field>,
    oneofs: Vec<(String, Options)>,
    /// Also the types of its groups, and the map entries that are spelled out.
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

/// One `extensions` statement.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct ExtensionRanges {
    ranges: Vec<Reserved>,
    options: Options,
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

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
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
            Self::Aggregate(entries) => entries
                .iter()
                .map(|(name, value)| name.len() / BYTES_PER_STEP + value.steps())
                .sum(),
        }
    }
}

/// Whether a boolean option is set to `true`.
fn is_set(options: &Options, name: &str) -> bool {
    options
        .iter()
        .any(|(own, value)| own == name && matches!(value, Constant::Word(word) if word == "true"))
}

impl Message {
    fn is_map_entry(&self) -> bool {
        self.fields.len() == 2 && is_set(&self.options, "map_entry")
    }

    /// Whether both have the same nested messages in the same order.
    fn has_order_of(&self, other: &Self) -> bool {
        let mut pairs = self.messages.iter().zip(&other.messages);
        self.messages.len() == other.messages.len()
            && pairs.all(|(own, other)| own.name == other.name && own.has_order_of(other))
    }
}

impl File {
    fn is_proto3(&self) -> bool {
        self.syntax.as_deref() == Some("proto3")
    }

    /// Reads either form. `symbols` has the options that a descriptor may set.
    fn read(text: &str, symbols: &Symbols<'_>) -> Result<Self> {
        match descriptor_bytes(text) {
            Some(bytes) => Self::from_descriptor(&bytes, symbols),
            None => parse::file(text, symbols.budget),
        }
    }

    /// Goes through the text that would be stored, so that the result is what later requests will read.
    fn from_descriptor(bytes: &[u8], symbols: &Symbols<'_>) -> Result<Self> {
        let described = deserialize::file(bytes, symbols)?;
        let mut file = parse::file(&described.to_string(), symbols.budget)
            .map_err(|error| error.explained("the descriptor has no form as .proto text"))?;

        let is_reordered = !file.body.has_order_of(&described.body);
        let reordered = is_reordered.then(|| "the order of its messages".to_owned());
        file.loss = described.loss.or(reordered);
        Ok(file)
    }
}

/// `.proto` text in the layout of a stored schema, without its comments. Any other text stays as it is.
pub fn printed_protobuf(text: &str) -> String {
    match parse::file(text.trim_start_matches('\u{feff}'), &Budget::default()) {
        Ok(file) if file.loss.is_none() => file.to_string(),
        _ => text.to_owned(),
    }
}

/// `.proto` text is never valid base64.
fn descriptor_bytes(text: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(text.trim()).ok().filter(|bytes| !bytes.is_empty())
}

fn implicit_files<'a>() -> impl Iterator<Item = &'a File> {
    built_in::IMPLICIT.into_iter().map(|path| -> &'a File { &built_in::FILES[path] })
}

impl Protobuf {
    pub(crate) fn parse(text: &str, references: &[(&str, &str)], budget: &Budget) -> Result<Self> {
        let standard = Symbols::new(implicit_files(), budget)?;
        let mut schema = Self {
            root: File::read(text, &standard)?,
            imported: BTreeMap::new(),
            descriptor: descriptor_bytes(text),
        };

        let mut pending = schema.root.imports.clone();
        while let Some(Import { path, .. }) = pending.pop() {
            budget.spend(1)?;
            if schema.imported.contains_key(&path) {
                continue;
            }
            let reference = references.iter().find(|(name, _)| *name == path);
            let file = match (reference, built_in::FILES.get(&path)) {
                (Some((_, text)), _) => {
                    Cow::Owned(File::read(text, &standard).map_err(|error| error.within(&path))?)
                }
                (None, Some(file)) => Cow::Borrowed(file),
                (None, None) => {
                    refuse!(InvalidSchema, "it imports {path}, which is not among its references")
                }
            };
            pending.extend(file.imports.iter().cloned());
            schema.imported.insert(path, file);
        }

        if let Some(bytes) = &schema.descriptor {
            // The descriptor's custom options are known only now.
            let root = File::from_descriptor(bytes, &schema.symbols(budget)?)?;
            schema.root = root;
        }
        Ok(schema)
    }

    fn symbols<'a>(&'a self, budget: &'a Budget) -> Result<Symbols<'a>> {
        let imported = self.imported.values().map(|file| -> &'a File { file });
        Symbols::new(implicit_files().chain(imported).chain([&self.root]), budget)
    }

    /// The full names of the file's messages.
    pub(crate) fn names(&self, budget: &Budget) -> Result<Vec<String>> {
        let symbols = Symbols::new([&self.root], budget)?;
        Ok(symbols.messages().map(|(name, _)| name.to_owned()).collect())
    }

    /// The position of each message among its siblings and their map entries. Records name a message by it.
    fn message_positions(&self) -> Vec<usize> {
        let (mut positions, mut pending) = (Vec::new(), vec![&self.root.body]);
        while let Some(parent) = pending.pop() {
            for (position, message) in parent.messages.iter().enumerate() {
                if !message.is_map_entry() {
                    positions.push(position);
                    pending.push(message);
                }
            }
        }
        positions
    }

    /// Refuses a new schema that protoc would refuse, or that has an option which its descriptor would lack.
    pub(crate) fn validate(&self, budget: &Budget) -> Result {
        let symbols = self.symbols(budget)?;
        validate::schema(self, &symbols)?;
        if let Some(loss) = serialize::file(&self.root, &symbols)?.losses.first() {
            refuse!(InvalidSchema, "{} {}", loss.option, loss.reason);
        }

        require!(!self.root.to_string().is_empty(), InvalidSchema, "it is empty");
        Ok(())
    }

    /// The text to store. Fails if that would lack a part of the source.
    pub(crate) fn print(&self, normalizes: bool, budget: &Budget) -> Result<String> {
        if let Some(loss) = &self.root.loss {
            refuse!(InvalidSchema, "it cannot be stored without losing {loss}");
        }

        if !normalizes {
            return Ok(self.root.to_string());
        }

        // The normal form leaves out the syntax proto2, but an empty text is no schema.
        let text = normalize::file(&self.root, &self.symbols(budget)?, Form::Normal)?.to_string();
        Ok(if text.is_empty() { "syntax = \"proto2\";\n".to_owned() } else { text })
    }

    /// Equal for the spellings that describe one schema, with its messages at the same indexes.
    pub(crate) fn canonical_text(&self, budget: &Budget) -> Result<String> {
        let file = normalize::file(&self.root, &self.symbols(budget)?, Form::Canonical)?;
        Ok(format!("{file}{:?}", self.message_positions()))
    }

    /// The names of the outer messages' fields.
    pub(crate) fn field_names(&self) -> Vec<String> {
        let fields = self.root.body.messages.iter().flat_map(|message| &message.fields);
        fields.map(|field| field.name.clone()).collect()
    }

    pub(crate) fn serialize(&self, budget: &Budget) -> Result<String> {
        Ok(BASE64_STANDARD.encode(serialize::file(&self.root, &self.symbols(budget)?)?.bytes))
    }
}

/// `foo_bar` as `fooBar`.
fn camel_case(name: &str) -> String {
    let after_underscore = std::iter::once(false).chain(name.chars().map(|letter| letter == '_'));
    name.chars()
        .zip(after_underscore)
        .filter(|(letter, _)| *letter != '_')
        .map(|(letter, is_first)| if is_first { letter.to_ascii_uppercase() } else { letter })
        .collect()
}
