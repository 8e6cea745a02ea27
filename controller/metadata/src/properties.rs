//! Property test over random request sequences. It checks the ISR, ELR and epoch invariants, the
//! uniqueness of ids, which replicas are elected, that reassignments lower no durability, and that snapshots and deltas are lossless.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use protocol::{
    BrokerEpoch, BrokerId, DirectoryId, ErrorCode, PartitionEpoch, PartitionIndex, TopicId,
    TopicName,
    api::{
        allocate_producer_ids::AllocateProducerIdsRequest,
        alter_partition::{
            AlterPartitionPartition, AlterPartitionRequest, AlterPartitionTopic, BrokerState,
        },
        broker_registration::BrokerRegistrationRequest,
        create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic},
        create_topics::CreateTopicsRequest,
        delete_topics::DeleteTopicsRequest,
        elect_leaders::{ElectLeadersRequest, ElectLeadersTopic},
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest, SET,
        },
        manage_trash::{ManageTrashRequest, UNDELETE},
    },
};

use crate::{
    BrokerRegistration, Change, ClusterImage, ConfigResource, DeletedTopic, Delta,
    LeaderRecoveryState, Partition, Topic,
    config::Overrides,
    test_cluster::{TestCluster, directory, no_full_dirs, topic},
};

mod reassignments;

const BROKERS: i32 = 4;
/// The maximum number of log directories per broker.
const DIRECTORIES: u8 = 3;
const TOPICS: [&str; 3] = ["a", "b.c", "b_c"];
const FIRST: PartitionIndex = PartitionIndex(0);

/// A random operation on the cluster. Brokers and topics come from small sets, so that requests
/// often conflict or refer to something that does not exist.
#[derive(Clone, Debug)]
enum Event {
    Restart {
        broker: i32,
        clean: bool,
        directories: Vec<u8>,
    },
    Heartbeat {
        broker: i32,
        want_fence: bool,
        want_shut_down: bool,
        stale: bool,
    },
    Fence(i32),
    /// A log directory fails, if the broker has it.
    Fail {
        broker: i32,
        directory: u8,
    },
    /// The broker assigns its replica of partition 0 to this directory, which it may no longer
    /// have.
    Assign {
        broker: i32,
        topic: usize,
        directory: u8,
    },
    Unregister(i32),
    Create {
        topic: usize,
        partitions: i32,
        replication_factor: i16,
        validate_only: bool,
    },
    Grow {
        topic: usize,
        partitions: i32,
    },
    Delete(usize),
    /// Undeletes the latest deletion of `topic`, under the name `name`.
    Undelete {
        topic: usize,
        name: usize,
        replace: bool,
    },
    /// This many hours pass, and the trash expires.
    Expire(i64),
    MinInsync {
        topic: usize,
        min: i32,
    },
    Unclean {
        topic: usize,
        enable: bool,
    },
    /// The leader of partition 0 proposes an ISR. `members` has one bit per broker.
    Alter {
        topic: usize,
        members: u8,
        stale: bool,
        recovered: bool,
    },
    Elect {
        topic: usize,
        unclean: bool,
    },
    Balance,
    ProducerIds(i32),
    /// Sets the target of partition 0, or cancels its reassignment.
    Reassign {
        topic: usize,
        target: Option<Vec<i32>>,
    },
}

fn event() -> impl Strategy<Value = Event> {
    let broker = || 1..=BROKERS;
    let which = || 0..TOPICS.len();
    let directory = || 1..=DIRECTORIES;
    let directories = || {
        let numbers = (1..=DIRECTORIES).collect::<Vec<_>>();
        prop::sample::subsequence(numbers, 1..=usize::from(DIRECTORIES))
    };
    prop_oneof![
        3 => (broker(), any::<bool>(), directories()).prop_map(
            |(broker, clean, directories)| Event::Restart { broker, clean, directories }
        ),
        6 => (broker(), prop::bool::weighted(0.1), prop::bool::weighted(0.1), any::<bool>())
            .prop_map(|(broker, want_fence, want_shut_down, stale)| Event::Heartbeat {
                broker, want_fence, want_shut_down, stale,
            }),
        3 => broker().prop_map(Event::Fence),
        1 => (broker(), directory())
            .prop_map(|(broker, directory)| Event::Fail { broker, directory }),
        4 => (broker(), which(), directory()).prop_map(
            |(broker, topic, directory)| Event::Assign { broker, topic, directory }
        ),
        1 => broker().prop_map(Event::Unregister),
        3 => (which(), -1..5_i32, -1..5_i16, prop::bool::weighted(0.2)).prop_map(
            |(topic, partitions, replication_factor, validate_only)| Event::Create {
                topic, partitions, replication_factor, validate_only,
            }
        ),
        1 => (which(), 0..8_i32).prop_map(|(topic, partitions)| Event::Grow { topic, partitions }),
        2 => which().prop_map(Event::Delete),
        3 => (which(), which(), any::<bool>())
            .prop_map(|(topic, name, replace)| Event::Undelete { topic, name, replace }),
        1 => (0..30_i64).prop_map(Event::Expire),
        1 => (which(), 0..4_i32).prop_map(|(topic, min)| Event::MinInsync { topic, min }),
        1 => (which(), any::<bool>()).prop_map(|(topic, enable)| Event::Unclean { topic, enable }),
        6 => (which(), any::<u8>(), prop::bool::weighted(0.1), any::<bool>()).prop_map(
            |(topic, members, stale, recovered)| Event::Alter { topic, members, stale, recovered }
        ),
        2 => (which(), any::<bool>()).prop_map(|(topic, unclean)| Event::Elect { topic, unclean }),
        1 => Just(Event::Balance),
        5 => (which(), prop::option::weighted(0.75, prop::collection::vec(broker(), 1..4)))
            .prop_map(|(topic, target)| Event::Reassign { topic, target }),
        1 => broker().prop_map(Event::ProducerIds),
    ]
}

