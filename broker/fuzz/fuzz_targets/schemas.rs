//! Compiles the first line as a schema of each language, and as a filter. The rest is a record's value,
//! to decode, to encode from JSON, and to match. Nothing may panic.

#![no_main]

use libfuzzer_sys::fuzz_target;
use serdes::{Decoder, Filter, Format};

fuzz_target!(|bytes: &[u8]| {
    let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
    let (Some(key), Some(value)) = (parts.next(), parts.next()) else { return };
    let Ok(text) = str::from_utf8(key) else { return };
    serdes::fuzz_schema(text, value);
    let mut filter = Filter::default();
    filter.fields.extend(text.parse().ok());
    let decoder = Decoder::new("topic", Format::Auto, Format::Auto, None);
    let _ = filter.matches(&decoder.view(&broker_fuzz::Record { key, value }), 0);
});
