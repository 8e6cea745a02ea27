//! Histories as other tools and people save them.

use std::io::{self, BufReader, Read};

use jepsen::{CheckOptions, History, check};
use proptest::prelude::*;

use super::{assert_valid, model};

const LINES: [&str; 4] = [
    "{:index 0, :time 1, :type :invoke, :process 0, :f :send, :value [[:send 1 10]]}",
    "{:index 1, :time 2, :type :ok, :process 0, :f :send, :value [[:send 1 [0 10]]]}",
    r#"{:index 2, :time 3, :type :invoke, :process 1, :f :poll, :value [[:poll]], :error "é😀 }\";"}"#,
    "{:index 3, :time 4, :type :ok, :process 1, :f :poll, :value [[:poll {1 [[0 10]]}]]}",
];

/// Reads a byte at a time, so that every token crosses the end of a buffer.
fn read(bytes: impl AsRef<[u8]>) -> Result<History, String> {
    History::read(BufReader::with_capacity(1, bytes.as_ref())).map_err(|error| error.to_string())
}

#[test]
fn layouts_and_encodings_give_the_same_history() {
    let edn = LINES.join("\n");
    let expected = History::from_edn(&edn).unwrap();
    let json = expected.to_json();
    let array = format!("[{}]", json.trim_end().replace('\n', ","));
    let pretty = format!("{:#}", serde_json::from_str::<serde_json::Value>(&array).unwrap());
    let texts = [
        edn.replace('\n', "\r\n\r\n  "),
        format!("; a comment {{\r{}", edn.replace('\n', " ; ]\r")),
        format!("\u{feff}[{edn}]\n"),
        format!("({})", edn.replace(", ", " ; }\r ")),
        edn.replace("{:index", "#jepsen.history.Op{:index"),
        edn.replace(":index 3", ":index 30").replace(":index 1, ", ""),
        format!("#_{{:discarded \\}}}}\n{edn}"),
        edn.replace(
            ":time 2,",
            r#":time 2, :x [#object[a.B 0x1f "c"] 1/3 #"\d" #'a/b #:a{:1 2}],"#,
        ),
        json,
        array,
        pretty,
    ];
    for text in texts {
        assert_eq!(read(&text).as_ref(), Ok(&expected), "{text}");
        let units =
            || "\u{feff}".encode_utf16().chain(text.trim_start_matches('\u{feff}').encode_utf16());
        for to_bytes in [u16::to_le_bytes, u16::to_be_bytes] {
            assert_eq!(read(Vec::from_iter(units().flat_map(to_bytes))).as_ref(), Ok(&expected));
        }
    }
    let edn = edn.replace('😀', "");
    let latin1: Vec<_> = edn.chars().map(|char| u8::try_from(char).unwrap()).collect();
    assert_eq!(read(latin1), read(edn));
}

#[test]
fn verdict_survives_both_formats() {
    let history = model::history(1, 300, None);
    let report = check(&history, &CheckOptions::default());
    assert_valid(&report);
    let mut edn = Vec::new();
    history.write_edn(&mut edn).unwrap();
    for bytes in [edn, history.to_json().into_bytes()] {
        let again = check(&History::read(&bytes[..]).unwrap(), &CheckOptions::default());
        assert_eq!(again.to_json(), report.to_json());
    }
}

