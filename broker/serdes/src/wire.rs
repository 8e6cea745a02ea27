//! Confluent's wire format: the id of a schema, before the data or in a header.

use crate::{Error, Part, Record, SchemaId};

/// A key or value that names its schema.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Framed<'a> {
    pub(crate) id: SchemaId,
    /// The bytes after the id, if that is in a header. Protobuf has its message indexes there.
    pub(crate) in_header: Option<&'a [u8]>,
    pub(crate) body: &'a [u8],
}

impl<'a> Framed<'a> {
    /// `None` if the bytes name no schema. As in Confluent's clients, the last header wins.
    pub(crate) fn parse(
        part: Part,
        bytes: &'a [u8],
        record: &'a impl Record,
    ) -> Result<Option<Self>, Error> {
        let name = SchemaId::HEADERS[part as usize];
        let header = record.headers().filter(|(key, _)| *key == name.as_bytes()).last();
        if let Some((_, Some(header))) = header {
            let malformed = || Error::Data(format!("the header {name} holds no schema id"));
            let (id, rest) = SchemaId::split_header(header).ok_or_else(malformed)?;
            return Ok(Some(Self { id, in_header: Some(rest), body: bytes }));
        }
        Ok(SchemaId::split(bytes).map(|(id, body)| Self { id, in_header: None, body }))
    }
}

/// The bytes before the data of a schema.
pub(crate) fn prefix(id: i32) -> Vec<u8> {
    [0].into_iter().chain(id.to_be_bytes()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::TestRecord;

    #[test]
    fn prefix_needs_the_magic_byte_and_a_positive_id() {
        let record = TestRecord::default();
        let parse = |bytes| Framed::parse(Part::Value, bytes, &record).unwrap();
        let framed = Framed { id: SchemaId::Number(258), in_header: None, body: b"x" };
        assert_eq!(parse(b"\0\0\0\x01\x02x"), Some(framed));
        assert_eq!(prefix(258), b"\0\0\0\x01\x02");
        for bytes in [&b""[..], b"\0\0\0\x01", b"\0\0\0\0\0\0\0\x07", b"\0\xff\0\0\0", &[1; 20]] {
            assert_eq!(parse(bytes), None, "{bytes:?}");
        }
    }

    #[test]
    fn header_names_the_schema_of_its_own_part() {
        let guid = [[1].as_slice(), &[0xab; 16], &[0]].concat();
        let headers = vec![(&b"__key_schema_id"[..], Some(&guid[..]))];
        let record = TestRecord { headers, ..TestRecord::default() };
        let framed = Framed::parse(Part::Key, b"x", &record).unwrap().unwrap();
        assert_eq!(framed.id.to_string(), "abababab-abab-abab-abab-abababababab");
        assert_eq!((framed.in_header, framed.body), (Some(&[0][..]), &b"x"[..]));
        assert_eq!(Framed::parse(Part::Value, b"x", &record), Ok(None));

        let headers = vec![(&b"__key_schema_id"[..], Some(&guid[..9]))];
        let record = TestRecord { headers, ..TestRecord::default() };
        assert!(Framed::parse(Part::Key, b"x", &record).is_err());
    }
}
