//! Runs the schema registry's state machine on a script. A line `METHOD TARGET BODY` is a request, whose records are then
//! replayed. A line `KEY<tab>VALUE` is a record of another registry, and a tombstone if the value is empty.
//!
//! Nothing may panic. As long as all records are the registry's own, no id changes its schema, a repeated registration
//! writes nothing, and a snapshot has every version.

#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use registry::{RawRecord, Registry, Request, SchemaId, Strategy, Work};

#[derive(Default)]
struct Topic {
    registry: Registry,
    end_offset: i64,
    has_foreign_records: bool,
}

impl Topic {
    fn append(&mut self, record: &RawRecord) -> bool {
        self.end_offset += 1;
        self.registry.replay(self.end_offset - 1, record)
    }

    fn append_foreign(&mut self, key: &str, value: &str) {
        let value = (!value.is_empty()).then(|| Bytes::from(value.to_owned()));
        self.append(&(key.to_owned().into(), value));
        self.has_foreign_records = true;
    }

    /// Brief work keeps a script of many requests within the fuzzer's time limit.
    fn decide(&self, request: &Request) -> Vec<RawRecord> {
        let decided = self.registry.decide_within(request, &|_, _| true, &Work::brief());
        decided.map(|decision| decision.records).unwrap_or_default()
    }

    fn call(&mut self, method: &str, target: &str, body: &str) {
        let request = Request::new(method, target, body.to_owned().into());
        let before = self.registry.clone();
        for record in self.decide(&request) {
            assert!(self.append(&record), "the registry cannot read its own record {record:?}");
        }
        if self.has_foreign_records {
            return;
        }
        assert_eq!(before.conflict_with(&self.registry), None);

        // A reference to the latest version, or a stated version, may mean something else the second time.
        let is_relative = body.contains("references") || body.contains("confluent:version");
        if method == "POST" && !is_relative {
            let repeated = self.decide(&request);
            assert!(repeated.is_empty(), "the repetition writes {repeated:?}");
        }
    }
}

fuzz_target!(|script: &str| {
    let mut topic = Topic::default();
    for line in script.lines() {
        if let Some((key, value)) = line.split_once('\t') {
            topic.append_foreign(key, value);
        } else if let Some((method, rest)) = line.split_once(' ') {
            let (target, body) = rest.split_once(' ').unwrap_or((rest, ""));
            topic.call(method, target, body);
        }
    }

    let registry = &topic.registry;
    registry.has_for_topic(SchemaId::Number(1), "a", "value", Strategy::RecordName, true);
    let restored = Registry::from_records((0..).zip(&registry.snapshot()));
    if !topic.has_foreign_records {
        assert_eq!(restored.version_count(), registry.version_count());
        assert_eq!(restored.conflict_with(registry), None);
    }
});
