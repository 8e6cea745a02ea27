//! Writes the `protocol` crate's types as JSON, with fields in their declared order.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use protocol::{
    GenerationId, GroupEpoch, GroupId, GroupInstanceId, LeaderEpoch, MemberEpoch, MemberId, Offset,
    PartitionIndex, ProducerEpoch, ProducerId, Timestamp, TopicName, TransactionalId, Uuid,
    Versioned,
};

pub(super) trait ToJson {
    fn write(&self, out: &mut String);
}

pub(super) fn write_object(fields: &[(&str, &dyn ToJson)], out: &mut String) {
    out.push('{');
    for (position, (name, value)) in fields.iter().enumerate() {
        out.extend([if position > 0 { ",\"" } else { "\"" }, name, "\":"]);
        value.write(out);
    }
    out.push('}');
}

macro_rules! displayed {
    ($($type:ty)*) => {$(
        impl ToJson for $type {
            fn write(&self, out: &mut String) {
                out.push_str(&self.to_string());
            }
        }
    )*};
}

displayed! {
    bool i8 i16 u16 i32 i64 GenerationId GroupEpoch LeaderEpoch MemberEpoch Offset PartitionIndex
    ProducerEpoch ProducerId Timestamp
}

macro_rules! quoted {
    ($($type:ty)*) => {$(
        impl ToJson for $type {
            fn write(&self, out: &mut String) {
                out.push_str(&serde_json::Value::from(self.to_string()).to_string());
            }
        }
    )*};
}

quoted! { str String GroupId GroupInstanceId MemberId TopicName TransactionalId Uuid }

impl ToJson for Bytes {
    fn write(&self, out: &mut String) {
        STANDARD.encode(self).write(out);
    }
}

impl<T: ToJson> ToJson for Option<T> {
    fn write(&self, out: &mut String) {
        match self {
            Some(value) => value.write(out),
            None => out.push_str("null"),
        }
    }
}

impl<T: ToJson> ToJson for Vec<T> {
    fn write(&self, out: &mut String) {
        out.push('[');
        for (position, item) in self.iter().enumerate() {
            if position > 0 {
                out.push(',');
            }
            item.write(out);
        }
        out.push(']');
    }
}

/// A state by its name, or by its number if it has none. The names count from 0; "" is a gap.
pub(super) struct State(pub(super) i8, pub(super) &'static [&'static str]);

impl ToJson for State {
    fn write(&self, out: &mut String) {
        match usize::try_from(self.0).ok().and_then(|index| self.1.get(index)) {
            Some(name) if !name.is_empty() => name.write(out),
            _ => self.0.write(out),
        }
    }
}

/// A message of the consumer protocol, or its bytes if it is not one.
pub(super) enum Embedded<T> {
    Message(T),
    Bytes(Bytes),
}

impl<T: Versioned> Embedded<T> {
    pub(super) fn new(bytes: &Bytes, is_consumer: bool) -> Self {
        let message = is_consumer.then(|| T::from_bytes(bytes.clone()).ok()).flatten();
        message.map_or_else(|| Self::Bytes(bytes.clone()), Self::Message)
    }
}

impl<T: ToJson> ToJson for Embedded<T> {
    fn write(&self, out: &mut String) {
        match self {
            Self::Message(message) => message.write(out),
            Self::Bytes(bytes) => bytes.write(out),
        }
    }
}