/// The broker epochs, deleted topic ids and producer ids observed during a run.
#[derive(Default)]
struct History {
    epochs: BTreeSet<BrokerEpoch>,
    deleted_topics: BTreeSet<TopicId>,
    blocks: BTreeSet<i64>,
}

impl History {
    fn apply(&mut self, cluster: &mut TestCluster, event: Event) {
        match event {
            Event::Restart { broker, clean, directories } => {
                let previous = if clean { cluster.epoch(broker) } else { BrokerEpoch(-1) };
                let log_dirs = directories.iter().map(|number| directory(broker, *number));
                let request = BrokerRegistrationRequest {
                    previous_broker_epoch: previous,
                    log_dirs: log_dirs.collect(),
                    ..cluster.registration(broker)
                };
                let response = cluster
                    .decide(|image, context| image.register_broker(&request, false, context));
                assert_eq!(
                    response.error_code,
                    ErrorCode::None,
                    "the previous session has expired"
                );
                assert!(self.epochs.insert(cluster.epoch(broker)), "broker epoch reused");
                assert_eq!(
                    self.epochs.last(),
                    Some(&cluster.epoch(broker)),
                    "broker epochs must increase"
                );
            }
            Event::Heartbeat { broker, want_fence, want_shut_down, stale } => {
                cluster.heartbeat(broker, |request| {
                    request.want_fence = want_fence;
                    request.want_shut_down = want_shut_down;
                    if stale {
                        request.current_metadata_offset.0 -= 3;
                    }
                });
            }
            Event::Fence(broker) => cluster.fence(broker),
            Event::Fail { broker, directory: number } => {
                let failed = directory(broker, number);
                cluster.heartbeat(broker, |request| request.offline_log_dirs = vec![failed]);
            }
            Event::Assign { broker, topic, directory: number } => {
                assign(cluster, broker, TOPICS[topic], directory(broker, number));
            }
            Event::Unregister(broker) => {
                let _ = cluster.decide(|image, context| {
                    image.unregister_broker(BrokerId(broker), context.settings)
                });
            }
            Event::Create { topic: which, partitions, replication_factor, validate_only } => {
                let topics = vec![topic(TOPICS[which], partitions, replication_factor, &[])];
                let request = CreateTopicsRequest { topics, validate_only, ..Default::default() };
                cluster.decide(|image, context| {
                    let decision = image.create_topics(&request, context);
                    assert!(!validate_only || decision.records.is_empty());
                    decision
                });
            }
            Event::Grow { topic, partitions } => {
                let name = TOPICS[topic].into();
                let topics =
                    vec![CreatePartitionsTopic { name, count: partitions, assignments: None }];
                let request = CreatePartitionsRequest { topics, ..Default::default() };
                cluster.decide(|image, _| image.create_partitions(&request));
            }
            Event::Delete(topic) => {
                self.deleted_topics
                    .extend(cluster.image.topics().get(TOPICS[topic]).map(|topic| topic.id));
                let topic_names = vec![TOPICS[topic].into()];
                let request = DeleteTopicsRequest { topic_names, ..Default::default() };
                cluster.decide(|image, context| image.delete_topics(&request, context));
            }
            Event::Undelete { topic, name, replace } => {
                let deleted = cluster.image.deleted_topics().by_name(TOPICS[topic]).next();
                let request = ManageTrashRequest {
                    action: UNDELETE,
                    topic_ids: Vec::from_iter(deleted.map(|topic| topic.id)),
                    name: Some(TOPICS[name].into()),
                    replace,
                    ..Default::default()
                };
                let response =
                    cluster.decide(|image, context| image.manage_trash(&request, context));
                self.deleted_topics.remove(&response.topic_id);
            }
            Event::Expire(hours) => {
                cluster.now.0 += hours * 60 * 60 * 1000;
                cluster.decide(|image, context| {
                    image.expire_trash(context.now, context.now, context.settings)
                });
            }
            Event::MinInsync { topic, min } => {
                set(cluster, topic, "min.insync.replicas", min.to_string());
            }
            Event::Unclean { topic, enable } => {
                set(cluster, topic, "unclean.leader.election.enable", enable.to_string());
            }
            Event::Alter { topic, members, stale, recovered } => {
                alter(cluster, TOPICS[topic], members, stale, recovered);
            }
            Event::Elect { topic, unclean } => {
                let topic =
                    ElectLeadersTopic { topic: TOPICS[topic].into(), partitions: vec![FIRST] };
                let request = ElectLeadersRequest {
                    election_type: i8::from(unclean),
                    topic_partitions: Some(vec![topic]),
                    ..Default::default()
                };
                cluster.decide(|image, context| {
                    image.elect_leaders(&request, &Default::default(), context.settings)
                });
            }
            Event::Balance => {
                cluster.decide(|image, context| {
                    image.balance_leaders(context.settings, &no_full_dirs(BROKERS))
                });
            }
            Event::Reassign { topic, target } => {
                reassignments::reassign(cluster, TOPICS[topic], target.as_deref());
            }
            Event::ProducerIds(broker) => {
                let request = AllocateProducerIdsRequest {
                    broker_id: BrokerId(broker),
                    broker_epoch: cluster.epoch(broker),
                };
                // No gap, so that an overlap would show.
                let random = protocol::Uuid::ZERO;
                let block =
                    cluster.decide(|image, _| image.allocate_producer_ids(&request, random));
                if block.error_code.is_none() {
                    let ids = (0..i64::from(block.producer_id_len))
                        .map(|id| block.producer_id_start.0 + id);
                    ids.for_each(|id| {
                        assert!(self.blocks.insert(id), "producer id blocks overlap")
                    });
                }
            }
        }
        let topics = cluster.image.topics();
        for id in &self.deleted_topics {
            assert_eq!(topics.by_id(*id), None, "topic id reused");
        }
        for deleted in cluster.image.deleted_topics().iter() {
            assert_eq!(topics.by_id(deleted.id), None, "a deleted topic exists");
        }
    }
}

