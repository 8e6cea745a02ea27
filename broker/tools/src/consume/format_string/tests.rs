//! Tests of parsing and printing format strings.
use bytes::Bytes;
use proptest::prelude::*;
use protocol::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicPartition};

use super::*;

const NULLS: Nulls<'static> = Nulls { text: b"", header_text: b"NULL" };

fn record(key: Option<&'static [u8]>, value: Option<&'static [u8]>) -> ConsumerRecord {
    ConsumerRecord {
        partition: TopicPartition { topic: "orders".into(), partition: PartitionIndex(3) },
        offset: Offset(42),
        leader_epoch: LeaderEpoch(7),
        timestamp: Timestamp(1_700_000_000_000),
        timestamp_type: TimestampType::CreateTime,
        key: key.map(Bytes::from_static),
        value: value.map(Bytes::from_static),
        headers: vec![("a".to_owned(), Some("1".into())), ("b".to_owned(), None)],
    }
}

fn printed(format: &str, record: &ConsumerRecord) -> Vec<u8> {
    let mut out = Vec::new();
    format.parse::<Template>().unwrap().print(&Shown::stored(record), NULLS, &mut out).unwrap();
    out
}

#[test]
fn every_field_is_printed() {
    let record = record(Some(b"k1"), Some(b"value"));
    let all = printed(r"%t %p %o %e %T|%k %K|%s %v %S %V|%h|%%\n", &record);
    let expected = "orders 3 42 7 1700000000000|k1 2|value value 5 5|a=1,b=NULL|%\n";
    assert_eq!(String::from_utf8(all).unwrap(), expected);
    assert_eq!(printed("%R%s", &record), b"\0\0\0\x05value");
}

#[test]
fn null_prints_empty_with_length_minus_one() {
    let record = record(None, None);
    assert_eq!(printed("[%k %K %s %S]", &record), b"[ -1  -1]");
    assert_eq!(printed("%R", &record), [0xff; 4]);
}

#[test]
fn null_markers_are_printed() {
    let template: Template = "%k=%s %h".parse().unwrap();
    let (mut out, nulls) = (Vec::new(), Nulls { text: b"-", header_text: b"?" });
    template.print(&Shown::stored(&record(None, None)), nulls, &mut out).unwrap();
    assert_eq!(out, b"-=- a=1,b=?");
}

#[test]
fn headers_match_the_console_consumer() {
    let template = Template::new([Piece::Field(Field::Headers(Headers::Colon))]);
    let print = |record: &ConsumerRecord| {
        let mut out = Vec::new();
        template.print(&Shown::stored(record), NULLS, &mut out).unwrap();
        String::from_utf8(out).unwrap()
    };
    let mut record = record(None, None);
    assert_eq!(print(&record), "a:1,b:NULL");
    record.headers.clear();
    assert_eq!(print(&record), "NO_HEADERS");
    assert_eq!(printed("%h", &record), b"");
}

#[test]
fn syntax_error_marks_its_position() {
    let error_message = |text: &str| text.parse::<Template>().unwrap_err().to_string();
    assert!(
        error_message("%t %q\\n").ends_with("\n  %t %q\\n\n     ^^"),
        "{}",
        error_message("%t %q\\n")
    );
    assert!(error_message("ü %").ends_with("\n  ü %\n    ^"), "{}", error_message("ü %"));
    assert!(error_message("%ü").contains("unknown field %ü"));
    assert!(error_message(r"%s\z").contains(r"unknown escape \z"));
}

proptest! {
    #[test]
    fn parsing_never_panics(text in r"[%\\tpokKsSRThnx01ü]*|.*") {
        match text.parse::<Template>() {
            Ok(template) => {
                let record = record(Some(b"key"), None);
                template.print(&Shown::stored(&record), NULLS, &mut Vec::new()).unwrap();
            }
            Err(error) => prop_assert!(error.to_string().ends_with('^')),
        }
    }

    #[test]
    fn literal_text_prints_unchanged(text in r"[^%\\]*") {
        prop_assert_eq!(printed(&text, &record(None, None)), text.into_bytes());
    }

    #[test]
    fn concatenated_formats_print_concatenated_output(parts in prop::collection::vec(
        prop::sample::select(vec!["%t", "%p", "%k", "%s", "%K", "%h", "%%", r"\n", r"\x41", "ü", " "]),
        0..8,
    )) {
        let record = record(Some(b"key"), Some(b"value"));
        let sum: Vec<u8> = parts.iter().flat_map(|part| printed(part, &record)).collect();
        prop_assert_eq!(printed(&parts.concat(), &record), sum);
    }
}
