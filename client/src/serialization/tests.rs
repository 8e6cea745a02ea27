//! Tests of the built-in codecs.

use super::*;
use crate::producer::ProducerRecord;

fn topic() -> TopicName {
    "orders".into()
}

/// Serializes a value and deserializes it again.
fn round_trip<T, C: Serialize<T> + Deserialize<T>>(codec: &C, value: &T) -> T {
    let bytes = codec.serialize(&topic(), value).unwrap();
    codec.deserialize(&topic(), bytes.as_ref()).unwrap()
}

#[test]
fn codecs_round_trip() {
    for bytes in [&b""[..], b"\xff\x00"] {
        assert_eq!(round_trip(&Raw, &Bytes::from_static(bytes)), bytes);
        assert_eq!(round_trip(&Raw, &bytes.to_vec()), bytes);
    }
    assert_eq!(round_trip(&Text, &"Gänse".to_owned()), "Gänse");
    assert_eq!(round_trip(&Json, &(1, "two".to_owned())), (1, "two".to_owned()));
    assert_eq!(round_trip(&Nullable(Text), &Some("there".to_owned())), Some("there".to_owned()));
    assert_eq!(round_trip(&Nullable(Json), &None::<i32>), None);
}

#[test]
fn only_nullable_accepts_null() {
    let null = None;
    assert!(Deserialize::<Bytes>::deserialize(&Raw, &topic(), null).is_err());
    assert!(Deserialize::<String>::deserialize(&Text, &topic(), null).is_err());
    assert!(Deserialize::<Option<i32>>::deserialize(&Json, &topic(), null).is_err());
    let nullable: Option<String> = Nullable(Text).deserialize(&topic(), null).unwrap();
    assert_eq!(nullable, None);
    // JSON's `null` is a value, not a null record.
    assert_eq!(Json.serialize(&topic(), &None::<i32>).unwrap().as_deref(), Some(&b"null"[..]));
}

#[test]
fn error_names_topic_part_and_cause() {
    struct FailingCodec;
    impl Serialize<str> for FailingCodec {
        fn serialize(&self, _: &TopicName, _: &str) -> Result<Option<Bytes>, CodecError> {
            Err("not today".into())
        }
    }
    let error = ProducerRecord::to("orders").value_as(&FailingCodec, "x").unwrap_err();
    assert_eq!(
        error.to_string(),
        "topic orders: cannot serialize or deserialize the value: not today"
    );
    assert!(!error.is_retriable());
    let error = ProducerRecord::to("orders").key_as(&FailingCodec, "x").unwrap_err();
    assert!(matches!(error, Error::Serialization { part: Part::Key, .. }));
    let bad = Bytes::from_static(b"\xff");
    assert!(Deserialize::<String>::deserialize(&Text, &topic(), Some(&bad)).is_err());
    assert!(Deserialize::<i32>::deserialize(&Json, &topic(), Some(&bad)).is_err());
}
