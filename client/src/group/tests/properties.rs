//! Property test: the group consumes every record under any faults, and exactly once without
//! faults.

use proptest::prelude::*;
use tokio::runtime::Builder;

use super::*;

const PARTITIONS: i32 = 4;

#[derive(Clone, Debug)]
enum Step {
    Append(i32, i64),
    Poll(usize),
    Wait(u64),
    Join,
    /// A clean shutdown. The steps below are faults.
    Close(usize),
    Crash(usize),
    DropMembers,
    Down(u64),
}

fn step(has_faults: bool) -> impl Strategy<Value = Step> {
    let member = || 0..3_usize;
    let fault_weight = if has_faults { 1 } else { 0 };
    prop_oneof![
        4 => (0..PARTITIONS, 1..30_i64).prop_map(|(at, count)| Step::Append(at, count)),
        12 => member().prop_map(Step::Poll),
        2 => (0..40_u64).prop_map(Step::Wait),
        2 => Just(Step::Join),
        1 => member().prop_map(Step::Close),
        fault_weight => member().prop_map(Step::Crash),
        fault_weight => Just(Step::DropMembers),
        fault_weight => (0..20_u64).prop_map(Step::Down),
    ]
}

struct Harness {
    broker: FakeBroker,
    /// The options for new members, used in rotation.
    options: Vec<GroupOptions>,
    members: Vec<GroupConsumer>,
    ends: BTreeMap<TopicPartition, i64>,
    /// The next offset that no member has consumed.
    read: BTreeMap<TopicPartition, i64>,
    committed: BTreeMap<TopicPartition, i64>,
    has_faults: bool,
}

impl Harness {
    fn new(has_faults: bool, options: Vec<GroupOptions>) -> Self {
        let is_mixed = options.len() > 1;
        let zeros = || (0..PARTITIONS).map(|partition| (at(partition), 0)).collect();
        Self {
            broker: FakeBroker::with_topic("orders", PARTITIONS),
            options: options
                .into_iter()
                .map(|options| GroupOptions {
                    session_timeout: Duration::from_millis(500),
                    auto_commit: Some(Duration::from_millis(20)),
                    ..options
                })
                .collect(),
            members: Vec::new(),
            ends: zeros(),
            read: zeros(),
            committed: zeros(),
            // When the last consumer protocol member leaves a mixed group, a classic member with an
            // old epoch is fenced and resumes from its last commit, as in Kafka.
            has_faults: has_faults || is_mixed,
        }
    }

    async fn step(&mut self, step: Step) {
        match step {
            Step::Append(partition, count) => {
                *self.ends.get_mut(&at(partition)).unwrap() += count;
                fill(&self.broker, partition, count);
            }
            Step::Poll(index) => self.poll(index, Duration::from_millis(3)).await,
            Step::Wait(millis) => sleep(Duration::from_millis(millis)).await,
            Step::Join if self.members.len() < 3 => {
                self.options.rotate_left(1);
                self.members.push(member(&self.broker, self.options[0].clone()).await);
            }
            Step::Close(index) if index < self.members.len() => {
                let closed = self.members.remove(index).close().await;
                assert!(closed.is_ok() || self.has_faults, "{closed:?}");
            }
            Step::Crash(index) if index < self.members.len() => _ = self.members.remove(index),
            Step::DropMembers => self.broker.drop_members(),
            Step::Down(millis) => {
                self.broker.set_down(true);
                self.poll(0, Duration::from_millis(millis)).await;
                self.broker.set_down(false);
            }
            Step::Join | Step::Close(_) | Step::Crash(_) => {}
        }
        self.check_commits();
    }

    async fn poll(&mut self, index: usize, at_most: Duration) {
        let Some(member) = self.members.get_mut(index) else { return };
        for record in member.poll(at_most).await.unwrap() {
            let next = self.read.get_mut(&record.partition).unwrap();
            assert!(record.offset.0 <= *next, "{} offset {} was skipped", record.partition, next);
            assert!(
                self.has_faults || record.offset.0 == *next,
                "offset {} was consumed twice",
                record.offset
            );
            *next = (*next).max(record.offset.0 + 1);
        }
    }

    /// Checks that committed offsets never decrease or pass the consumed ones.
    fn check_commits(&mut self) {
        for (partition, before) in &mut self.committed {
            let now = self.broker.committed("billing", partition).unwrap_or(0);
            assert!(
                now >= *before,
                "the committed offset of {partition} went back from {before} to {now}"
            );
            assert!(now <= self.read[partition]);
            *before = now;
        }
    }

    async fn read_to_the_end(&mut self) {
        self.step(Step::Join).await;
        let deadline = Instant::now() + Duration::from_secs(60);
        while self.read != self.ends || self.committed != self.ends {
            assert!(Instant::now() < deadline, "{:?} of {:?}", self.read, self.ends);
            for index in 0..self.members.len() {
                self.step(Step::Poll(index)).await;
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, max_shrink_iters: 200, ..Default::default() })]
    #[test]
    fn group_consumes_every_record(
        (has_faults, steps) in any::<bool>()
            .prop_flat_map(|has_faults| (Just(has_faults), prop::collection::vec(step(has_faults), 1..80))),
        options in prop_oneof![
            Just(vec![options()]),
            Just(vec![cooperative()]),
            Just(vec![consumer_protocol_options()]),
            Just(vec![consumer_protocol_options(), cooperative()]),
        ],
    ) {
        let runtime = Builder::new_current_thread().enable_all().start_paused(true).build();
        runtime.unwrap().block_on(async {
            let mut harness = Harness::new(has_faults, options);
            for step in steps {
                harness.step(step).await;
            }
            harness.read_to_the_end().await;
        });
    }
}
