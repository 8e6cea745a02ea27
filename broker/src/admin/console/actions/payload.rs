//! A key, a value or a header's value as the user has entered it.

use std::str::FromStr as _;

use hyper::StatusCode;
use serde::Deserialize;
use serdes::{Encoder, Format, Registry};

use super::failure::Failure;

const SCHEMA: &str = "schema";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Payload {
    /// `text`, `hex`, `schema`, or the name of a [`Format`].
    format: String,
    data: String,
    subject: Option<String>,
    /// By default the subject's latest.
    version: Option<i32>,
    /// A Protobuf message, by default the first.
    message: Option<String>,
}

impl Payload {
    pub(super) fn needs_registry(&self) -> bool {
        self.format == SCHEMA
    }

    /// The bytes. It may block. `part` names the payload in an error.
    pub(super) fn encode(
        self,
        part: &str,
        registry: Option<&Registry>,
    ) -> Result<Vec<u8>, Failure> {
        self.try_encode(registry).map_err(|(status, cause)| {
            let reason = format!("{part} cannot be encoded");
            Failure::new(status, format!("{reason}: {cause}")).logged_as(reason)
        })
    }

    fn try_encode(self, registry: Option<&Registry>) -> Result<Vec<u8>, (StatusCode, String)> {
        let invalid = |cause: &str| (StatusCode::BAD_REQUEST, cause.to_owned());
        let failed = |error: serdes::Error| match error {
            serdes::Error::Registry(cause) => (StatusCode::SERVICE_UNAVAILABLE, cause),
            other => invalid(&other.to_string()),
        };
        let Self { format, data, subject, version, message } = self;
        if format != SCHEMA && (subject.is_some() || version.is_some() || message.is_some()) {
            return Err(invalid("only the format schema has a subject, a version or a message"));
        }
        let encoder = match format.as_str() {
            "text" => return Ok(data.into_bytes()),
            "hex" => {
                return from_hex(&data).ok_or_else(|| invalid("it is not pairs of hex digits"));
            }
            SCHEMA => {
                let unset = || {
                    invalid(
                        "ottla.console.schema.registry.url is not set, and the cluster has no registry",
                    )
                };
                let subject =
                    subject.ok_or_else(|| invalid("the format schema needs a subject"))?;
                let registry = registry.ok_or_else(unset)?;
                Encoder::for_subject(registry, &subject, version, message.as_deref())
                    .map_err(failed)?
            }
            name => Encoder::for_format(
                Format::from_str(name)
                    .map_err(|known| invalid(&format!("{known}, text, hex, {SCHEMA}")))?,
            ),
        };
        encoder.encode(data.as_bytes()).map_err(failed)
    }
}

/// White space between the digits is ignored.
fn from_hex(text: &str) -> Option<Vec<u8>> {
    let digit = |c: char| u8::try_from(c.to_digit(16)?).ok();
    let mut digits = text.chars().filter(|c| !c.is_whitespace());
    let mut bytes = Vec::with_capacity(text.len() / 2);
    while let Some(high) = digits.next() {
        bytes.push(digit(high)? << 4 | digit(digits.next()?)?);
    }
    Some(bytes)
}
