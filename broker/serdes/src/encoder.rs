//! Encodes a user's text as a key or value.

use std::sync::Arc;

use crate::{Error, Format, Registry, decoder::check_size, schema::Schema, wire};

#[derive(Clone, Debug)]
pub struct Encoder(Target);

#[derive(Clone, Debug)]
enum Target {
    Format(Format),
    Schema { id: i32, schema: Arc<Schema>, message: Vec<usize> },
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
        let (id, schema) = registry.version(subject, version)?;
        let message = schema.message(message)?;
        Ok(Self(Target::Schema { id, schema, message }))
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
            Target::Schema { id, schema, message } => {
                let (mut bytes, language) = (wire::prefix(*id), schema.language());
                schema.encode(message, text, &mut bytes).map_err(|reason| {
                    Error::Data(format!("it does not fit {language} schema {id}: {reason}"))
                })?;
                Ok(bytes)
            }
        }
    }
}