/// Assigns the broker's replica of partition 0 to a directory.
fn assign(cluster: &mut TestCluster, broker: i32, name: &str, directory: DirectoryId) {
    let Some(topic) = cluster.image.topics().get(name) else { return };
    let assignments = BTreeMap::from([((topic.id, FIRST), directory)]);
    let (id, epoch) = (BrokerId(broker), cluster.epoch(broker));
    let was_removing = cluster.partition(name, FIRST.0).removing_replicas.contains(&id);
    let responses = cluster.decide(|image, context| {
        image.assign_directories(id, epoch, &assignments, context.settings)
    });
    if responses == Ok(vec![ErrorCode::None]) {
        // The election that follows may complete a reassignment.
        let after = cluster.partition(name, FIRST.0);
        let is_removed = was_removing && !after.is_reassigning();
        assert_eq!(after.directory(id), (!is_removed).then_some(directory));
    }
}

fn set(cluster: &mut TestCluster, topic: usize, key: &str, value: String) {
    let change =
        AlterableConfig { name: key.to_owned(), config_operation: SET, value: Some(value) };
    let resource = AlterConfigsResource {
        resource_type: 2,
        resource_name: TOPICS[topic].to_owned(),
        configs: vec![change],
    };
    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    cluster.decide(|image, context| image.incremental_alter_configs(&request, context.settings));
}

