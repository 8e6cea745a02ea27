//! Encodes a user's text as a key or value.

use std::sync::Arc;

use crate::{
    Error, Format, Part, Registry, SchemaId,
    decoder::check_size,
    protobuf::split_indexes,
    registry::{Found, Key},
    wire,
};

#[derive(Clone, Debug)]
pub struct Encoder(Target);

#[derive(Clone, Debug)]
enum Target {
    Format(Format),
    Schema { id: SchemaId, found: Arc<Found>, message: Vec<usize>, is_in_header: bool },
}

impl Encoder {
    /// Encodes numbers or UUIDs. `Auto` and `Raw` leave the text as it is.
    pub fn for_format(format: Format) -> Self {
        Self(Target::Format(format))
    }

    /// Encodes JSON by a version of a subject, by default the latest. `message` names a Protobuf
    /// message, by default the first. Nothing is registered.
    ///
    /// # Errors
    /// The schema cannot be read or used, or lacks the message.
    pub fn for_subject(
        registry: &Registry,
        subject: &str,
        version: Option<i32>,
        message: Option<&str>,
    ) -> Result<Self, Error> {
        let (id, found) = registry.version(subject, version)?;
        let message = found.schema.message(message)?;
        Ok(Self(Target::Schema {
            id: SchemaId::Number(id),
            found: Arc::new(found),
            message,
            is_in_header: false,
        }))
    }

    /// Encodes JSON as it was stored in a topic. If a header names the schema, the bytes do not.
    ///
    /// # Errors
    /// As [`Self::for_subject`].
    pub fn for_id(
        registry: &Registry,
        (topic, part): (&str, Part),
        id: SchemaId,
        message: Option<&str>,
        is_in_header: bool,
    ) -> Result<Self, Error> {
        let found = registry.schema(&Key { id, subject: registry.resolve(topic, part)? })?;
        Ok(Self(Target::Schema {
            id,
            message: found.schema.message(message)?,
            found,
            is_in_header,
        }))
    }

    /// The same schema, with another Protobuf message.
    ///
    /// # Errors
    /// The schema lacks it.
    pub fn with_message(mut self, name: &str) -> Result<Self, Error> {
        if let Target::Schema { found, message, .. } = &mut self.0
            && !message.is_empty()
        {
            *message = found.schema.message(Some(name))?;
        }
        Ok(self)
    }

    /// # Errors
    /// The text does not fit the format or the schema.
    pub fn encode(&self, text: &[u8]) -> Result<Vec<u8>, Error> {
        if let Target::Format(Format::Auto | Format::Raw) = self.0 {
            return Ok(text.into());
        }
        check_size(text)?;
        let text = str::from_utf8(text).map_err(|_| Error::Data("it is not UTF-8".to_owned()))?;
        // Some editors start a file with a byte order mark.
        let text = text.trim_start_matches('\u{feff}');
        match &self.0 {
            Target::Format(format) => {
                let unfit = || Error::Data(format!("it is not a valid {}", format.name()));
                format.encode(text).ok_or_else(unfit)
            }
            Target::Schema { id, found, message, is_in_header } => {
                let mut bytes = match id {
                    _ if *is_in_header => Vec::new(),
                    SchemaId::Number(id) => wire::prefix(*id),
                    SchemaId::Guid(_) => {
                        return Err(Error::Data(format!("no header names its schema {id}")));
                    }
                };
                let language = found.schema.language();
                found.schema.encode(message, text, &mut bytes).map_err(|reason| {
                    Error::Data(format!("it does not fit {language} schema {id}: {reason}"))
                })?;
                if *is_in_header && !message.is_empty() {
                    return Ok(split_indexes(&bytes).map_err(Error::Data)?.1.to_vec());
                }
                Ok(bytes)
            }
        }
    }
}
