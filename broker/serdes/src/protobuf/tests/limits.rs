//! Tests of schemas and records that would exhaust the stack, the memory or the time. The threads of
//! tests have a stack of 2 MiB, like those of the blocking pool.

use super::*;
use crate::limits::REFERENCES_MAX;

fn nested(open: &str, middle: &str, close: &str, depth: usize) -> String {
    [&open.repeat(depth), middle, &close.repeat(depth)].concat()
}

fn repeated(count: usize, item: impl Fn(usize) -> String) -> String {
    (1..=count).map(item).collect()
}

#[test]
fn deep_or_large_schemas_are_refused() {
    let descriptor = |depth| {
        let name = delimited(1, b"M");
        let wrap = |inner: Vec<u8>, _| [name.clone(), delimited(3, &inner)].concat();
        BASE64_STANDARD.encode(delimited(4, &(1..depth).fold(name.clone(), wrap)))
    };
    assert!(compile(&descriptor(DEPTH_MAX), &[]).is_ok());
    assert!(compile(&nested("message M {", "", "}", 31), &[]).is_ok());
    let values = [delimited(1, b"E"), delimited(2, &delimited(1, b"V")).repeat(30_000)].concat();
    for (text, error) in [
        (nested("message M {", "", "}", 5000), "nest"),
        (format!("message M {{ {} }}", nested("oneof o { group G = 1 {", "", "}}", 5000)), "nest"),
        (descriptor(DEPTH_MAX + 1), "nested more than 64 deep"),
        (descriptor(110), "nested too deeply"),
        (descriptor(2000), "nested more than 128 levels"),
        (format!("option (a) = {{ {} }};", nested("a {", "", "}", 20_000)), "nest"),
        (format!("message {} {{}}", "M".repeat(100_000)), "expected a name"),
        (format!("package {}a;", "a.".repeat(1000)), "expected a name"),
        (BASE64_STANDARD.encode(delimited(5, &values)), "more than 30000 definitions"),
    ] {
        assert_contains(&compile(&text, &[]).unwrap_err(), error);
    }
}

#[test]
fn unused_parts_of_a_schema_are_not_linked() {
    let fields = repeated(3000, |it| format!("optional int32 f{it} = {it};"));
    let ranges = repeated(3000, |it| format!("{it},"));
    for text in [
        format!("option (a) = {{ {} }};", nested("a <", "", ">", 100)),
        format!("option (a) = '{0}'; // {0}\n /* {0} */", "é".repeat(50_000)),
        format!("extend {}a {{ {fields} }}", "a.".repeat(200)),
        format!("message M {{ extensions {ranges} 9000 [{} a = 1]; }}", "a = 1,".repeat(3000)),
        format!("message M {{ {} }}", "\n".repeat(100_000)),
    ] {
        compile(&text, &[]).unwrap();
    }
}

#[test]
fn import_chains_are_bounded() {
    // Each file imports the three before it, so the number of paths is exponential.
    let chain = |length: usize| {
        let imports = |file: usize| {
            String::from_iter(
                (file.saturating_sub(3)..file).map(|it| format!("import public '{it}';")),
            )
        };
        let mut references = Vec::from_iter((0..length).map(|it| (it.to_string(), imports(it))));
        references[0].1 = nested("message M {", "", "}", 31);
        let text = format!("import '{}'; message Root {{ optional M m = 1; }}", length - 1);
        ProtobufSchema::compile(&Source { text, references })
    };
    chain(REFERENCES_MAX).unwrap();
    assert_contains(&chain(1000).unwrap_err(), "refers to more than 100 schemas");
}

#[test]
fn nesting_is_bounded_in_both_directions() {
    let any = r#"{"@type":"x/shop.All","any":"#;
    let any_in_any = r#"{"@type":"x/google.protobuf.Any","value":"#;
    for (key, open, close) in [
        ("child", r#"{"child":"#, "}"),
        ("any", any, "}"),
        ("any", any_in_any, "}"),
        ("free", "[", "]"),
        ("free", r#"{"a":"#, "}"),
    ] {
        let json = |depth| format!(r#"{{"{key}":{}}}"#, nested(open, "{}", close, depth));
        let deepest = encode(&ALL, &json(DEPTH_MAX - 3)).unwrap();
        assert_eq!(encode(&ALL, &ALL.decode(&[0], &deepest).unwrap()).unwrap(), deepest);
        assert_contains(&encode(&ALL, &json(1000)).unwrap_err(), "more than 64 levels");
        let deeper = (0..3).fold(deepest, |inner, _| delimited(18, &inner));
        assert_contains(&ALL.decode(&[0], &deeper).unwrap_err(), "more than 64 levels");
    }
    let wrap =
        |inner: Vec<u8>, _| [delimited(1, b"/google.protobuf.Any"), delimited(2, &inner)].concat();
    let bomb = delimited(25, &(0..2000).fold(Vec::new(), wrap));
    assert_contains(&ALL.decode(&[0], &bomb).unwrap_err(), "more than 64 levels");
    assert_contains(&ALL.decode(&[0], &[0x0b; 100_000]).unwrap_err(), "nested too deeply");
}

#[test]
fn many_tiny_messages_are_refused() {
    let fields = repeated(100, |it| format!("int32 {}{it} = {};", "f".repeat(400), it + 1));
    let schema =
        compile(&proto3(&format!("message M {{ repeated M m = 1; {fields} }}")), &[]).unwrap();
    let error = |count| schema.decode(&[0], &b"\x0a\x00".repeat(count)).unwrap_err();
    assert_contains(&error(1000), "exceeds 33554432 bytes");
    assert_contains(&error(3 << 20), "more than 2097152 fields");
}
