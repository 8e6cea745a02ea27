//! Reads arbitrary bytes as the metrics that a client pushes (KIP-714). Nothing may panic.

#![no_main]

// Included, so that the whole broker needs no instrumented build.
#[path = "../../base/src/metrics/telemetry/otlp.rs"]
mod otlp;
#[path = "../../base/src/metrics/telemetry/protobuf.rs"]
mod protobuf;

use libfuzzer_sys::fuzz_target;

struct Discard;

impl otlp::Visitor for Discard {
    fn resource_attribute(&mut self, _: &str, _: &str) {}

    fn metric(&mut self, _: &str, _: bool) -> bool {
        true
    }

    fn point_attribute(&mut self, _: &str, _: &str) {}

    fn point(&mut self, _: Option<f64>) {}
}

fuzz_target!(|bytes: &[u8]| {
    let _ = otlp::read(bytes, &mut Discard);
});
