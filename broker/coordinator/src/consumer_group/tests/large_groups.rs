//! Tests of the work that the members of a large group cause.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use protocol::{ErrorCode, TopicId, TopicName, group_record::CoordinatorRecord};

use super::SECOND;
use crate::{
    Topic, Topics,
    scenario::{ClassicConsumer, Cluster, Consumer, Scenario},
};

const MEMBERS: usize = 100;
const TOPICS: usize = 50;
const PARTITIONS_PER_MEMBER: usize = 12;

/// The members that get an assignment each, before the group is large.
const FIRST_MEMBERS: usize = 17;

/// Counts the lookups of topics.
#[derive(Debug)]
struct CountedTopics {
    cluster: Cluster,
    lookups: AtomicUsize,
}

impl CountedTopics {
    fn install(group: &mut Scenario) -> Arc<Self> {
        let topics =
            Arc::new(Self { cluster: group.cluster.clone(), lookups: AtomicUsize::new(0) });
        group.groups.topics_changed(Arc::<Self>::clone(&topics));
        topics
    }

    /// The lookups since the last call.
    fn take_lookups(&self) -> usize {
        self.lookups.swap(0, Ordering::Relaxed)
    }
}

impl Topics for CountedTopics {
    fn version(&self) -> i64 {
        self.cluster.version()
    }

    fn by_name(&self, name: &TopicName) -> Option<Topic> {
        self.lookups.fetch_add(1, Ordering::Relaxed);
        self.cluster.by_name(name)
    }

    fn by_id(&self, id: TopicId) -> Option<Topic> {
        self.cluster.by_id(id)
    }

    fn names(&self) -> Box<dyn Iterator<Item = &TopicName> + '_> {
        self.cluster.names()
    }
}

/// A coordinator, and members that subscribe to all its topics but have not joined.
fn deployment() -> (Scenario, Vec<Consumer>) {
    let names: Vec<String> = (0..TOPICS).map(|number| format!("topic-{number}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let partitions = i32::try_from(MEMBERS * PARTITIONS_PER_MEMBER / TOPICS).unwrap();

    let mut group = Scenario::new();
    for name in &names {
        group.set_topic(name, partitions);
    }
    let member = |number: usize| Consumer::new(&format!("m{number}")).with_topics(&names);
    (group, (0..MEMBERS).map(member).collect())
}

fn heartbeat_all(group: &mut Scenario, members: &mut [Consumer]) {
    for member in members {
        assert_eq!(group.consumer_heartbeat(member), ErrorCode::None);
    }
}

/// Sends a heartbeat with every field, and returns the interval in its response.
fn full_heartbeat(group: &mut Scenario, member: &mut Consumer) -> i32 {
    let request_id = group.send_heartbeat(1, &member.full_request());
    let response = group.take_heartbeat_response(request_id).unwrap();
    assert_eq!(response.error_code, ErrorCode::None);

    member.apply_response(&response);
    response.heartbeat_interval_ms
}

fn settle(group: &mut Scenario, members: &mut [Consumer]) {
    group.advance_time(SECOND);
    group.reconcile(&mut members.iter_mut().collect::<Vec<_>>());
}

fn assignments(group: &Scenario) -> usize {
    let is_assignment = |record: &&CoordinatorRecord| {
        matches!(record, CoordinatorRecord::ConsumerGroupTargetAssignmentMetadata(..))
    };
    group.log.iter().filter(is_assignment).count()
}

#[test]
fn members_that_start_together_share_one_assignment() {
    let (mut group, mut members) = deployment();
    let intervals: Vec<i32> =
        members.iter_mut().map(|member| full_heartbeat(&mut group, member)).collect();
    assert_eq!(assignments(&group), FIRST_MEMBERS);
    assert_eq!((intervals[1], intervals[MEMBERS - 1]), (5000, 1000));

    settle(&mut group, &mut members);
    assert_eq!(assignments(&group), FIRST_MEMBERS + 1);
    assert!(members.iter().all(|member| member.owned.len() == PARTITIONS_PER_MEMBER));
    assert_eq!(full_heartbeat(&mut group, &mut members[MEMBERS - 1]), 5000);
}

#[test]
fn classic_members_that_start_together_share_one_assignment() {
    // More than the steps of a join with MEMBER_ID_REQUIRED, a sync and a heartbeat.
    const STEPS: usize = 10;
    let poll_all = |group: &mut Scenario, classic: &mut [ClassicConsumer]| {
        for consumer in classic {
            assert!((0..STEPS).any(|_| group.poll(consumer)), "the member keeps rejoining");
        }
    };

    let (mut group, mut members) = deployment();
    group.set_topic("orders", 3);
    heartbeat_all(&mut group, &mut members);
    settle(&mut group, &mut members);
    let before = assignments(&group);

    let mut classic = ["a", "b", "c"].map(ClassicConsumer::new);
    poll_all(&mut group, &mut classic);
    assert_eq!(assignments(&group), before);
    assert!(classic.iter().all(|consumer| consumer.owned.is_empty()));

    group.advance_time(SECOND);
    poll_all(&mut group, &mut classic);
    assert_eq!(assignments(&group), before + 1);
    assert!(classic.iter().all(|consumer| consumer.owned.len() == 1));
}

#[test]
fn join_and_leave_with_a_known_subscription_look_up_no_topic() {
    let (mut group, mut members) = deployment();
    let topics = CountedTopics::install(&mut group);
    let (first, rest) = members.split_at_mut(FIRST_MEMBERS);
    heartbeat_all(&mut group, first);
    topics.take_lookups();

    heartbeat_all(&mut group, rest);
    for member in &*rest {
        assert_eq!(group.leave_with_epoch(member, -1), ErrorCode::None);
    }
    assert_eq!(topics.take_lookups(), 0);
}

#[test]
fn change_of_the_metadata_looks_up_each_topic_once() {
    let (mut group, mut members) = deployment();
    heartbeat_all(&mut group, &mut members);
    settle(&mut group, &mut members);

    group.set_topic("unrelated", 1);
    let topics = CountedTopics::install(&mut group);
    heartbeat_all(&mut group, &mut members);
    assert_eq!(topics.take_lookups(), TOPICS);
}

#[test]
fn members_that_add_a_topic_together_share_one_assignment() {
    let (mut group, mut members) = deployment();
    heartbeat_all(&mut group, &mut members);
    settle(&mut group, &mut members);
    let before = assignments(&group);

    group.set_topic("new", i32::try_from(MEMBERS).unwrap());
    for member in &mut members {
        member.topics.push("new".into());
        full_heartbeat(&mut group, member);
    }
    settle(&mut group, &mut members);
    assert_eq!(assignments(&group), before + 1);
    assert!(members.iter().all(|member| member.owned.len() == PARTITIONS_PER_MEMBER + 1));
}

#[test]
fn heartbeat_resolves_only_its_members_pattern() {
    let mut group = Scenario::with_topics(&[("a1", 1), ("b1", 1)]);
    let mut a = Consumer::new("a").with_regex("a.*");
    let mut b = Consumer::new("b").with_regex("b.*");
    group.reconcile(&mut [&mut a, &mut b]);
    group.set_topic("b2", 1);
    group.advance_time(10 * SECOND);

    let before = group.log.len();
    group.consumer_heartbeat(&mut a);
    assert_eq!(group.log.len(), before + 1, "only the record of a's pattern is new");

    group.consumer_heartbeat(&mut b);
    assert_eq!(b.owned.len(), 2);
}
