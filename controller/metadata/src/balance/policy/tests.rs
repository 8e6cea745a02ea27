//! The policy against a real image, one step for each second.

use protocol::{BrokerEpoch, api::broker_registration::BrokerRegistrationRequest};

use super::*;
use crate::{
    FullLogDirs,
    record::PartitionChangeRecord,
    test_cluster::{TestCluster, brokers},
};

const SETTLE: u64 = 10;
const GONE: u64 = 100;
const GIB: u64 = 1 << 30;

const CONFIG: BalancerConfig = BalancerConfig {
    mode: BalancerMode::Full,
    gone_after: Some(Duration::from_secs(GONE)),
    settle_time: Duration::from_secs(SETTLE),
    moves_per_broker_max: 2,
};

struct Fixture {
    cluster: TestCluster,
    balancer: Balancer,
    mode: BalancerMode,
    usage: DiskUsage,
    seconds: u64,
    status: BalancerStatus,
    /// Whether replicas on active brokers catch up after each step.
    catches_up: bool,
}

impl Fixture {
    /// One broker for each rack character, and 12 partitions with 3 replicas on the first `ring`.
    fn new(racks: &str, ring: i32) -> Self {
        let mut fixture = Self {
            cluster: TestCluster::empty(),
            balancer: Balancer::default(),
            mode: CONFIG.mode,
            usage: DiskUsage::default(),
            seconds: 0,
            status: BalancerStatus::default(),
            catches_up: true,
        };
        (1..).zip(racks.chars()).for_each(|(id, rack)| fixture.join(id, rack));
        let replicas: Vec<_> = (0..12).map(|at| [0, 1, 2].map(|it| (at + it) % ring + 1)).collect();
        let replicas: Vec<&[i32]> = replicas.iter().map(|it| &it[..]).collect();
        fixture.cluster.create_with("t", &replicas, &[("min.insync.replicas", "2")]);
        fixture
    }

    fn join(&mut self, id: i32, rack: char) {
        let request = BrokerRegistrationRequest {
            rack: (rack != '-').then(|| rack.to_string()),
            previous_broker_epoch: self.cluster.epoch(id),
            ..self.cluster.registration(id)
        };
        let response =
            self.cluster.decide(|image, context| image.register_broker(&request, false, context));
        assert!(response.broker_epoch > BrokerEpoch(-1));
        self.cluster.unfence(id);
        self.usage.free_bytes.insert(BrokerId(id), 1000 * GIB);
    }

    /// Runs for some seconds, and returns the number of reassignments started or amended.
    fn run(&mut self, seconds: u64) -> usize {
        (0..seconds).map(|_| self.step()).sum()
    }

    fn step(&mut self) -> usize {
        let (image, now) =
            (Arc::new(self.cluster.image.clone()), Duration::from_secs(self.seconds));
        let config = BalancerConfig { mode: self.mode, ..CONFIG };
        let actions = self.balancer.step(&image, &self.usage, &config, now);
        let count = self.start(&actions);
        self.status = actions.status;
        self.seconds += 1;
        if self.catches_up {
            self.catch_up();
        }
        count
    }

    fn start(&mut self, actions: &Actions) -> usize {
        let started = self.cluster.decide(|image, context| {
            image.start_moves(actions, &self.usage, &FullLogDirs::new(), context.settings)
        });
        assert_eq!(started.refusal, None);
        self.cluster.check();
        started.count
    }

    /// Starts or completes a reassignment as an operator would.
    fn reassign(&mut self, index: i32, to: Vec<BrokerId>) {
        let partition = self.cluster.partition("t", index);
        let name = TopicPartition { topic: "t".into(), partition: protocol::PartitionIndex(index) };
        let from = partition.replicas.clone();
        let moves = vec![Move { partition: name, from, to, bytes: 0, reason: MoveReason::Balance }];
        self.start(&match partition.is_reassigning() {
            true => Actions { amend: moves, ..Actions::default() },
            false => Actions { start: moves, ..Actions::default() },
        });
    }

    fn catch_up(&mut self) {
        let image = self.cluster.image.clone();
        let topic = image.topics().get("t").unwrap();
        for (index, partition) in topic.partitions().filter(|(_, it)| it.leader.is_some()) {
            let mut isr = partition.replicas.clone();
            isr.retain(|id| image.brokers().is_active(*id));
            let elr = (isr.len() >= 2).then(Vec::new);
            let (topic_id, isr) = (topic.id, Some(isr));
            let change = PartitionChangeRecord {
                topic_id,
                partition: index,
                isr,
                elr,
                ..Default::default()
            };
            self.cluster.commit(vec![change.into()]);
            if partition.is_reassigning() {
                self.reassign(index.0, partition.target_replicas().collect());
            }
        }
    }