#[test]
fn malformed_line_is_named() {
    let cases = [
        (
            "{:type :ok, :process 0, :f :send, :value [[:send 1 [0 10]]",
            "the operation is not closed",
        ),
        ("{:type :ok, :error \"unclosed}", "invalid EDN"),
        ("{:type :ok, :process}", "invalid EDN: map key without a value"),
        ("{:type :ok,\n :value [1)}", "invalid EDN: invalid symbol, noticed on line 4"),
        (r#"{"type": "ok",}"#, "invalid JSON: trailing comma"),
        ("0\t:ok\t:send", "expected an operation as an EDN map or a JSON object, found `0`"),
        ("\u{1b}[2J", "expected an operation as an EDN map or a JSON object, found `\\x1b`"),
        ("{:type :done, :process 0, :f :crash}", ":type is not one of"),
        ("{:type :ok, :process 0, :f :send, :value [[:send 1 [0 0x10]]]}", ":value is not"),
        (
            "{:type :ok, :process 0, :f :crash}",
            "the completion does not match its invocation on line 1",
        ),
        ("{:type :ok, :process 5, :f :crash}", "process 5 completes an operation that it has not"),
        (
            "{:type :invoke, :process 0, :f :crash}",
            "process 0 has not completed its operation of line 1",
        ),
        (
            "{:type :invoke, :process 5, :f :send, :value [[:send 1 10]]}",
            "value 10 is sent to key 1 again",
        ),
        ("{:type :invoke, :process 5, :f :commit-offset, :value 7}", ":value is not [key value]"),
        ("{:type :info, :process :nemesis, :f :exactly-once}", ":value is not a vector of keys"),
        (LINES[0], ":index 0 follows :index 0"),
    ];
    for (line, expected) in cases {
        let error = read(format!("{}\r\n\r\n{line}\r\n{}\r\n", LINES[0], LINES[2])).unwrap_err();
        assert!(error.starts_with(&format!("line 3: {expected}")), "{line}: {error}");
    }
}

#[test]
fn damaged_file_is_refused() {
    let edn = LINES.join("\n");
    let error = |bytes: &[u8]| read(bytes).unwrap_err();
    assert!(
        error(format!("[{edn}").as_bytes()).starts_with("line 4: the list of operations is not")
    );
    assert_eq!(
        error(format!("[{edn}]\n[]").as_bytes()),
        "line 5: text after the list of operations"
    );
    assert_eq!(error(b"\x1f\x8b\x08"), "line 1: the file is compressed: run gunzip first");
    let other_key = "{:type :invoke, :process 0, :f :fetch-offset, :value [1 nil]}
                     {:type :ok, :process 0, :f :fetch-offset, :value [2 5]}";
    assert_eq!(error(other_key.as_bytes()), "line 2: :value is not consistent with its invocation");

    struct Failing;
    impl Read for Failing {
        fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
            Err(io::Error::other("bad sector"))
        }
    }
    let error = History::read(BufReader::new(edn.as_bytes().chain(Failing))).unwrap_err();
    assert_eq!(error.to_string(), "line 4: cannot read: bad sector");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Replaces numbers by extreme ones, and bytes by any.
    #[test]
    fn edited_history_never_panics(
        numbers in prop::collection::vec((any::<prop::sample::Index>(), 0..6_usize), 0..4),
        byte in prop::option::weighted(0.3, any::<(prop::sample::Index, u8)>()),
    ) {
        let text = model::history(3, 24, None).to_edn();
        let mut words: Vec<_> = text.split_inclusive([' ', ',', '[', ']']).map(str::to_owned).collect();
        let is_number = |at: &usize| words[*at].starts_with(|char: char| char.is_ascii_digit());
        let places: Vec<_> = (0..words.len()).filter(is_number).collect();
        for (place, number) in numbers {
            let word = &mut words[*place.get(&places)];
            let number = [i64::MIN, -1, 0, 1, 5, i64::MAX][number];
            *word = format!("{number}{}", word.trim_start_matches(|c: char| c == '-' || c.is_ascii_digit()));
        }
        let mut bytes = words.concat().into_bytes();
        if let Some((place, byte)) = byte {
            *place.get_mut(&mut bytes) = byte;
        }
        match History::read(&bytes[..]) {
            Ok(history) => {
                let page = check(&history, &CheckOptions::default()).to_html("", &[]);
                prop_assert!(!page.contains("NaN") && !page.contains("inf "));
            }
            Err(error) => prop_assert!((1..=text.lines().count() + 1).contains(&error.line)),
        }
    }
}
