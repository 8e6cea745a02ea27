//! The types of `google/protobuf` that have a JSON form of their own.

use prost_reflect::{
    DescriptorPool, Kind, MessageDescriptor,
    prost::Message,
    prost_types::{Duration, FieldMask, Timestamp},
};

/// The years 1 to 9999.
const TIMESTAMP_SECONDS: std::ops::RangeInclusive<i64> = -62_135_596_800..=253_402_300_799;

/// 10,000 years.
const DURATION_SECONDS_MAX: u64 = 315_576_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WellKnown {
    Any,
    Text(Text),
    /// `Int32Value` and its kin, which are shown as their only field.
    Wrapper,
    /// `Struct` and `ListValue`, likewise.
    Collection,
    Value,
}

impl WellKnown {
    pub(super) fn of(message: &MessageDescriptor) -> Option<Self> {
        let name = message.full_name().strip_prefix("google.protobuf.")?;
        // The file decides, because a schema may use these names for other definitions.
        Some(match message.parent_file().name().strip_prefix("google/protobuf/")? {
            "any.proto" => Self::Any,
            "timestamp.proto" => Self::Text(Text::Timestamp),
            "duration.proto" => Self::Text(Text::Duration),
            "field_mask.proto" => Self::Text(Text::FieldMask),
            "wrappers.proto" => Self::Wrapper,
            "struct.proto" if name == "Value" => Self::Value,
            "struct.proto" if matches!(name, "Struct" | "ListValue") => Self::Collection,
            _ => return None,
        })
    }
}

/// Whether JSON's `null` is a value of this type, rather than an absent field.
pub(super) fn has_null(kind: &Kind) -> bool {
    match kind {
        Kind::Enum(it) => {
            it.name() == "NullValue" && it.parent_file().name() == "google/protobuf/struct.proto"
        }
        Kind::Message(it) => WellKnown::of(it) == Some(WellKnown::Value),
        _ => false,
    }
}

/// The type that an `Any` names, if it is in the schema or well known. The URL is only a name.
pub(super) fn packed_type(any: &MessageDescriptor, url: &str) -> Option<MessageDescriptor> {
    let name = url.rsplit_once('/')?.1;
    let own = any.parent_pool().get_message_by_name(name);
    own.or_else(|| DescriptorPool::global().get_message_by_name(name))
}

/// A type that is a string in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Text {
    Timestamp,
    Duration,
    FieldMask,
}

impl Text {
    pub(super) fn example(self) -> &'static str {
        match self {
            Self::Timestamp => "a time such as \"2030-01-31T12:00:00Z\"",
            Self::Duration => "a duration such as \"1.5s\"",
            Self::FieldMask => "paths such as \"user.displayName,photo\"",
        }
    }

    /// `None` if no string encodes back to this message.
    pub(super) fn decode(self, bytes: &[u8]) -> Option<String> {
        let (text, canonical) = match self {
            Self::Timestamp => {
                let time = Timestamp::decode(bytes).ok().filter(is_valid_timestamp)?;
                (time.to_string(), time.encode_to_vec())
            }
            Self::Duration => {
                let duration = Duration::decode(bytes).ok().filter(is_valid_duration)?;
                (duration.to_string(), duration.encode_to_vec())
            }
            Self::FieldMask => {
                let mask = FieldMask::decode(bytes).ok()?;
                (camel_case(&mask.paths.join(",")), mask.encode_to_vec())
            }
        };
        (self.encode(&text)? == canonical).then_some(text)
    }

    pub(super) fn encode(self, text: &str) -> Option<Vec<u8>> {
        Some(match self {
            Self::Timestamp => text.parse().ok().filter(is_valid_timestamp)?.encode_to_vec(),
            Self::Duration => text.parse().ok().filter(is_valid_duration)?.encode_to_vec(),
            Self::FieldMask => {
                let paths = text.split(',').filter(|it| !it.is_empty()).map(snake_case).collect();
                FieldMask { paths }.encode_to_vec()
            }
        })
    }
}

fn is_valid_timestamp(time: &Timestamp) -> bool {
    TIMESTAMP_SECONDS.contains(&time.seconds) && (0..1_000_000_000).contains(&time.nanos)
}

fn is_valid_duration(duration: &Duration) -> bool {
    duration.seconds.unsigned_abs() <= DURATION_SECONDS_MAX
}

fn camel_case(text: &str) -> String {
    let mut is_after_underscore = false;
    let convert = |it: char| {
        let is_upper = std::mem::replace(&mut is_after_underscore, it == '_');
        (it != '_').then_some(if is_upper { it.to_ascii_uppercase() } else { it })
    };
    text.chars().filter_map(convert).collect()
}

fn snake_case(text: &str) -> String {
    let convert =
        |it: char| [it.is_ascii_uppercase().then_some('_'), Some(it.to_ascii_lowercase())];
    text.chars().flat_map(convert).flatten().collect()
}
