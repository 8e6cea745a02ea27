//! The formats that a user can name for a key or value, and those among them that need no schema.

use std::str::FromStr;

use registry::{hyphenated, parse_uuid};

/// The way to read a key or value. Numbers are big-endian, as Kafka's serializers write them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Format {
    /// Decodes the records of an internal topic, and those that name a schema. Others stay bytes.
    #[default]
    Auto,
    /// Decodes nothing.
    Raw,
    Int16,
    Int32,
    Int64,
    Float,
    Double,
    /// 16 bytes. Kafka's UUIDSerializer writes text, which needs no decoding.
    Uuid,
}

impl Format {
    pub const ALL: [Self; 8] = [
        Self::Auto,
        Self::Raw,
        Self::Int16,
        Self::Int32,
        Self::Int64,
        Self::Float,
        Self::Double,
        Self::Uuid,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Raw => "raw",
            Self::Int16 => "int16",
            Self::Int32 => "int32",
            Self::Int64 => "int64",
            Self::Float => "float",
            Self::Double => "double",
            Self::Uuid => "uuid",
        }
    }

    /// The bytes as JSON. `None` if the format has no fixed size.
    pub(crate) fn decode(self, bytes: &[u8]) -> Option<Result<String, String>> {
        Some(match self {
            Self::Auto | Self::Raw => return None,
            Self::Int16 => self.sized(bytes).map(|it| i16::from_be_bytes(it).to_string()),
            Self::Int32 => self.sized(bytes).map(|it| i32::from_be_bytes(it).to_string()),
            Self::Int64 => self.sized(bytes).map(|it| i64::from_be_bytes(it).to_string()),
            Self::Float => self.sized(bytes).map(|it| float_json(f32::from_be_bytes(it))),
            Self::Double => self.sized(bytes).map(|it| float_json(f64::from_be_bytes(it))),
            // A topic may have both forms, and a request for UUIDs should not fail on the text.
            Self::Uuid => {
                let text = str::from_utf8(bytes).ok().and_then(parse_uuid);
                let uuid = text.map_or_else(|| self.sized(bytes), Ok);
                uuid.map(|uuid| format!("\"{}\"", hyphenated(&uuid)))
            }
        })
    }

    /// The bytes of a number or a UUID. `Auto` and `Raw` keep the text.
    pub(crate) fn encode(self, text: &str) -> Option<Vec<u8>> {
        let bare = text.trim().trim_matches('"');
        Some(match self {
            Self::Auto | Self::Raw => text.into(),
            Self::Int16 => i16::try_from(integer(bare)?).ok()?.to_be_bytes().into(),
            Self::Int32 => i32::try_from(integer(bare)?).ok()?.to_be_bytes().into(),
            Self::Int64 => i64::try_from(integer(bare)?).ok()?.to_be_bytes().into(),
            Self::Float => bare.parse::<f32>().ok()?.to_be_bytes().into(),
            Self::Double => bare.parse::<f64>().ok()?.to_be_bytes().into(),
            Self::Uuid => parse_uuid(bare)?.into(),
        })
    }

    fn sized<const N: usize>(self, bytes: &[u8]) -> Result<[u8; N], String> {
        let wrong = |_| format!("{} has {N} bytes, but this has {}", self.name(), bytes.len());
        bytes.try_into().map_err(wrong)
    }
}

impl FromStr for Format {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let unknown = || format!("the formats are {}", Self::ALL.map(Self::name).join(", "));
        Self::ALL.into_iter().find(|format| format.name() == name).ok_or_else(unknown)
    }
}

/// A double holds every integer below this.
const EXACT_INTEGER_MAX: f64 = (1_u64 << 53) as f64;

/// Also accepts `1.0` and `1e3`, if they are exact.
#[expect(clippy::cast_possible_truncation, reason = "the range and the fraction are checked")]
pub(crate) fn integer(text: &str) -> Option<i128> {
    let is_exact = |it: &f64| it.fract() == 0.0 && it.abs() < EXACT_INTEGER_MAX;
    text.parse().ok().or_else(|| text.parse().ok().filter(is_exact).map(|it| it as i128))
}

/// JSON has no numbers that are not finite, so those are strings, as in Protobuf's JSON.
pub(crate) fn float_json<F: Into<f64> + Copy + std::fmt::Debug>(number: F) -> String {
    match number.into() {
        f64::INFINITY => "\"Infinity\"".to_owned(),
        f64::NEG_INFINITY => "\"-Infinity\"".to_owned(),
        wide if wide.is_nan() => "\"NaN\"".to_owned(),
        _ => format!("{number:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UUID: &str = "\"00112233-4455-6677-8899-aabbccddeeff\"";

    #[test]
    fn numbers_and_uuids_round_trip_in_kafkas_byte_order() {
        let uuid: Vec<u8> = (0..16).map(|it| it * 0x11).collect();
        for (format, json, bytes) in [
            (Format::Int16, "-2", &b"\xff\xfe"[..]),
            (Format::Int32, "258", b"\0\0\x01\x02"),
            (Format::Int64, "9007199254740993", b"\0\x20\0\0\0\0\0\x01"),
            (Format::Float, "0.1", b"\x3d\xcc\xcc\xcd"),
            (Format::Double, "\"-Infinity\"", b"\xff\xf0\0\0\0\0\0\0"),
            (Format::Uuid, UUID, &uuid),
        ] {
            assert_eq!(format.decode(bytes), Some(Ok(json.to_owned())));
            assert_eq!(format.encode(json).as_deref(), Some(bytes), "{json}");
            assert_eq!(format.name().parse(), Ok(format));
        }
        assert_eq!(Format::Uuid.decode(&UUID.as_bytes()[1..37]), Some(Ok(UUID.to_owned())));
    }

    #[test]
    fn wrong_sizes_and_texts_are_refused() {
        let error = "int32 has 4 bytes, but this has 3".to_owned();
        assert_eq!(Format::Int32.decode(b"abc"), Some(Err(error)));
        assert_eq!(Format::Int16.encode("32768"), None);
        for text in ["", "0011223344556677-8899-aabbccdd--eeff", &"é".repeat(18), &UUID[2..]] {
            assert_eq!(Format::Uuid.encode(text), None, "{text}");
        }
    }
}
