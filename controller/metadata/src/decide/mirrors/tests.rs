//! The harness of the mirror tests, and the invariants that it checks after every request.

mod acls;
mod managing;
mod updating;

use proptest::prelude::*;
use protocol::{
    ErrorCode, LeaderEpoch, Timestamp, Uuid,
    api::{
        delete_topics::DeleteTopicsRequest,
        manage_mirror::*,
        update_mirror::{PromotedTopic, SourceTopic, UpdateMirrorRequest, UpdateMirrorResponse},
    },
};

use crate::{
    ClusterImage, Event, RecordBatch,
    record::{MirrorRecord, MirrorTopicRecord},
    test_cluster::TestCluster,
};

const SECRET: &str = "hunter2";

fn entries(pairs: &[(&str, &str)]) -> Vec<MirrorConfigEntry> {
    let entry = |&(name, value): &(&str, &str)| MirrorConfigEntry {
        name: name.to_owned(),
        value: (value != "null").then(|| value.to_owned()),
    };
    pairs.iter().map(entry).collect()
}

fn action(action: i8, topics: Option<&str>) -> ManageMirrorRequest {
    let topics = topics.map(str::to_owned);
    ManageMirrorRequest { name: "m".to_owned(), action, topics, ..Default::default() }
}

fn creation(configs: &[(&str, &str)]) -> ManageMirrorRequest {
    let connection = [("bootstrap.servers", "source:9092"), ("sasl.password", SECRET)];
    ManageMirrorRequest {
        configs: entries(&[&connection, configs].concat()),
        source_cluster_id: Some("source".to_owned()),
        ..action(CREATE, None)
    }
}

fn source(name: &str, partition_count: i32, epoch: i32) -> SourceTopic {
    SourceTopic {
        name: name.into(),
        source_topic_id: Uuid([222; 16]),
        partition_count,
        source_leader_epoch: LeaderEpoch(epoch),
        configs: Vec::new(),
        replication_factor: 1,
    }
}

/// Three brokers, and mirror `m` with these topics of two partitions.
fn mirroring(topics: &[&str]) -> TestCluster {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.succeed(&creation(&[]));
    assert_eq!(cluster.copy(topics.iter().map(|name| source(name, 2, 5)).collect()), []);
    cluster
}

impl TestCluster {
    fn mirror(&self) -> &MirrorRecord {
        self.image.mirrors().get("m").unwrap()
    }

    fn mirror_topic(&self, name: &str) -> &MirrorTopicRecord {
        self.image.mirrors().topic(self.image.topics().get(name).unwrap().id).unwrap()
    }

    /// Returns the response, and the events as text.
    fn manage(&mut self, request: &ManageMirrorRequest) -> (ManageMirrorResponse, Vec<String>) {
        let (mut events, before) = (Vec::new(), self.image.clone());
        let response = self.decide(|image, context| {
            let (decision, mut image) = (image.manage_mirror(request, context), image.clone());
            for record in &decision.records {
                if let Some(Event::Mirror(event)) = image.event(record) {
                    events.push(format!("{} {}", event.kind, event.description));
                }
                image.replay(record);
            }
            decision
        });
        assert!(self.image == before || response.error_code.is_none() && !request.validate_only);
        assert!(!format!("{response:?} {events:?}").contains(SECRET));
        self.check_mirrors();
        (response, events)
    }

    /// Returns the events.
    fn succeed(&mut self, request: &ManageMirrorRequest) -> Vec<String> {
        let (response, events) = self.manage(request);
        assert_eq!(response.error_code, ErrorCode::None, "{response:?}");
        let mirror = self.image.mirrors().get(&request.name);
        assert_eq!(response.mirror_epoch, mirror.map_or(-1, |mirror| mirror.epoch));
        events
    }

    #[track_caller]
    fn refuse(&mut self, request: &ManageMirrorRequest, error: ErrorCode, words: &str) {
        let (response, _) = self.manage(request);
        let has_words = response.error_message.as_ref().is_some_and(|it| it.contains(words));
        assert!(response.error_code == error && has_words, "{words}: {response:?}");
    }

    /// An update without changes.
    fn update_of(&self, name: &str) -> UpdateMirrorRequest {
        let mirror = self.image.mirrors().get(name);
        let (mirror_id, mirror_epoch) = mirror.map(|it| (it.id, it.epoch)).unwrap_or_default();
        UpdateMirrorRequest { name: name.to_owned(), mirror_id, mirror_epoch, ..Default::default() }
    }