    fn replicas_on(&self, id: i32) -> usize {
        (0..12)
            .filter(|it| self.cluster.partition("t", *it).replicas.contains(&BrokerId(id)))
            .count()
    }

    #[track_caller]
    fn assert_status(&self, state: BalancerState, reason: &str) {
        assert!(
            self.status.state == state && self.status.reason.contains(reason),
            "{:?}",
            self.status
        );
    }
}

#[test]
fn new_broker_is_filled_after_the_settle_time_and_then_nothing_moves() {
    let mut fixture = Fixture::new("---", 3);
    assert_eq!(fixture.run(3 * SETTLE), 0);
    fixture.join(4, '-');
    assert_eq!(fixture.run(SETTLE), 0);
    fixture.assert_status(BalancerState::Waiting, "settle.ms");
    fixture.run(SETTLE);
    assert_eq!([1, 2, 3, 4].map(|id| fixture.replicas_on(id)), [9; 4]);
    assert_eq!(fixture.run(70 * SETTLE), 0);
    fixture.assert_status(BalancerState::Idle, "");
}

#[test]
fn broker_copies_a_limited_number_of_partitions_at_once() {
    let mut fixture = Fixture::new("----", 3);
    fixture.catches_up = false;
    fixture.run(3 * SETTLE);
    assert_eq!(fixture.replicas_on(4), CONFIG.moves_per_broker_max);
    fixture.assert_status(BalancerState::Balancing, "");
}

#[test]
fn rolling_restart_moves_nothing_even_in_an_uneven_cluster() {
    let mut fixture = Fixture::new("-----", 4);
    for id in [1, 2, 3, 4, 1] {
        fixture.cluster.fence(id);
        assert_eq!(fixture.run(GONE - 1), 0);
        fixture.assert_status(BalancerState::Waiting, &format!("broker {id} is down"));
        fixture.join(id, '-');
        assert_eq!(fixture.run(SETTLE - 1), 0);
    }
}

#[test]
fn gone_broker_is_replaced_and_a_failover_restarts_its_timer() {
    let mut fixture = Fixture::new("----", 4);
    fixture.cluster.fence(4);
    assert_eq!(fixture.run(GONE - 1), 0);
    fixture.balancer = Balancer::default();
    assert_eq!(fixture.run(GONE), 0);
    fixture.run(2);
    fixture.assert_status(BalancerState::Repairing, "broker 4");
    fixture.run(2 * SETTLE);
    assert_eq!([1, 2, 3, 4].map(|id| fixture.replicas_on(id)), [12, 12, 12, 0]);
    fixture.assert_status(BalancerState::Idle, "");
}

#[test]
fn default_mode_rebuilds_a_gone_broker_and_evens_out_nothing() {
    let mut fixture = Fixture { mode: BalancerMode::Repair, ..Fixture::new("----", 3) };
    assert_eq!(fixture.run(GONE), 0);
    fixture.assert_status(BalancerState::RepairOnly, "");

    fixture.cluster.fence(3);
    assert_eq!(fixture.run(GONE), 0);
    fixture.run(3 * SETTLE);
    assert_eq!([3, 4].map(|id| fixture.replicas_on(id)), [0, 12]);

    fixture.join(3, '-');
    assert_eq!(fixture.run(GONE), 0);
    fixture.assert_status(BalancerState::RepairOnly, "");
}

#[test]
fn default_mode_does_not_fill_a_disk() {
    for (free_gib, rebuilt) in [(125, 11), (140, 12)] {
        let mut fixture = Fixture { mode: BalancerMode::Repair, ..Fixture::new("----", 3) };
        let topic_id = fixture.cluster.image.topics().get("t").unwrap().id;
        for index in (0..12).map(protocol::PartitionIndex) {
            fixture.usage.partition_bytes.insert((topic_id, index), 10 * GIB);
        }

        fixture.cluster.fence(3);
        for _ in 0..GONE + 5 * SETTLE {
            let used_gib = 10 * u64::try_from(fixture.replicas_on(4)).unwrap();
            fixture.usage.free_bytes.insert(BrokerId(4), (free_gib - used_gib) * GIB);
            fixture.step();
        }
        assert_eq!(fixture.replicas_on(4), rebuilt, "{free_gib} GiB");
    }
}

