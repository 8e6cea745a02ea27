//! Protobuf's compatibility, by example.

use super::choices::assert_verdict;

/// Each row has the old and the new content of a message, and a part of the refusal.
#[track_caller]
fn assert_changes(syntax: &str, rows: &[[&str; 3]]) {
    let file = |body: &str| format!("syntax = '{syntax}'; message M {{ {body} }}");
    for [old, new, reason] in rows {
        assert_verdict("PROTOBUF", &file(old), &file(new), reason);
    }
}

#[test]
fn oneofs_are_followed_by_their_numbers() {
    let pair = "oneof o { string a = 1; string b = 2; }";
    let with_plain = "oneof o { string a = 1; } string b = 2;";
    let apart = "oneof o { string a = 1; } oneof p { string b = 2; }";
    let renamed = "oneof q { string a = 1; string b = 2; }";
    assert_changes(
        "proto3",
        &[
            [pair, renamed, ""],
            [pair, "oneof q { string a = 1; string b = 2; string c = 3; }", ""],
            [pair, "string a = 1; string b = 2;", ""],
            ["string a = 1;", pair, ""],
            [with_plain, renamed, "may set a beside b"],
            [apart, renamed, "may set b beside a"],
            [apart, pair, "may set b beside a"],
            [pair, "oneof q { string a = 1; }", "oneof q lacks the field b"],
            [pair, with_plain, "oneof o lacks the field b"],
            [pair, "oneof o { string c = 3; }", "oneof o lacks the field a"],
        ],
    );
}

#[test]
fn list_or_absent_value_needs_a_reader_that_allows_it() {
    assert_changes(
        "proto3",
        &[
            ["repeated int32 a = 1;", "int32 a = 1;", "singular for the reader, and repeated"],
            ["repeated string a = 1;", "string a = 1;", "singular for the reader, and repeated"],
            ["repeated M a = 1;", "oneof o { M a = 1; }", "singular for the reader, and repeated"],
            ["int32 a = 1;", "repeated int32 a = 1;", ""],
            ["optional int32 a = 1;", "int32 a = 1;", ""],
        ],
    );
    assert_changes(
        "proto2",
        &[
            ["optional string a = 1;", "required string a = 1;", "required for the reader"],
            ["required string a = 1;", "optional string a = 1;", ""],
        ],
    );
}

#[test]
fn type_must_hold_every_old_value() {
    assert_changes(
        "proto3",
        &[
            ["uint32 a = 1;", "int64 a = 1;", ""],
            ["int64 a = 1;", "int32 a = 1;", "may be 9223372036854775807"],
            ["int32 a = 1;", "uint64 a = 1;", "may be -2147483648"],
            ["fixed32 a = 1;", "sfixed32 a = 1;", "may be 4294967295"],
            ["string a = 1;", "bytes a = 1;", ""],
            ["bytes a = 1;", "string a = 1;", "may not be UTF-8"],
            ["map<int32, M> a = 1;", "map<int64, M> a = 1;", ""],
            ["map<int64, M> a = 1;", "map<int32, M> a = 1;", "at M.a.key"],
            ["map<int32, M> a = 1;", "repeated M a = 1;", "only one of them is a map"],
        ],
    );
}

#[test]
fn only_an_open_enum_may_lose_a_value() {
    let old = "optional E e = 1; enum E { A = 0; B = 1; }";
    let new = "optional E e = 1; enum E { A = 0; }";
    assert_changes("proto3", &[[old, new, ""]]);
    assert_changes("proto2", &[[old, new, "M.E may be 1"], [new, old, ""]]);
}

#[test]
fn name_must_not_move_away_from_a_number_that_stays() {
    assert_changes(
        "proto3",
        &[
            ["int32 a = 1;", "int32 b = 1; int32 a = 2;", "a = 1 is read as b"],
            ["int32 a = 1;", "reserved 1; string a = 2;", ""],
            [
                "E e = 1; enum E { A = 0; PAID = 1; }",
                "E e = 1; enum E { A = 0; OPEN = 1; PAID = 2; }",
                "PAID = 1 is read as OPEN",
            ],
        ],
    );
}

#[test]
fn default_must_keep_its_value() {
    assert_changes(
        "proto2",
        &[
            ["optional int32 a = 1 [default = 16];", "optional int64 a = 1 [default = 0x10];", ""],
            ["optional float a = 1;", "optional float a = 1 [default = 0.0];", ""],
            ["optional int32 a = 1;", "optional int32 a = 1 [default = 5];", "defaults differ"],
            [
                "optional E e = 1; enum E { A = 1; B = 2; }",
                "optional E e = 1; enum E { B = 2; A = 1; }",
                "defaults differ",
            ],
        ],
    );
}

#[test]
fn extensions_and_groups_are_fields() {
    let extended = |of: &str| format!("extensions 5 to 9; extend M {{ optional {of} x = 5; }}");
    assert_changes(
        "proto2",
        &[
            [extended("int32").as_str(), "optional int64 x = 5;", ""],
            [
                extended("int32").as_str(),
                extended("string").as_str(),
                "at M.x, int32 cannot be read as string",
            ],
            [
                "optional group G = 1 { optional int32 a = 1; }",
                "optional G g = 1; message G { optional int32 a = 1; }",
                "only one of them is a group",
            ],
        ],
    );
}