    /// Also checks that the request writes nothing when it is repeated.
    fn update(&mut self, request: &UpdateMirrorRequest) -> UpdateMirrorResponse {
        let response = self.decide(|image, cx| image.update_mirror(request, Timestamp(77), cx));
        self.check_mirrors();
        self.decide(|image, context| {
            let again = image.update_mirror(request, Timestamp(78), context);
            assert_eq!(again.records, []);
            again
        });
        response
    }

    /// Returns the errors of the refused topics.
    fn copy(&mut self, topics: Vec<SourceTopic>) -> Vec<ErrorCode> {
        let response = self.update(&UpdateMirrorRequest { topics, ..self.update_of("m") });
        assert_eq!(response.error_code, ErrorCode::None, "{response:?}");
        response.refused.iter().map(|topic| topic.error_code).collect()
    }

    fn complete(&mut self, topics: &[(&str, i32)]) -> ErrorCode {
        let promoted = topics.iter().filter_map(|&(name, partition_count)| {
            Some(PromotedTopic { topic_id: self.image.topics().get(name)?.id, partition_count })
        });
        let promoted = Some(promoted.collect());
        self.update(&UpdateMirrorRequest { promoted, ..self.update_of("m") }).error_code
    }

    fn delete_topic(&mut self, name: &str) {
        let request = DeleteTopicsRequest { topic_names: vec![name.into()], ..Default::default() };
        self.decide(|image, context| image.delete_topics(&request, context));
        self.check_mirrors();
    }

    fn check_mirrors(&self) {
        self.check();
        let (image, mirrors) = (&self.image, self.image.mirrors());
        for state in mirrors.topics() {
            let mut partitions = image.topics().by_id(state.topic_id).unwrap().partitions();
            assert!(partitions.all(|(_, it)| it.leader_epoch >= state.first_local_epoch));
            let mirror = mirrors.get(&state.mirror).filter(|it| it.id == state.mirror_id);
            assert!(state.is_stopped || mirror.is_some_and(|it| !it.is_stopped()), "{state:?}");
        }
        for mirror in mirrors.iter() {
            assert!(mirror.promotion.is_none() || !mirror.is_paused && !mirror.is_stopped());
            assert!(mirrors.copied_acls(mirror.id).all(|acl| image.acls().contains(acl)));
        }
        let mut rebuilt = ClusterImage::default();
        let snapshot = RecordBatch::pack(&image.to_records(), image.metadata_version());
        snapshot.unpack().unwrap().iter().for_each(|record| rebuilt.replay(record));
        assert!(rebuilt == *image);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn invariants_hold_for_any_sequence_of_mirror_requests(
        steps in prop::collection::vec((0..16_i8, 0..3_usize, 1..4_i32, 0..3_i32), 1..30),
    ) {
        let mut cluster = mirroring(&["a"]);
        for (kind, which, partitions, millions) in steps {
            let (before, name) = (cluster.image.clone(), ["a", "b", "c"][which]);
            match kind {
                CREATE | ALTER => drop(cluster.manage(&creation(&[]))),
                PROMOTE | FAIL_OVER => {
                    cluster.manage(&action(kind, [None, Some("a"), Some("[bc]")][which]));
                }
                ..=DELETE_WITH_TOPICS => drop(cluster.manage(&action(kind, None))),
                9 => cluster.delete_topic(name),
                10 => drop(cluster.complete(&[(name, partitions)])),
                11 if millions == 0 => cluster.fence(partitions),
                11 => cluster.unfence(partitions),
                _ => {
                    let topics = vec![source(name, partitions, millions * 1_000_000)];
                    cluster.update(&UpdateMirrorRequest { topics, ..cluster.update_of("m") });
                }
            }
            let (old, new) = (before.mirrors(), cluster.image.mirrors());
            let changed = before.delta(&cluster.image).mirror_topics;
            for id in old.topics().chain(new.topics()).map(|state| state.topic_id) {
                prop_assert_eq!(changed.contains(&id), old.topic(id) != new.topic(id));
                if let (Some(old), Some(new)) = (old.topic(id), new.topic(id)) {
                    prop_assert!(old == new || !old.is_stopped, "a stopped topic has changed");
                    prop_assert!(old.first_local_epoch <= new.first_local_epoch);
                }
            }
            if let (Some(old), Some(new)) = (old.get("m"), new.get("m")) {
                prop_assert!(old == new || old.epoch < new.epoch);
            }
        }
    }
}