/// Sends AlterPartition from the leader of partition 0, with the current partition epoch or, if
/// `stale`, the previous one.
fn alter(cluster: &mut TestCluster, name: &str, members: u8, stale: bool, recovered: bool) {
    let Some(topic) = cluster.image.topics().get(name) else { return };
    let topic_id = topic.id;
    let partition = topic.partition(FIRST).expect("a topic has a partition").clone();
    let Some(leader) = partition.leader else { return };
    let is_member = |id: &BrokerId| *id == leader || members & (1 << id.0) != 0;
    let state = |id: &BrokerId| BrokerState { broker_id: *id, broker_epoch: cluster.epoch(id.0) };
    let was = i8::from(partition.leader_recovery_state);
    let wanted = AlterPartitionPartition {
        partition_index: FIRST,
        leader_epoch: partition.leader_epoch,
        partition_epoch: PartitionEpoch(partition.partition_epoch.0 - i32::from(stale)),
        leader_recovery_state: if recovered { 0 } else { was },
        new_isr_with_epochs: partition
            .replicas
            .iter()
            .filter(|id| is_member(id))
            .map(state)
            .collect(),
        ..Default::default()
    };
    let request = AlterPartitionRequest {
        broker_id: leader,
        broker_epoch: cluster.epoch(leader.0),
        topics: vec![AlterPartitionTopic { topic_id, partitions: vec![wanted] }],
    };
    let response =
        cluster.decide(|image, context| image.alter_partition(&request, 3, context.settings));
    let result = &response.topics[0].partitions[0];
    assert!(!stale || result.error_code == ErrorCode::InvalidUpdateVersion);
    let after = cluster.partition(name, FIRST.0);
    // The completion of a reassignment follows the state in the response.
    if result.error_code.is_none() && after.is_reassigning() == partition.is_reassigning() {
        assert_eq!(
            (result.leader_epoch, result.partition_epoch, &result.isr),
            (after.leader_epoch, after.partition_epoch, &after.isr),
            "the response must match the new state"
        );
    }
}

/// Checks that a leader from outside the ISR and ELR is elected only if the topic or the request
/// allows unclean election, or as the last known leader (KIP-966).
fn check_elections(older: &ClusterImage, newer: &ClusterImage, event: &Event) {
    for topic in newer.topics().iter() {
        // A configuration change takes effect in the same decision.
        let key = "unclean.leader.election.enable";
        let configs = newer.configs().of(&ConfigResource::topic(topic.name.as_str()));
        let is_allowed = configs.get(key).is_some_and(|value| value == "true")
            || matches!(event, Event::Elect { unclean: true, .. });
        for (index, after) in topic.partitions() {
            let Some(before) = older.topics().partition(topic.id, index) else { continue };
            let Some(leader) = after.leader.filter(|_| after.leader_epoch > before.leader_epoch)
            else {
                continue;
            };
            // An ISR expansion may complete a reassignment that makes the new member the leader.
            let has_joined =
                matches!(event, Event::Alter { members, .. } if members & (1 << leader.0) != 0);
            let is_clean =
                has_joined || before.isr.contains(&leader) || before.elr.contains(&leader);
            let no_clean_candidate = before.isr.is_empty() && before.elr.is_empty();
            // When a replica restarts with an empty log, the other replicas take its place as last
            // known leader.
            let led_last =
                before.last_known_elr.contains(&leader) || matches!(event, Event::Assign { .. });
            assert!(
                is_clean || is_allowed || (no_clean_candidate && led_last),
                "{event:?} elects {leader}: {before:?} {after:?}"
            );
            if !is_clean {
                let recovering = LeaderRecoveryState::Recovering;
                assert_eq!(after.leader_recovery_state, recovering, "{before:?} {after:?}");
                assert_eq!(after.isr, [leader], "{before:?} {after:?}");
            }
        }
    }
}

/// Checks that every ISR member is in an online or unassigned directory.
fn check_directories(image: &ClusterImage) {
    for (index, partition) in image.topics().iter().flat_map(Topic::partitions) {
        for id in &partition.isr {
            let directory = partition.directory(*id).expect("an ISR member is a replica");
            let broker = image.brokers().get(*id).expect("an ISR member is registered");
            assert!(
                broker.has_online(directory),
                "partition {index} has an ISR member in an offline directory: {partition:?}"
            );
        }
    }
}

/// Checks that each change bumps the partition epoch by one, and each leader change the leader
/// epoch. An election that follows a directory assignment is a separate change.
fn check_epochs(older: &ClusterImage, newer: &ClusterImage, event: &Event) {
    // A rejected AlterPartition may bump the partition epoch, to make its duplicates stale.
    let rejections = i32::from(matches!(event, Event::Alter { .. }));
    for topic in newer.topics().iter() {
        for (index, after) in topic.partitions() {
            let Some(before) = older.topics().partition(topic.id, index) else { continue };
            if reassignments::takes_a_step(before, after) {
                continue;
            }
            let changes = after.partition_epoch.0 - before.partition_epoch.0;
            let elections = after.leader_epoch.0 - before.leader_epoch.0;
            let moves = i32::from(before.directories != after.directories);
            let others = i32::from(after_without_moves(before, after) != *before);
            // An unregistration may name the last known leader in a record of its own.
            let has_new_last_known = before.last_known_elr != after.last_known_elr;
            let naming = i32::from(matches!(event, Event::Unregister(_)) && has_new_last_known);
            // The ELR changes for a replica that restarts empty are part of the record that assigns
            // its directory.
            assert!(
                (moves.max(others)..=rejections.max(moves + others + naming)).contains(&changes),
                "unexpected number of partition epoch bumps: {event:?} {before:?} {after:?}"
            );
            assert_eq!(elections, i32::from(before.leader != after.leader), "{before:?} {after:?}");
        }
    }
}

