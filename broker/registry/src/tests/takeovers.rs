//! The ids of two registries that have the same records up to a takeover.

use serde_json::json;

use super::{Topic, fixed};
use crate::{IdDifferences, LOSS_PREFIX, Registry};

impl Topic {
    fn new_id(&mut self, subject: &str, size: u8) -> i64 {
        self.register(subject, "AVRO", &fixed(size))["id"].as_i64().unwrap()
    }

    fn take_over(&mut self, name: &str) {
        for record in self.registry.skip_ids(&[name.to_owned()]) {
            self.append(record);
        }
    }

    /// Ends a change as the leader does.
    fn checkpoint(&mut self) {
        for record in self.registry.with_checkpoint(Vec::new()) {
            self.append(record);
        }
    }

    fn load(&mut self, snapshot: &Registry) {
        let snapshot = snapshot.renumbered_for(&self.registry);
        assert_eq!(snapshot.conflict_with(&self.registry), None);
        for record in snapshot.records_missing_from(&self.registry) {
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

#[test]
fn checkpoint_tells_a_lost_id_from_compaction() {
    let mut topic = Topic::default();
    for (subject, size) in [("a", 1), (":.eu:lost", 2), ("b", 3)] {
        topic.new_id(subject, size);
        topic.checkpoint();
    }
    for line in ["DELETE /subjects/b", "DELETE /subjects/b?permanent=true"] {
        topic.run(line);
        topic.checkpoint();
    }
    assert!(!topic.registry.has_lost_ids() && !topic.compacted().has_lost_ids());

    topic.log.retain(|(key, _)| !String::from_utf8_lossy(key).contains("lost"));
    assert!(topic.compacted().has_lost_ids());
}

#[test]
fn margin_for_a_loss_does_not_hide_that_a_snapshot_is_ahead() {
    let mut lost = Topic::default();
    lost.new_id("a", 1);
    let mut topic = Topic::default();
    topic.take_over(&format!("{LOSS_PREFIX}1"));

    assert!(lost.registry.is_ahead_of(&topic.registry));
    assert!(!topic.registry.is_ahead_of(&topic.registry));
}

#[test]
fn snapshot_is_loaded_although_its_version_numbers_are_taken() {
    let mut lost = Topic::default();
    lost.new_id("part", 1);
    let reference = json!({ "name": "n.F", "subject": "part", "version": 1 });
    let whole = json!({ "type": "array", "items": "n.F" }).to_string();
    lost.call(
        "POST /subjects/whole/versions",
        &json!({ "schema": whole, "references": [reference] }),
    );
    let mut topic = Topic::default();
    topic.take_over("outage");
    let new_id = topic.new_id("part", 2);

    topic.load(&lost.registry);

    assert_eq!(topic.run("GET /schemas/ids/1")["schema"], lost.run("GET /schemas/ids/1")["schema"]);
    assert_eq!(topic.run("GET /subjects/part/versions/latest")["id"], new_id);
    let referred = &topic.run("GET /schemas/ids/2")["references"][0]["version"];
    assert_eq!(topic.run(&format!("GET /subjects/part/versions/{referred}?deleted=true"))["id"], 1);

    let length = topic.log.len();
    topic.load(&lost.registry);
    assert_eq!(topic.log.len(), length, "a second load adds nothing");
}
