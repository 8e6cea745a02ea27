//! Validates an arbitrary token against a key whose private half is unknown, and parses the same
//! text as a JWKS. Nothing may panic, and no token may be valid.

#![no_main]

use libfuzzer_sys::fuzz_target;
use protocol::Timestamp;
use sasl::jwt::{KeySet, Rules};

/// One Ed25519 key.
const JWKS: &str =
    r#"{"keys":[{"kty":"OKP","crv":"Ed25519","x":"wy51SJoSw1J45Mr7VT2GUV80mJ-q4K-stWQA2XY3Z-A"}]}"#;

fuzz_target!(|text: &str| {
    let _ = KeySet::parse(text.as_bytes());
    let keys = KeySet::parse(JWKS.as_bytes()).expect("the constant is a JWKS");
    assert!(Rules::new(None, None).validate(text, &keys, Timestamp(0)).is_err());
});
