//! Parses arbitrary text as EDN and as a history. Nothing may panic, and printed EDN must parse.

#![no_main]

use jepsen::{History, edn::Edn};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let _ = History::read(bytes);
    if let Ok(value) = Edn::parse(&String::from_utf8_lossy(bytes)) {
        Edn::parse(&value.to_string()).expect("printed EDN parses");
    }
});