#[test]
fn only_copy_stays_on_its_gone_broker() {
    let mut fixture = Fixture { mode: BalancerMode::Repair, ..Fixture::new("----", 3) };
    fixture.cluster.create_on("single", &[&[4]]);
    fixture.cluster.fence(4);

    assert_eq!(fixture.run(2 * GONE), 0);
    assert_eq!(fixture.status.state, BalancerState::Blocked);
    assert_eq!(fixture.cluster.partition("single", 0).replicas, brokers(&[4]));
}

#[test]
fn repair_waits_for_a_replacement_broker() {
    let mut fixture = Fixture::new("---", 3);
    fixture.cluster.decide(|image, it| image.unregister_broker(BrokerId(3), it.settings)).unwrap();
    assert_eq!(fixture.run(2 * GONE), 0);
    fixture.assert_status(BalancerState::Blocked, "too few brokers");
    assert_eq!(fixture.status.blocked_replicas, 12);
    fixture.join(4, '-');
    fixture.run(SETTLE);
    assert_eq!([3, 4].map(|id| fixture.replicas_on(id)), [0, 12]);
}

#[test]
fn outage_of_a_rack_or_of_over_a_third_pauses_everything() {
    for (racks, reason) in [("-----", "2 of 5 brokers"), ("abcabd", "rack \"a\" is down")] {
        let mut fixture = Fixture::new(racks, 4);
        fixture.cluster.fence(1);
        fixture.cluster.fence(4);
        assert_eq!(fixture.run(3 * GONE), 0);
        fixture.assert_status(BalancerState::Paused, reason);
        fixture.join(4, racks.chars().nth(3).unwrap());
        assert_eq!(fixture.run(SETTLE - 1), 0);
        fixture.run(2 * SETTLE);
        assert_eq!(fixture.replicas_on(1), 0, "{racks}");
    }
}

#[test]
fn last_eligible_replica_is_kept() {
    let mut fixture = Fixture::new("----", 4);
    fixture.cluster.create_on("alone", &[&[4]]);
    fixture.cluster.fence(4);
    fixture.run(2 * GONE);
    assert_eq!(fixture.replicas_on(4), 0);
    assert_eq!(fixture.cluster.partition("alone", 0).replicas, brokers(&[4]));
    fixture.assert_status(BalancerState::Blocked, "alone-0 has no leader");
}

#[test]
fn reassignment_of_an_operator_is_left_alone_until_its_target_is_gone() {
    let mut fixture = Fixture::new("-----", 3);
    fixture.catches_up = false;
    fixture.reassign(0, brokers(&[1, 2, 4]));
    assert_eq!(fixture.run(2 * GONE), 0);
    fixture.assert_status(BalancerState::Waiting, "operator");
    fixture.cluster.fence(4);
    assert_eq!(fixture.run(GONE), 0);
    assert_eq!(fixture.run(1), 1);
    let partition = fixture.cluster.partition("t", 0);
    assert_eq!((&partition.replicas, partition.is_reassigning()), (&brokers(&[1, 2, 3]), false));
}

#[test]
fn planned_move_does_not_overwrite_a_later_change() {
    let mut fixture = Fixture::new("----", 3);
    fixture.run(SETTLE + 1);
    let start = fixture.balancer.queue.moves()[..1].to_vec();
    let reversed = start[0].from.iter().rev().copied().collect();
    fixture.reassign(start[0].partition.partition.0, reversed);
    assert_eq!(fixture.start(&Actions { start, ..Actions::default() }), 0);
}

#[test]
fn own_move_to_a_broker_that_has_filled_up_is_withdrawn() {
    let mut fixture = Fixture::new("----", 3);
    fixture.catches_up = false;
    fixture.run(2 * SETTLE);
    fixture.usage.free_bytes.insert(BrokerId(4), 0);
    fixture.run(3 * SETTLE);
    assert_eq!(fixture.replicas_on(4), 0);
}

#[test]
fn bytes_are_evened_rarely_however_sizes_change() {
    let mut fixture = Fixture::new("------", 6);
    let topic = fixture.cluster.image.topics().get("t").unwrap().id;
    let mut busy_times = Vec::new();
    for round in 0..130 {
        // The partitions on one broker are always the large ones.
        for index in 0..12 {
            let is_large = fixture.cluster.partition("t", index).replicas.contains(&BrokerId(1));
            let key = (topic, protocol::PartitionIndex(index));
            fixture.usage.partition_bytes.insert(key, if is_large { 20 * GIB } else { GIB });
        }
        if fixture.run(SETTLE) > 0 {
            busy_times.push(round / SETTLE_TIMES_PER_BYTES_PLAN);
        }
    }
    assert!(busy_times.len() <= 4, "{busy_times:?}");
    busy_times.dedup();
    assert_eq!(busy_times, [1, 2]);
}
