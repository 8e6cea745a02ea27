//! Properties on a recursive union of most types, whose branches are easy to confuse.

use std::sync::LazyLock;

use apache_avro::{Decimal, Schema, types::Value, writer::datum::GenericDatumWriter};
use num_bigint::BigInt;
use proptest::{collection::vec, prelude::*};

use super::*;

const TEXT: &str = r#"{"type":"record","name":"Node","fields":[{"name":"v","type":[
    "null", "boolean", "float", "double", "string",
    {"type":"long","logicalType":"timestamp-micros"},
    {"type":"int","logicalType":"date"},
    {"type":"bytes","logicalType":"decimal","precision":60,"scale":3},
    {"type":"enum","name":"E","symbols":["v","NaN"]},
    {"type":"fixed","name":"F","size":3},
    {"type":"array","items":"Node"},
    {"type":"map","values":"Node"},
    "Node",
    {"type":"record","name":"Twin","fields":[{"name":"v","type":"long"}]}
]}]}"#;

static OURS: LazyLock<AvroSchema> = LazyLock::new(|| compile(TEXT));
static THEIRS: LazyLock<Schema> = LazyLock::new(|| Schema::parse_str(TEXT).unwrap());

fn with_v(value: Value) -> Value {
    Value::Record(vec![("v".to_owned(), value)])
}

fn node(branch: u32, value: Value) -> Value {
    with_v(Value::Union(branch, Box::new(value)))
}

fn nodes() -> impl Strategy<Value = Value> {
    let text = || "v|NaN|map|Node|AAAA|1\\.500|2024-01-01|.{0,4}";
    let leaf =
        (0..11_u32, any::<i64>(), 0..64_u32, text()).prop_map(|(branch, bits, shift, text)| {
            let (long, bytes) = (bits >> shift, bits.to_le_bytes());
            let word = [bytes[0], bytes[1], bytes[2], bytes[3]];
            let value = match branch {
                0 => Value::Null,
                1 => Value::Boolean(long > 0),
                // The payload of a NaN is not kept.
                2 => Value::Float(f32::from_le_bytes(word).max(f32::NEG_INFINITY)),
                3 if shift < 8 => Value::Double(f64::NAN),
                3 => Value::Double(f64::from_le_bytes(bytes).min(f64::INFINITY)),
                4 => Value::String(text),
                5 => Value::TimestampMicros(long),
                6 => Value::Date(i32::from_le_bytes(word) >> (shift / 2)),
                7 => Value::Decimal(Decimal::new(BigInt::from(long).to_signed_bytes_be()).unwrap()),
                8 => Value::Enum(shift % 2, ["v", "NaN"][shift as usize % 2].to_owned()),
                9 => Value::Fixed(3, word[..3].into()),
                _ => return node(13, with_v(Value::Long(long))),
            };
            node(branch, value)
        });
    leaf.prop_recursive(4, 16, 3, move |inner| {
        prop_oneof![
            vec(inner.clone(), 0..3).prop_map(|items| node(10, Value::Array(items))),
            vec((text(), inner.clone()), 0..3)
                .prop_map(|entries| node(11, Value::Map(entries.into_iter().collect()))),
            inner.prop_map(|inner| node(12, inner)),
        ]
    })
}

fn their_bytes(value: &Value) -> Vec<u8> {
    let mut bytes = Vec::new();
    let writer = GenericDatumWriter::builder(&THEIRS).validate(false).build().unwrap();
    writer.write_value_ref(&mut bytes, value).unwrap();
    bytes
}

proptest! {
    #[test]
    fn decoded_text_encodes_to_the_librarys_bytes(value in nodes()) {
        let bytes = their_bytes(&value);
        let json = OURS.decode(&bytes).unwrap();
        prop_assert!(serde_json::from_str::<serde_json::Value>(&json).is_ok(), "{json}");
        prop_assert_eq!(encode(&OURS, &json), Ok(bytes), "{}", json);
    }

    #[test]
    fn arbitrary_bytes_are_refused_or_round_trip(
        bytes in vec(prop_oneof![3 => (0..14_u8).prop_map(|it| it * 2), 1 => any::<u8>()], 0..12),
    ) {
        for end in 0..=bytes.len() {
            if let Ok(json) = OURS.decode(&bytes[..end]) {
                prop_assert_eq!(normalized(&OURS, &json), json);
            }
        }
    }

    #[test]
    fn damaged_schema_is_refused_or_usable(start in 0..TEXT.len(), length in 0..12_usize) {
        let text = [&TEXT[..start], TEXT.get(start + length..).unwrap_or_default()].concat();
        if let Ok(schema) = try_compile(&text) && let Ok(json) = schema.decode(b"\0") {
            prop_assert_eq!(encode(&schema, &json), Ok(vec![0]));
        }
    }
}