/// The new partition state without the directory changes and the partition epoch bump.
fn after_without_moves(before: &Partition, after: &Partition) -> Partition {
    Partition {
        directories: before.directories.clone(),
        partition_epoch: before.partition_epoch,
        ..after.clone()
    }
}

/// A flat model of an image, to which deltas are applied.
#[derive(Debug, PartialEq)]
struct ImageModel {
    brokers: BTreeMap<BrokerId, BrokerRegistration>,
    topics: BTreeMap<TopicId, (TopicName, BTreeMap<PartitionIndex, Partition>)>,
    configs: BTreeMap<ConfigResource, Overrides>,
    deleted_topics: BTreeMap<TopicId, DeletedTopic>,
}

impl ImageModel {
    fn of(image: &ClusterImage) -> Self {
        let topics = image.topics().iter().map(|topic| {
            let partitions = topic.partitions().map(|(index, p)| (index, p.clone())).collect();
            (topic.id, (topic.name.clone(), partitions))
        });
        let configs = image.configs();
        let deleted = image.deleted_topics().iter().map(|topic| (topic.id, topic.clone()));
        Self {
            deleted_topics: deleted.collect(),
            brokers: image.brokers().iter().map(|broker| (broker.id, broker.clone())).collect(),
            topics: topics.collect(),
            configs: configs.resources().map(|r| (r.clone(), configs.of(r).clone())).collect(),
        }
    }

    fn apply(&mut self, delta: Delta, newer: &ClusterImage) {
        for id in delta.deleted_topics {
            self.deleted_topics.remove(&id);
            let changed = newer.deleted_topics().by_id(id).cloned();
            self.deleted_topics.extend(changed.map(|topic| (id, topic)));
        }
        for (id, change) in delta.brokers {
            match change {
                Change::Set(broker) => drop(self.brokers.insert(id, (*broker).clone())),
                Change::Removed => drop(self.brokers.remove(&id)),
            }
        }
        for id in delta.removed_topics.keys() {
            self.topics.remove(id).expect("a removed topic existed before");
        }
        for (id, change) in delta.topics {
            let topic = self.topics.entry(id);
            let (_, partitions) =
                topic.or_insert_with(|| (change.topic.name.clone(), BTreeMap::new()));
            for (index, change) in change.partitions {
                let before = partitions.insert(index, (*change.newer).clone());
                assert_eq!(before.as_ref(), change.older.as_deref());
            }
        }
        for (resource, values) in delta.configs {
            if values.is_empty() {
                self.configs.remove(&resource);
            } else {
                self.configs.insert(resource, values);
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn invariants_hold_for_any_request_sequence(
        events in proptest::collection::vec(event(), 1..80),
        checkpoint in 0_usize..80,
    ) {
        let mut cluster = TestCluster::with_brokers(BROKERS - 1);
        let mut history = History::default();
        let mut checkpointed = cluster.image.clone();
        for (step, event) in events.into_iter().enumerate() {
            let before = cluster.image.clone();
            if step == checkpoint {
                checkpointed = before.clone();
            }
            history.apply(&mut cluster, event.clone());
            cluster.check();
            check_directories(&cluster.image);
            check_epochs(&before, &cluster.image, &event);
            check_elections(&before, &cluster.image, &event);
            reassignments::check(&before, &cluster);
        }

        let mut rebuilt = ClusterImage::default();
        cluster.image.to_records().iter().for_each(|record| rebuilt.replay(record));
        prop_assert_eq!(&rebuilt, &cluster.image);
        prop_assert_eq!(rebuilt.digest(), cluster.image.digest());

        // An image rebuilt from a snapshot shares no memory with the older one, but must yield the
        // same delta.
        let delta = checkpointed.delta(&cluster.image);
        prop_assert_eq!(&delta, &checkpointed.delta(&rebuilt));
        let mut model = ImageModel::of(&checkpointed);
        model.apply(delta, &cluster.image);
        prop_assert_eq!(model, ImageModel::of(&cluster.image));
    }
}
