//! Filters on plain and decoded records.

use proptest::prelude::*;

use super::*;
use crate::{Decoder, Error, Format, record::TestRecord};

const ORDER: &str = r#"{"id": 9007199254740993, "state": "new", "total": "12.50", "note": null,
    "customer": {"name": "Zo\u00eb \"Z\"", "zip": "007"}, "a.b": true, "tags": ["x", ["y"]],
    "items": [{"sku": "A", "count": 1}, {"sku": "B", "count": 20}], "empty": []}"#;

fn passes(filter: &Filter, key: Format, record: &TestRecord<'_>) -> bool {
    filter.matches(&Decoder::new("orders", key, Format::Auto, None).view(record), 100)
}

fn has_field(condition: &str, value: &[u8]) -> bool {
    let filter = Filter { fields: vec![condition.parse().unwrap()], ..Filter::default() };
    let record = TestRecord { key: Some(br#"{"id":7}"#), value: Some(value), headers: Vec::new() };
    passes(&filter, Format::Auto, &record)
}

#[test]
fn fields_are_compared_as_numbers_or_text() {
    for condition in [
        "id=9007199254740993",
        "$.state == new",
        ".state=\"new\"",
        "state!=old",
        "state>m",
        "total=12.5",
        "total>9",
        "note",
        "note=null",
        "customer.name=Zoë \"Z\"",
        "customer.name~zoë",
        "customer~00",
        "customer.zip=\"007\"",
        "\"a.b\"=true",
        "tags=y",
        "items.sku=B",
        "items[*].count>=20",
        "items[0].count<2",
        "empty",
        "$key.id=7",
    ] {
        assert!(has_field(condition, ORDER.as_bytes()), "{condition}");
    }
    for condition in [
        "id=9007199254740992",
        "state=NEW",
        "state!=new",
        "state<1",
        "state.x",
        "note>a",
        "customer~zip",
        "missing!=1",
        "customer.zip=\"7\"",
        "a.b",
        "items[0].sku=B",
        "items[2]",
        "empty=1",
        "$key.state",
    ] {
        assert!(!has_field(condition, ORDER.as_bytes()), "{condition}");
    }
}

#[test]
fn malformed_and_deep_values_match_no_field() {
    let deep = format!("{{\"a\":{}1{}}}", "[".repeat(100_000), "]".repeat(100_000));
    for value in [&b"a=1"[..], b"{\"a\":1", b"{\"a\":1} x", b"\xff", deep.as_bytes()] {
        assert!(!has_field("a=1", value));
        assert!(!has_field("a.b=1", value));
    }
}

#[test]
fn malformed_conditions_are_refused() {
    for condition in ["", "a..b", "a.", "a[x]", "a[1", "a b", "a!1", "\"a", &"a.".repeat(99)] {
        assert!(condition.parse::<FieldFilter>().is_err(), "{condition}");
    }
    assert!("=1".parse::<HeaderFilter>().is_err());
    assert!(Filter::default().search(&"a".repeat(257)).is_err());
}

#[test]
fn search_is_literal_ignores_ascii_case_and_sees_through_json_escapes() {
    let finds = |text, value: &[u8]| {
        let mut filter = Filter::default();
        filter.search(text).unwrap();
        passes(&filter, Format::Auto, &TestRecord { value: Some(value), ..TestRecord::default() })
    };
    assert!(finds("a.*é", &[b"\xff", "A.*é".as_bytes()].concat()));
    assert!(!finds("a.*é", "abé".as_bytes()));
    assert!(finds("zoë \"z\"", ORDER.as_bytes()));
    assert!(finds("\"state\": \"new\"", ORDER.as_bytes()));
}

#[test]
fn key_header_and_time_must_all_match() {
    let headers = vec![(&b"trace"[..], Some(&b"a=b"[..])), (b"retry", None)];
    let record = TestRecord { key: Some(b"\0\0\0\x2a"), value: None, headers };
    let matches = |key: &str, header: &str, time| {
        let (key, headers) = (Some(key.into()), vec![header.parse().unwrap()]);
        let filter = Filter { key, headers, time: Some(time), ..Filter::default() };
        passes(&filter, Format::Int32, &record)
    };
    assert!(matches("42", "trace=a=b", 100..101));
    assert!(matches("\0\0\0*", "retry", 0..101));
    assert!(!matches("4", "retry", 0..101));
    assert!(!matches("42", "retry=", 0..101));
    assert!(!matches("42", "retry", 0..100));
}

#[test]
fn view_reports_a_part_that_the_filter_could_not_decode() {
    let record = TestRecord { value: Some(b"\0\0\0\0\x07x"), ..TestRecord::default() };
    let decoder = Decoder::new("orders", Format::Auto, Format::Auto, None);
    let view = decoder.view(&record);
    assert_eq!(view.errors().count(), 0);
    let filter = Filter { fields: vec!["a".parse().unwrap()], ..Filter::default() };
    assert!(!filter.matches(&view, 0));
    let error = Error::Setting("it names schema 7, but no registry is set".to_owned());
    assert_eq!(view.errors().collect::<Vec<_>>(), [(Part::Value, &error)]);
}

proptest! {
    #[test]
    fn no_condition_panics(condition in r#"[a$.\[\]"*01=!<>~ é]{0,12}"#) {
        if condition.parse::<FieldFilter>().is_ok() {
            prop_assert!(!has_field(&condition, b"["));
            has_field(&condition, ORDER.as_bytes());
        }
    }
}

#[test]
fn conditions_are_joined_and_quoted_and_foreign_operators_are_refused() {
    let parse = |text: &str| text.parse::<Conditions<FieldFilter>>().map(|it| it.0.len());
    for (text, count) in
        [("a=1&&b=2", 2), ("a='x && y'", 1), ("a=it's && b=\"'&&\"", 2), ("a=black and white", 1)]
    {
        assert_eq!(parse(text), Ok(count), "{text}");
    }
    for text in ["a=1 || b=2", "a='x' AND b='y'", "a=>1", "a<>1", "a=~x", "a=1 &&"] {
        assert!(parse(text).is_err(), "{text}");
    }
    assert!(has_field("a='x'", br#"{"a":"x"}"#) && has_field("a>2025", br#"{"a":"2026-01-01"}"#));
}

#[test]
fn text_is_found_in_any_escaping() {
    for stored in [r"a\u0026b\/\ud83d\ude00", r"\u0041&b/😀\", r"a\\u0026b\\\/😀"] {
        assert!(Text::new("a&b/😀").unwrap().is_in(stored.as_bytes()), "{stored}");
    }
}
