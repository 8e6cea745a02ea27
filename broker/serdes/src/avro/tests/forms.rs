//! The JSON form of each type, the schemas that are accepted, and the errors.

use super::*;

const DECIMAL: &str = r#"{"type":"bytes","logicalType":"decimal","precision":5,"scale":2}"#;
const FIXED_DECIMAL: &str =
    r#"{"type":"fixed","name":"D","size":3,"logicalType":"decimal","precision":6}"#;
const ENUM: &str = r#"{"type":"enum","name":"E","symbols":["A","B"]}"#;
const MAP: &str = r#"{"type":"map","values":"int"}"#;

#[track_caller]
fn assert_form(schema: &str, json: &str, bytes: &[u8]) {
    let schema = compile(schema);
    assert_eq!(schema.decode(bytes).as_deref(), Ok(json));
    assert_eq!(encode(&schema, json).as_deref(), Ok(bytes), "{json}");
}

#[test]
fn scalars_have_a_lossless_form() {
    assert_form(r#""null""#, "null", b"");
    assert_form(r#"{"type":"boolean"}"#, "true", b"\x01");
    assert_form(r#""long""#, "-9223372036854775808", b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01");
    assert_form(r#""float""#, "7.038531e-26", &7.038_531e-26_f32.to_le_bytes());
    assert_form(r#""double""#, r#""-Infinity""#, &f64::NEG_INFINITY.to_le_bytes());
    assert_form(r#""string""#, r#""é\"\n""#, "\x08é\"\n".as_bytes());
    assert_form(r#""bytes""#, r#""/wA=""#, b"\x04\xff\0");
    assert_form(ENUM, r#""B""#, b"\x02");
    assert_form(DECIMAL, r#""-0.05""#, b"\x02\xfb");
    assert_form(DECIMAL, r#""1.28""#, b"\x04\0\x80");
    assert_form(DECIMAL, r#""0.00""#, b"\x02\0");
    assert_form(FIXED_DECIMAL, r#""-2""#, b"\xff\xff\xfe");
    let uuid = r#"{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}"#;
    assert_form(uuid, r#""abababab-abab-abab-abab-abababababab""#, &[0xab; 16]);
    assert_eq!(normalized(&compile(DECIMAL), "999.1"), r#""999.10""#);
}

#[test]
fn times_are_iso_8601_or_else_numbers() {
    for (base, name, number, json) in [
        ("int", "date", 19_782_i64, r#""2024-02-29""#),
        ("int", "date", 2_147_483_647, "2147483647"),
        ("int", "time-millis", 86_399_990, r#""23:59:59.990""#),
        ("int", "time-millis", 86_400_000, "86400000"),
        ("long", "time-micros", -1, "-1"),
        ("long", "timestamp-millis", -1, r#""1969-12-31T23:59:59.999Z""#),
        ("long", "timestamp-millis", 253_402_300_799_999, r#""9999-12-31T23:59:59.999Z""#),
        ("long", "timestamp-millis", i64::MIN, "-9223372036854775808"),
        ("long", "timestamp-micros", 1_000_000, r#""1970-01-01T00:00:01.000000Z""#),
        ("long", "timestamp-nanos", i64::MAX, r#""2262-04-11T23:47:16.854775807Z""#),
        ("long", "local-timestamp-millis", 1, r#""1970-01-01T00:00:00.001""#),
    ] {
        let bytes = encode(&compile(&logical(base, name)), &number.to_string()).unwrap();
        assert_eq!(compile(r#""long""#).decode(&bytes), Ok(number.to_string()));
        assert_form(&logical(base, name), json, &bytes);
    }
    let timestamp = compile(&logical("long", "timestamp-millis"));
    let utc = r#""2024-01-01T00:30:00.000Z""#;
    assert_eq!(normalized(&timestamp, r#""2024-01-01T02:30:00+02:00""#), utc);
}

#[test]
fn values_that_would_change_are_refused() {
    let timestamp = logical("long", "timestamp-millis");
    for (schema, json) in [
        (r#""int""#, "2147483648"),
        (r#""long""#, "1.5"),
        (r#""float""#, "1e39"),
        (r#""bytes""#, r#""a b""#),
        (r#"{"type":"fixed","name":"F","size":2}"#, r#""AA==""#),
        (DECIMAL, r#""1.234""#),
        (DECIMAL, r#""1000""#),
        (DECIMAL, r#""1_0""#),
        (DECIMAL, r#""-""#),
        (&logical("string", "uuid"), r#""x""#),
        (&timestamp, r#""2024-01-01T00:00:00""#),
        (&timestamp, r#""2024-01-01T00:00:00.0001Z""#),
        (&logical("long", "local-timestamp-millis"), r#""2024-01-01T00:00:00+02:00""#),
        (&logical("int", "date"), r#""2024-01-01T10:00""#),
        (&logical("int", "time-millis"), r#""10:00+02:00""#),
    ] {
        let error = encode(&compile(schema), json).unwrap_err();
        assert!(error.starts_with("expected "), "{json}: {error}");
    }
}

#[test]
fn union_is_wrapped_only_if_ambiguous() {
    let scalars = format!(r#"["null","long","int","float","double","bytes","string",{ENUM}]"#);
    assert_form(&scalars, "null", b"\0");
    assert_form(&scalars, "1", b"\x04\x02");
    assert_form(&scalars, r#"{"long":1}"#, b"\x02\x02");
    assert_form(&scalars, "2147483648", b"\x02\x80\x80\x80\x80\x10");
    assert_form(&scalars, "0.0", b"\x08\0\0\0\0\0\0\0\0");
    assert_form(&scalars, r#"{"float":0.0}"#, b"\x06\0\0\0\0");
    assert_form(&scalars, r#""C""#, b"\x0c\x02C");
    assert_form(&scalars, r#""A""#, b"\x0e\0");
    assert_form(&scalars, r#"{"string":"A"}"#, b"\x0c\x02A");
    assert_form(&scalars, r#"{"bytes":"QQ=="}"#, b"\x0a\x02A");
    assert_eq!(normalized(&compile(&scalars), r#"{"string":"C"}"#), r#""C""#);

    let of = |name, field| record(name, &[&format!(r#""name":"{field}","type":"int""#)]);
    let objects =
        format!("[{MAP},{},{},{},{}]", of("A", "x"), of("n.B", "x"), of("C", "y"), of("D", "A"));
    assert_form(&objects, r#"{"x":1}"#, b"\x02\x02");
    assert_form(&objects, r#"{"n.B":{"x":1}}"#, b"\x04\x02");
    assert_form(&objects, r#"{"y":1}"#, b"\x06\x02");
    assert_form(&objects, r#"{"D":{"A":1}}"#, b"\x08\x02");
    assert_form(&objects, r#"{"z":1}"#, b"\0\x02\x02z\x02\0");
    assert_form(&objects, r#"{"map":{"x":1}}"#, b"\0\x02\x02x\x02\0");
    assert_form(&format!(r#"["null",{MAP}]"#), r#"{"map":{"null":1}}"#, b"\x02\x02\x08null\x02\0");
}

#[test]
fn blocks_with_sizes_are_joined() {
    let schema = compile(r#"{"type":"array","items":"int"}"#);
    assert_eq!(schema.decode(b"\x03\x04\x02\x04\x02\x06\0").as_deref(), Ok("[1,2,3]"));
    assert_form(MAP, r#"{"b":1,"a":2,"b":3}"#, b"\x06\x02b\x02\x02a\x04\x02b\x06\0");
}

#[test]
fn defaults_are_in_the_schemas_own_form() {
    let inner = record("I", &[r#""name":"n","type":"long","default":9007199254740993"#]);
    let schema = compile(&record(
        "R",
        &[
            r#""name":"z","type":["null","int"],"default":null"#,
            r#""name":"first","type":["long","int"],"default":1"#,
            r#""name":"later","type":["null","string"],"default":"s""#,
            r#""name":"bytes","type":"bytes","default":"\u00ff""#,
            &format!(r#""name":"price","type":{DECIMAL},"default":"\u0001""#),
            &format!(r#""name":"inner","type":{inner},"default":{{}}"#),
        ],
    ));
    let all = r#"{"z":null,"first":{"long":1},"later":"s","bytes":"/w==","price":"0.01","inner":{"n":9007199254740993}}"#;
    assert_eq!(normalized(&schema, " {} "), all);
}

#[test]
fn errors_name_the_path() {
    let item = record(
        "Item",
        &[
            r#""name":"count","type":"int""#,
            r#""name":"note","type":["null","string"],"default":7"#,
        ],
    );
    let items = format!(r#""name":"items","type":{{"type":"array","items":["null",{item}]}}"#);
    let schema = compile(&record("Order", &[&items]));
    for (item, error) in [
        (r#"{"count":"1"}"#, "items[1].count: expected an int"),
        (r#"{"cont":1}"#, "items[1].cont: the schema has no such field"),
        (r#"{"count":1,"count":1}"#, "items[1].count: it is given twice"),
        ("{}", "items[1].count: it is missing, and has no default"),
        (r#"{"count":1,"note":2}"#, "items[1].note: expected null or a string"),
        (r#"{"count":1,"note":"\ud800"}"#, "items[1].note: a string has half of a surrogate pair"),
        (r#"{"count":1}"#, "items[1].note: it is missing, and the schema's default is unusable"),
        ("1,", "it is not JSON"),
    ] {
        let actual = encode(&schema, &format!(r#"{{"items":[null,{item}]}}"#)).unwrap_err();
        assert!(actual.starts_with(error), "{actual}");
    }
    for (bytes, error) in [
        (&b"\x02\x02"[..], "items[0].count: the data ends early"),
        (b"\x02\x04", "items[0]: there is no branch 2"),
        (b"\x02\x02\x80\x80\x80\x80\x10", "items[0].count: an int exceeds 32 bits"),
        (b"\x02\x02\0\x02\x01", "items[0].note: a length is negative"),
        (b"\x02\x02\0\x02\x02\xff", "items[0].note: a string is not UTF-8"),
        (&[0xff; 10], "items: a number exceeds 64 bits"),
        (b"\0ab", "2 bytes follow the value"),
    ] {
        assert_eq!(schema.decode(bytes).unwrap_err(), error);
    }
}

#[test]
fn references_define_named_types() {
    let address = record("geo.Address", &[&format!(r#""name":"kind","type":{ENUM}"#)]);
    let user =
        record("geo.User", &[r#""name":"home","type":"Address""#, r#""name":"p","type":"P""#]);
    let references = [&address, &record("P", &[]), &address, &user];
    let references = references.map(|text| ("name".to_owned(), text.clone())).into();
    let text = r#"["geo.User",{"type":"geo.E"}]"#.to_owned();
    let schema = AvroSchema::compile(&Source { text, references }).unwrap();
    assert_eq!(schema.decode(b"\0\x02").as_deref(), Ok(r#"{"home":{"kind":"B"},"p":{}}"#));
    assert_eq!(schema.decode(b"\x02\0").as_deref(), Ok(r#""A""#));
}

#[test]
fn named_logical_types_can_be_used_again() {
    let uuid = r#"{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}"#;
    let duration = r#"{"type":"fixed","name":"T","size":12,"logicalType":"duration"}"#;
    let first = format!(r#""name":"a","type":["null",{FIXED_DECIMAL},{uuid},{duration}]"#);
    let schema = record("R", &[&first, r#""name":"b","type":["T","U","D"]"#]);
    assert_form(&schema, r#"{"a":null,"b":"1"}"#, b"\0\x04\0\0\x01");
}

#[test]
fn schemas_that_other_libraries_accept_are_readable() {
    let odd = r#"{"type":"error","name":"1-é","namespace":"a-b..c","doc":7,"aliases":["?"],"fields":[
        {"name":"my \"field\"","type":{"type":"enum","name":"e","symbols":["a b"],"default":"x"}},
        {"name":"","type":{"type":{"type":"int","logicalType":5}},"default":"wrong"}]}"#;
    assert_form(odd, r#"{"my \"field\"":"a b","":1}"#, b"\0\x02");
    assert_form("/* Java allows this. */ \"int\" // And this.", "1", b"\x02");
    assert_form(&logical("int", "timestamp-millis"), "1", b"\x02");
    assert_form(&logical("string", "unheard-of"), r#""a""#, b"\x02a");
    assert_form(&logical("bytes", "decimal"), r#""AQ==""#, b"\x02\x01");
    assert_form(&FIXED_DECIMAL.replace('6', "7"), r#""AAAA""#, b"\0\0\0");
    assert_form(r#"{"type":"array","items":"int","logicalType":"date"}"#, "[]", b"\0");
}

#[test]
fn invalid_schemas_are_refused() {
    let field = r#""name":"my-field","type":"int""#;
    for (schema, part) in [
        ("{", "it is not JSON"),
        (r#""\u001b""#, r"the type \u{1b} is not defined"),
        (
            &record("n.R", &[r#""name":"a","type":"Missing""#]),
            "at a, the type Missing is not defined",
        ),
        (&record("R", &[field, field]), "the field my-field occurs twice"),
        (r#"{"type":"array"}"#, r#""items" is missing"#),
        (r#"{"type":"fixed","name":"F","size":-1}"#, "size"),
        (r#"["int",["long"]]"#, "a union has a union as a branch"),
        (&format!("[{MAP},{}]", record("map", &[])), "the union branch map occurs twice"),
    ] {
        let error = try_compile(schema).unwrap_err();
        assert!(error.contains(part), "{error}");
    }
}
