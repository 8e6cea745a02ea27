//! The parts of a schema that its records depend on, for the crate that decodes and encodes them.

use std::collections::BTreeSet;

use super::{
    File, Import, Message, Protobuf, built_in, serialize,
    symbols::{Symbols, join},
};
use crate::{
    error::{Result, require},
    limits::{Budget, REFERENCES_MAX},
};

/// The options that change a record's bytes or its JSON.
const RECORD_OPTIONS: [&str; 3] = ["map_entry", "packed", "json_name"];

/// A Protobuf schema without its services, extensions, ranges, defaults and annotations.
#[derive(Debug)]
pub struct ProtoLayout {
    /// The path and the `FileDescriptorProto` of each file, after those that it imports. The schema's own file is last,
    /// with an empty path. The descriptors have full type names, and list no imports.
    pub files: Vec<(String, Vec<u8>)>,
    /// The messages of the schema's own file, without map entries.
    pub messages: Vec<MessageIndexes>,
    /// Whether the text may be the normal form of a descriptor that lost its map entries, in Confluent's registry or in
    /// Ottla 0.3.0. Both counts of the indexes are then equally likely.
    pub may_lack_entries: bool,
}

/// A record names its message by its position in the file, and then in each enclosing message. Clients disagree on
/// these indexes: Python reads descriptors, and counts the entry that each map implies. Java reads text, and counts only
/// the messages that are spelled out.
#[derive(Debug, Default)]
pub struct MessageIndexes {
    pub full_name: String,
    /// Counted in the schema's own form.
    pub usual: Vec<usize>,
    /// Counted in the other form.
    pub alternative: Vec<usize>,
}

impl ProtoLayout {
    /// Reads `.proto` text or a base64 descriptor, within the limits of one request. `references` has the path and the
    /// text of each file that it may import.
    pub fn read(text: &str, references: &[(&str, &str)]) -> Result<Self> {
        Self::from_source(text, references).map_err(|error| error.explained("invalid Protobuf"))
    }

    fn from_source(text: &str, references: &[(&str, &str)]) -> Result<Self> {
        require!(
            references.len() <= REFERENCES_MAX,
            TooLarge,
            "it refers to more than {REFERENCES_MAX} schemas"
        );
        // The JSON forms of the well-known types rely on the fields that they have in the built-in files.
        let is_well_known =
            |path: &str| path.starts_with("google/protobuf/") && built_in::FILES.contains_key(path);
        let mut references = references.to_vec();
        references.retain(|(path, _)| !is_well_known(path));

        let (text, budget) = (text.trim_start_matches('\u{feff}'), &Budget::default());
        let schema = Protobuf::parse(text, &references, budget)?;
        let symbols = schema.symbols(budget)?;

        let mut order = Order { schema: &schema, open: BTreeSet::new(), files: Vec::new() };
        order.add("", &schema.root)?;
        let mut files = Vec::new();
        for (path, file) in order.files {
            let body = reduced(&file.body, &file.body.name, &symbols)?;
            let file = File { syntax: file.syntax.clone(), body, ..File::default() };
            files.push((path.to_owned(), serialize::file(&file, &symbols)?.bytes));
        }

        let (is_descriptor, mut messages) = (schema.descriptor.is_some(), Vec::new());
        let full_name = schema.root.body.name.clone();
        let root = MessageIndexes { full_name, ..MessageIndexes::default() };
        index(&schema.root.body, &root, is_descriptor, &mut messages);

        let may_lack_entries = messages.iter().any(|message| message.usual != message.alternative)
            && schema.print(true, &Budget::default()).is_ok_and(|normal| normal == text);
        Ok(Self { files, messages, may_lack_entries })
    }
}

/// Puts each file after those that it imports.
struct Order<'a> {
    schema: &'a Protobuf,
    /// The imports that wait for their own.
    open: BTreeSet<&'a str>,
    files: Vec<(&'a str, &'a File)>,
}

impl<'a> Order<'a> {
    fn add(&mut self, path: &'a str, file: &'a File) -> Result {
        let schema = self.schema;
        for Import { path, .. } in &file.imports {
            if self.files.iter().all(|(added, _)| *added != path.as_str()) {
                require!(self.open.insert(path), InvalidSchema, "{path} imports itself");
                self.add(path, &schema.imported[path])?;
            }
        }
        self.files.push((path, file));
        Ok(())
    }
}

/// A message or an enum with only the parts that records depend on.
fn reduced(message: &Message, scope: &str, symbols: &Symbols<'_>) -> Result<Message> {
    let mut own = Message {
        name: message.name.clone(),
        options: message.options.clone(),
        fields: message.fields.clone(),
        oneofs: message.oneofs.iter().map(|(name, _)| (name.clone(), Vec::new())).collect(),
        ..Message::default()
    };
    own.options.retain(|(name, _)| RECORD_OPTIONS.contains(&name.as_str()));
    for field in &mut own.fields {
        field.options.retain(|(name, _)| RECORD_OPTIONS.contains(&name.as_str()));
        // An enum's values have no type.
        if !field.type_name.is_empty() {
            field.type_name = symbols.resolve(scope, &field.type_name)?.absolute_name();
        }
    }

    for nested in &message.messages {
        own.messages.push(reduced(nested, &join(scope, &nested.name), symbols)?);
    }
    for enumeration in &message.enums {
        own.enums.push(reduced(enumeration, scope, symbols)?);
    }
    Ok(own)
}

/// Adds the messages within `parent`, which is at `place`.
fn index(
    parent: &Message,
    place: &MessageIndexes,
    is_descriptor: bool,
    messages: &mut Vec<MessageIndexes>,
) {
    // Stored text has a message's fields, and so the entries that they imply, before its nested messages.
    let implied_entries = parent.fields.iter().filter(|field| field.key.is_some()).count();
    let declared = parent.messages.iter().enumerate().filter(|(_, own)| !own.is_map_entry());
    for (without_entries, (position, message)) in declared.enumerate() {
        let other = if is_descriptor { without_entries } else { position + implied_entries };
        let own = MessageIndexes {
            full_name: join(&place.full_name, &message.name),
            usual: [place.usual.as_slice(), &[position]].concat(),
            alternative: [place.alternative.as_slice(), &[other]].concat(),
        };
        index(message, &own, is_descriptor, messages);
        messages.push(own);
    }
}
