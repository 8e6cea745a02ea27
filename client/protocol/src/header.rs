//! Request and response headers.
//!
//! Two quirks: a request's client id is a non-compact nullable string even in flexible headers, and
//! the ApiVersions response always has a version 0 header, because the client reads it before it
//! knows the broker's versions (KIP-511).

use crate::{
    ApiKey, Context, CorrelationId, DecodeError, Message, Reader, Sink, Wire, notation::Tags,
};

/// The header of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestHeader {
    /// The raw API key, which this build may not know.
    pub api_key: i16,
    /// The API version of the header and the body.
    pub api_version: i16,
    /// Echoed in the response.
    pub correlation_id: CorrelationId,
    /// The client's `client.id`.
    pub client_id: Option<String>,
}

const CLASSIC: Context = Context { version: 0, flexible: false };

impl RequestHeader {
    /// Appends the header of a request of type `M`.
    pub fn write<M: Message>(&self, out: &mut impl Sink) {
        self.api_key.encode(out, CLASSIC);
        self.api_version.encode(out, CLASSIC);
        self.correlation_id.encode(out, CLASSIC);
        self.client_id.encode(out, CLASSIC);
        if M::context(self.api_version).flexible {
            out.put_uvarint(0);
        }
    }

    /// Reads the header up to the client id. [`RequestHeader::finish`] reads the rest, once the
    /// caller knows whether this API version is flexible.
    ///
    /// # Errors
    /// A malformed header.
    pub fn read(from: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self {
            api_key: Wire::decode(from, CLASSIC)?,
            api_version: Wire::decode(from, CLASSIC)?,
            correlation_id: Wire::decode(from, CLASSIC)?,
            client_id: Wire::decode(from, CLASSIC)?,
        })
    }

    /// Skips the header's tagged fields, if this API version is flexible.
    ///
    /// # Errors
    /// Malformed tagged fields.
    pub fn finish(&self, from: &mut Reader, flexible: bool) -> Result<(), DecodeError> {
        if flexible {
            skip_tags(from)?;
        }
        Ok(())
    }
}

/// The header of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResponseHeader {
    /// The correlation id of the request.
    pub correlation_id: CorrelationId,
}

impl ResponseHeader {
    /// Appends the header of a response of type `M` at a version.
    pub fn write<M: Message>(self, version: i16, out: &mut impl Sink) {
        self.correlation_id.encode(out, CLASSIC);
        if Self::is_flexible::<M>(version) {
            out.put_uvarint(0);
        }
    }

    /// Reads the header of a response of type `M` at a version.
    ///
    /// # Errors
    /// A malformed header.
    pub fn read<M: Message>(from: &mut Reader, version: i16) -> Result<Self, DecodeError> {
        let correlation_id = Wire::decode(from, CLASSIC)?;
        if Self::is_flexible::<M>(version) {
            skip_tags(from)?;
        }
        Ok(Self { correlation_id })
    }

    fn is_flexible<M: Message>(version: i16) -> bool {
        M::context(version).flexible && M::KEY != ApiKey::ApiVersions
    }
}

fn skip_tags(from: &mut Reader) -> Result<(), DecodeError> {
    let mut tags = Tags::start(from)?;
    while tags.next(from)?.is_some() {}
    Ok(())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn client_id_may_be_invalid_utf8() {
        let read = |client_id: &[u8]| {
            let bytes = [&[0, 18, 0, 0, 0, 0, 0, 1], client_id].concat();
            RequestHeader::read(&mut Reader::new(Bytes::from(bytes)))
        };
        let named = read(&[0, 4, b'B', 0xfc, b'r', b'o']).unwrap();
        assert_eq!(named.client_id.as_deref(), Some("B\u{fffd}ro"));
        assert_eq!(read(&[0xff, 0xff]).unwrap().client_id, None);
        assert_eq!(read(&[0xff, 0xfe]), Err(DecodeError::NegativeLength(-2)));
    }
}
