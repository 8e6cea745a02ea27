//! Reads arbitrary bytes as a JKS store, and decrypts its keys. Neither may panic. The stores in
//! `testdata` make a first corpus.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| tls::fuzz_jks(bytes, "store-secret"));
