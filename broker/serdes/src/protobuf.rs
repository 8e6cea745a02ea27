//! Protobuf, in the proto3 JSON mapping with the field names of the `.proto` file.
//!
//! The registry's parser reads a schema, and prost-reflect links it. Its `DynamicMessage` is not used:
//! its size has no bound, each nested `Any` restarts its recursion limit, and its JSON drops unknown
//! fields.

mod budget;

mod decode;
mod encode;
mod fields;
mod imports;
mod prune;
mod scalar;
#[cfg(test)]
mod tests;
mod well_known;

use std::collections::BTreeMap;

use prost_reflect::{MessageDescriptor, prost::encoding::encode_varint};
use registry::ProtoLayout;

use self::fields::{unzigzag, varint};
pub(crate) use self::prune::declared_name;
use crate::{excerpt::excerpt, limits::DEPTH_MAX, schema::Source};

/// The JSON key of the fields that the schema lacks. Its value is their wire format, in base64.
const UNKNOWN: &str = "@unknown";

/// The messages that an error lists.
const LISTED_MAX: usize = 30;

/// Messages by their indexes: the position in the file, and then in each enclosing message.
type Messages = BTreeMap<Vec<usize>, MessageDescriptor>;

/// Clients disagree on the indexes of nested messages. A `map` field implies a nested entry type,
/// which Python counts, because it reads descriptors. Java reads text, and counts only the
/// messages that are spelled out.
#[derive(Debug)]
pub(crate) struct ProtobufSchema {
    /// Counted in the form that the registry sent.
    messages: Messages,
    /// Counted the other way.
    alternatives: Messages,
    /// Whether that form says nothing about how the producer counted.
    is_count_unknown: bool,
}

/// Splits the message indexes off the front.
pub(crate) fn split_indexes(mut bytes: &[u8]) -> Result<(Vec<usize>, &[u8]), String> {
    let mut next = || usize::try_from(unzigzag(varint(&mut bytes).ok()?)).ok();
    let indexes = match next() {
        Some(0) => Some(vec![0]),
        Some(count @ ..=DEPTH_MAX) => (0..count).map(|_| next()).collect(),
        _ => None,
    };
    Ok((indexes.ok_or("its message indexes are malformed")?, bytes))
}

impl ProtobufSchema {
    pub(crate) fn compile(source: &Source) -> Result<Self, String> {
        let references: Vec<(&str, &str)> =
            source.references.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect();
        let layout = ProtoLayout::read(&source.text, &references)
            .map_err(|error| excerpt(&error.message))?;
        let pool = imports::link(&layout.files)?;

        let (mut messages, mut alternatives) = (Messages::new(), Messages::new());
        for indexes in layout.messages {
            let name = &indexes.full_name;
            let message =
                pool.get_message_by_name(name).ok_or_else(|| format!("{name} is not a message"))?;
            messages.insert(indexes.usual, message.clone());
            alternatives.insert(indexes.alternative, message);
        }
        Ok(Self { messages, alternatives, is_count_unknown: layout.may_lack_entries })
    }

    /// The indexes of the message with this full name, or with a unique end of it.
    pub(crate) fn find_message(&self, name: Option<&str>) -> Result<Vec<usize>, String> {
        let first = self.messages.keys().next().ok_or("the schema has no message")?;
        let Some(name) = name.map(|it| it.trim_start_matches('.')) else {
            return Ok(first.clone());
        };
        let ends_in_name = |message: &MessageDescriptor| {
            let scope = message.full_name().strip_suffix(name);
            scope.is_some_and(|it| it.is_empty() || it.ends_with('.'))
        };
        let mut found = Vec::from_iter(self.messages.iter().filter(|it| ends_in_name(it.1)));
        // The name from the root, or else from the package, wins over the end of a longer one.
        let from_package = |it: &MessageDescriptor| format!("{}.{name}", it.package_name());
        let shortest = found.iter().copied().min_by_key(|it| it.1.full_name().len());
        if let Some((indexes, it)) = shortest
            && (found.len() == 1 || [name, &from_package(it)].contains(&it.full_name()))
        {
            return Ok(indexes.clone());
        }
        let problem =
            if found.is_empty() { "is not among those of the schema" } else { "is ambiguous" };
        if found.is_empty() {
            found.extend(&self.messages);
        }
        let names = Vec::from_iter(found.iter().take(LISTED_MAX).map(|it| it.1.full_name()));
        let more = if found.len() > LISTED_MAX { ", ..." } else { "" };
        Err(format!("the message {} {problem}: {}{more}", excerpt(name), names.join(", ")))
    }

    #[cfg(test)]
    fn decode(&self, indexes: &[usize], bytes: &[u8]) -> Result<String, String> {
        self.decode_named(indexes, bytes).map(|it| it.0)
    }

    pub(crate) fn first_message(&self) -> Option<&MessageDescriptor> {
        self.messages.values().next()
    }

    /// The JSON, and the full name of its message.
    pub(crate) fn decode_named(
        &self,
        indexes: &[usize],
        bytes: &[u8],
    ) -> Result<(String, String), String> {
        let (usual, other) = (self.messages.get(indexes), self.alternatives.get(indexes));
        let mut message = usual.or(other).ok_or_else(|| no_message(indexes))?;
        let mut document = decode::decode(message, bytes);
        let fits =
            |it: &Result<decode::Document, _>| it.as_ref().is_ok_and(|it| !it.has_unknown_fields);
        let has_doubt = self.is_count_unknown || !fits(&document);
        if let Some(other) = other.filter(|it| *it != message && has_doubt)
            && let Some(fitting) = Some(decode::decode(other, bytes)).filter(fits)
        {
            if fits(&document) {
                return Err(format!(
                    "the indexes {indexes:?} name {} if map entries are not counted, as in Java, or {} if they are, as in Python, and the data fits both",
                    message.full_name(),
                    other.full_name()
                ));
            }
            (message, document) = (other, fitting);
        }
        document.map(|it| (it.json, message.full_name().to_owned()))
    }

    /// Appends the message indexes and the message.
    pub(crate) fn encode(
        &self,
        indexes: &[usize],
        json: &str,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        let message = self.messages.get(indexes).ok_or_else(|| no_message(indexes))?;
        let bytes = encode::encode(message, json)?;
        let indexes = if indexes == [0] { &[] } else { indexes };
        for number in [&indexes.len()].into_iter().chain(indexes) {
            // The zigzag encoding doubles a number that is not negative.
            encode_varint(*number as u64 * 2, out);
        }
        out.extend(bytes);
        Ok(())
    }
}

fn no_message(indexes: &[usize]) -> String {
    format!("the schema has no message at the indexes {indexes:?}")
}
