//! The ids of two registries that have the same records up to a takeover.

use serde_json::json;

use super::{Topic, fixed};
use crate::{IdDifferences, Registry};

impl Topic {
    fn new_id(&mut self, subject: &str, size: u8) -> i64 {
        self.register(subject, "AVRO", &fixed(size))["id"].as_i64().unwrap()
    }

    fn take_over(&mut self, name: &str) {
        for record in self.registry.skip_ids(&[name.to_owned()]) {
            self.append(record);
        }
    }

    fn mirrored(&self) -> Self {
        Self { registry: self.registry.clone(), log: self.log.clone() }
    }
}

#[test]
fn takeover_skips_ids_once_in_known_and_unknown_contexts() {
    let mut topic = Topic::default();
    topic.new_id("a", 1);
    topic.new_id(":.known:a", 1);

    topic.take_over("failover");

    for subject in ["b", ":.known:b", ":.unknown:b"] {
        let id = topic.new_id(subject, 2);
        assert!((100_001..=1_000_001).contains(&id), "{subject} has the id {id}");
    }
    let last = topic.new_id("c", 3);
    topic.take_over("failover");
    assert_eq!(topic.new_id("d", 4), last + 1);
    assert_eq!(topic.new_id("e", 1), 1, "a known schema keeps its id");
}

#[test]
fn margin_outlasts_compaction_a_snapshot_and_the_way_back() {
    let mut standby = Topic::default();
    standby.take_over("failover");
    let snapshot = standby.registry.snapshot();
    for copy in [standby.compacted(), Registry::from_records((0..).zip(&snapshot))] {
        assert!(copy.has_skipped_ids("failover"));
        assert_eq!(copy.last_taken_id(".new"), standby.registry.last_taken_id(".new"));
    }

    let mut primary = standby.mirrored();
    let lost = standby.new_id("a", 1);
    primary.take_over("back");

    assert!(primary.new_id("b", 2) >= lost + 100_000);
}

#[test]
fn loaded_snapshot_has_its_margin_before_the_registry_is_writable() {
    let mut lost = Topic::default();
    lost.new_id("a", 1);
    let mut topic = Topic::default();

    let missing = lost.registry.records_missing_from(&topic.registry);
    let records = topic.registry.with_margin(missing.clone(), "load");
    assert_eq!((records.first(), records.last()), (missing.first(), missing.last()));
    for record in records {
        topic.append(record);
    }

    assert!(topic.new_id("b", 2) > 100_000);
    assert_eq!(topic.new_id("c", 1), 1);
}

#[test]
fn two_takeovers_of_one_state_take_different_ids() {
    let ids = ["east", "west"].map(|name| {
        let mut topic = Topic::default();
        topic.take_over(name);
        topic.new_id("a", 1)
    });
    assert!((ids[0] - ids[1]).abs() > 1000, "{ids:?}");
}

#[test]
fn margin_leaves_ids_in_a_context_that_has_few() {
    let mut topic = Topic::default();
    topic.call("PUT /mode", &json!({ "mode": "IMPORT" }));
    topic.call("POST /subjects/a/versions", &json!({ "schema": fixed(1), "id": i32::MAX - 10 }));
    topic.call("PUT /mode", &json!({ "mode": "READWRITE" }));

    topic.take_over("failover");

    assert_eq!(topic.new_id("b", 2), i64::from(i32::MAX - 4));
}

#[test]
fn comparison_names_each_id_that_is_taken_or_missing() {
    let mut source = Topic::default();
    source.new_id("same", 1);
    let mut own = source.mirrored();
    assert_eq!(own.registry.id_differences(&source.registry), IdDifferences::default());

    own.new_id("ours", 2);
    for (subject, size) in [("theirs", 3), ("again", 3), ("later", 4), (":.eu:later", 4)] {
        source.new_id(subject, size);
    }
    source.run("DELETE /subjects/later");

    let IdDifferences { conflicting, missing } = own.registry.id_differences(&source.registry);
    assert_eq!(conflicting, ["2"]);
    assert_eq!(missing, ["1 of the context .eu", "3"]);
}
