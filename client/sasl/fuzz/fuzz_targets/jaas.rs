//! Parses arbitrary text as a JAAS entry and as a JAAS file. Parsing must not panic, and any text
//! must survive quoting.

#![no_main]

use libfuzzer_sys::fuzz_target;
use sasl::jaas::{parse, parse_file, quote};

fuzz_target!(|text: &str| {
    let _ = parse(text);
    let _ = parse_file(text, |_| true, |name| (name.len() == 1).then(|| "${x}".to_owned()));
    let entry = parse(&format!("M required key={};", quote(text))).expect("quoted text parses");
    assert_eq!(entry.option("key"), Some(text));
});
