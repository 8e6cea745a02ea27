//! Decodes the keys and values of one topic.

use std::{
    cell::OnceCell,
    sync::{Arc, OnceLock},
};

use crate::{
    Error, Format, Part, Record, Registry, SchemaId, dead_letter_origin,
    internal_topics::InternalTopic,
    limits::INPUT_BYTES_MAX,
    registry::{Key, Subject},
    wire::Framed,
};

/// A key or value as JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Decoded {
    /// One line. It stays text, which keeps the order of fields and the digits of large numbers.
    pub json: String,
    /// `avro`, `protobuf`, `json-schema`, `internal`, or the name of a [`Format`].
    pub format: &'static str,
    pub schema_id: Option<SchemaId>,
    /// The full name of a Protobuf message.
    pub message: Option<String>,
}

impl Decoded {
    /// The JSON, or its content if it is a string without escapes, such as a UUID.
    pub fn text(&self) -> &str {
        let content = self.json.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
        content.filter(|it| !it.contains('\\')).unwrap_or(&self.json)
    }
}

#[derive(Clone, Debug)]
pub struct Decoder {
    key: Format,
    value: Format,
    internal_topic: Option<InternalTopic>,
    registry: Option<Arc<Registry>>,
    topic: String,
    /// Of the keys and of the values, once a record seems to name a schema.
    subjects: [OnceLock<Subject>; 2],
}

impl Decoder {
    pub fn new(topic: &str, key: Format, value: Format, registry: Option<Arc<Registry>>) -> Self {
        Self {
            key,
            value,
            internal_topic: InternalTopic::named(topic),
            registry,
            topic: topic.to_owned(),
            subjects: Default::default(),
        }
    }

    /// The record, with each part decoded once, when it is first needed.
    pub fn view<'a, R: Record>(&'a self, record: &'a R) -> View<'a, R> {
        View {
            decoder: self,
            record,
            key: OnceCell::new(),
            value: OnceCell::new(),
            malformed: OnceCell::new(),
        }
    }

    fn decode(&self, part: Part, record: &impl Record) -> Result<Option<Decoded>, Error> {
        let format = if part == Part::Key { self.key } else { self.value };
        let Some(bytes) = part.of(record) else { return Ok(None) };
        let (json, format) = match (format, self.internal_topic) {
            (Format::Auto, None) => return self.decode_by_schema(part, bytes, record),
            (Format::Auto, Some(topic)) => {
                check_size(bytes)?;
                (Some(topic.decode(part, record.key().unwrap_or_default(), bytes)), "internal")
            }
            (format, _) => (format.decode(bytes), format.name()),
        };
        let json = json.transpose().map_err(Error::Data)?;
        Ok(json.map(|json| Decoded { json, format, schema_id: None, message: None }))
    }

    fn decode_by_schema(
        &self,
        part: Part,
        bytes: &[u8],
        record: &impl Record,
    ) -> Result<Option<Decoded>, Error> {
        let Some(framed) = Framed::parse(part, bytes, record)? else { return Ok(None) };
        let id = framed.id;
        let unset = || Error::Setting(format!("it names schema {id}, but no registry is set"));
        let registry = self.registry.as_ref().ok_or_else(unset)?;
        let subject = match self.subjects[part as usize].get() {
            Some(subject) => subject,
            None => {
                let subject = registry.resolve(&self.topic, part)?;
                self.subjects[part as usize].get_or_init(|| subject)
            }
        };
        let origin = dead_letter_origin(record.headers())
            .filter(|_| !subject.exists)
            .map(|topic| registry.resolve(topic, part))
            .transpose()?;
        let subject = origin.as_ref().unwrap_or(subject);
        // Numbers and hashes may start with a zero byte too. Without a subject, a key has a schema only if one for keys fits it.
        let is_in_doubt = part == Part::Key && !subject.exists && framed.in_header.is_none();
        let decoded = registry.schema(&Key { id, subject: subject.clone() }).and_then(|found| {
            check_size(bytes)?;
            let format = found.schema.language();
            let unfit =
                |reason| Error::Data(format!("it does not fit {format} schema {id}: {reason}"));
            let (json, message) = found.schema.decode(&framed).map_err(unfit)?;
            Ok((!(is_in_doubt && found.is_for_values)).then_some(Decoded {
                json,
                format,
                schema_id: Some(id),
                message,
            }))
        });
        match decoded {
            Err(Error::Schema(_) | Error::Data(_)) if is_in_doubt => Ok(None),
            decoded => decoded,
        }
    }
}

pub(crate) fn check_size(bytes: &[u8]) -> Result<(), Error> {
    match bytes.len() {
        ..=INPUT_BYTES_MAX => Ok(()),
        size => Err(Error::Data(format!("it has {size} bytes; the limit is {INPUT_BYTES_MAX}"))),
    }
}

type Outcome = Result<Option<Decoded>, Error>;

/// A record and its decoded parts.
#[derive(Debug)]
pub struct View<'a, R> {
    decoder: &'a Decoder,
    pub record: &'a R,
    key: OnceCell<Outcome>,
    value: OnceCell<Outcome>,
    /// A part that looks like JSON, and in which a filter could not look for a field.
    pub(crate) malformed: OnceCell<(Part, Error)>,
}

impl<R: Record> View<'_, R> {
    /// `None` if the part is null, or is to be shown as it is stored.
    ///
    /// # Errors
    /// The reason that the part can only be shown as bytes.
    pub fn decoded(&self, part: Part) -> Result<Option<&Decoded>, &Error> {
        let cell = if part == Part::Key { &self.key } else { &self.value };
        cell.get_or_init(|| self.decoder.decode(part, self.record)).as_ref().map(Option::as_ref)
    }

    /// The errors of the parts that were needed so far. A filter may have missed a match in those.
    pub fn errors(&self) -> impl Iterator<Item = (Part, &Error)> {
        let parts = [(Part::Key, &self.key), (Part::Value, &self.value)];
        parts
            .into_iter()
            .filter_map(|(part, cell)| Some((part, cell.get()?.as_ref().err()?)))
            .chain(self.malformed.get().map(|(part, error)| (*part, error)))
    }

    /// The decoded part, or else its bytes.
    pub(crate) fn readable(&self, part: Part) -> Option<&[u8]> {
        match self.decoded(part) {
            Ok(Some(decoded)) => Some(decoded.json.as_bytes()),
            _ => part.of(self.record),
        }
    }
}
