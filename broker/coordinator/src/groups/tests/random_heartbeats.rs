//! A property test of consumer groups. Members of both protocols join, leave, stall and restart,
//! while topics change, the log lags or rejects appends, and the coordinator fails over. No
//! partition may have two owners, and the group must converge once the faults stop.

use std::{collections::BTreeSet, time::Duration};

use proptest::prelude::*;
use protocol::{ErrorCode, GroupId, MemberEpoch};

use crate::{
    Assignor, RequestId,
    scenario::{ClassicConsumer, Consumer, GROUP, Scenario},
};

const PROCESSES: usize = 4;
const CLASSIC_PROCESSES: usize = 2;
const SESSION: Duration = Duration::from_secs(45);
const CLASSIC_SESSION: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug)]
enum Step {
    /// A process handles the response to its last heartbeat, or sends the next one.
    Poll(usize),
    /// The response to a process's heartbeat is lost.
    LoseResponse(usize),
    /// A process sends a full request next.
    SendFullRequest(usize),
    /// A process changes its subscription.
    Subscribe(usize, usize),
    Leave(usize),
    /// A process restarts. A static member first sends a temporary leave.
    Restart(usize),
    Commit(usize),
    /// A classic protocol process takes its next step.
    PollClassic(usize),
    /// A classic protocol process restarts.
    RestartClassic(usize),
    SetTopic(usize, i32),
    Wait(u64),
    Lag(bool),
    TimeOut,
    FailAppends(bool),
    FailOver {
        with_loss: bool,
    },
}

fn step() -> impl Strategy<Value = Step> {
    let process = 0..PROCESSES;
    prop_oneof![
        80 => process.clone().prop_map(Step::Poll),
        20 => process.clone().prop_map(Step::LoseResponse),
        2 => process.clone().prop_map(Step::SendFullRequest),
        2 => (process.clone(), 0..SUBSCRIPTIONS.len()).prop_map(|(n, topics)| Step::Subscribe(n, topics)),
        1 => process.clone().prop_map(Step::Leave),
        2 => process.clone().prop_map(Step::Restart),
        4 => process.prop_map(Step::Commit),
        30 => (0..CLASSIC_PROCESSES).prop_map(Step::PollClassic),
        1 => (0..CLASSIC_PROCESSES).prop_map(Step::RestartClassic),
        1 => (0..TOPICS.len(), 0..6_i32).prop_map(|(topic, size)| Step::SetTopic(topic, size)),
        10 => (0..8_u64).prop_map(Step::Wait),
        4 => prop::bool::weighted(0.2).prop_map(Step::Lag),
        1 => Just(Step::TimeOut),
        3 => prop::bool::weighted(0.2).prop_map(Step::FailAppends),
        1 => any::<bool>().prop_map(|with_loss| Step::FailOver { with_loss }),
    ]
}

const TOPICS: [&str; 3] = ["orders", "orders.old", "payments"];
const SUBSCRIPTIONS: [(&[&str], &str); 4] =
    [(&["orders"], ""), (&["orders", "payments"], ""), (&[], r"orders.*"), (&["payments"], "o.*")];

/// A consumer process and its client-side state.
#[derive(Debug)]
struct Process {
    consumer: Consumer,
    /// The heartbeat in flight, and when it was sent.
    in_flight: Option<(RequestId, Duration)>,
    /// Whether the next heartbeat must be a full request.
    needs_full_request: bool,
    /// When the session expires, by the process's own clock.
    session_deadline: Duration,
}

impl Process {
    /// The first two are static members.
    fn new(number: usize, incarnation: u64) -> Self {
        let mut consumer = Consumer::new(&format!("m{number}-{incarnation}"));
        // A member that misses a revocation for longer than this is removed, yet keeps consuming
        // until its next heartbeat. Only commit fencing covers that case, so the test avoids it.
        consumer.rebalance_timeout_ms = 3_600_000;
        let consumer = match number {
            0 | 1 => consumer.with_instance(&format!("instance {number}")),
            2 => consumer.with_assignor(Assignor::Range.name()),
            _ => consumer,
        };
        Self {
            consumer,
            in_flight: None,
            needs_full_request: true,
            session_deadline: Duration::ZERO,
        }
    }
}

struct Model {
    group: Scenario,
    processes: Vec<Process>,
    /// The classic consumers, each with its session deadline by its own clock.
    classic: Vec<(ClassicConsumer, Duration)>,
    incarnations: u64,
}

impl Model {
    fn new() -> Self {
        let processes = (0..PROCESSES).map(|number| Process::new(number, 0)).collect();
        let classic = (0..CLASSIC_PROCESSES).map(|_| (ClassicConsumer::new("old"), Duration::ZERO));
        let group = Scenario::with_topics(&[("orders", 4)]);
        Self { group, processes, classic: classic.collect(), incarnations: 0 }
    }

    fn apply(&mut self, step: Step) {
        match step {
            Step::Poll(number) => self.poll(number),
            Step::LoseResponse(number) => {
                let process = &mut self.processes[number];
                process.needs_full_request |= process.in_flight.take().is_some();
            }
            Step::SendFullRequest(number) => self.processes[number].needs_full_request = true,
            Step::Subscribe(number, topics) => {
                let process = &mut self.processes[number];
                let (names, regex) = SUBSCRIPTIONS[topics];
                process.consumer = process.consumer.clone().with_topics(names);
                process.consumer.regex = Some(regex.to_owned());
                process.needs_full_request = true;
            }
            Step::Leave(number) => self.stop(number, MemberEpoch(-1)),
            Step::Restart(number) => self.stop(number, MemberEpoch(-2)),
            Step::Commit(number) => {
                let client = self.processes[number].consumer.client();
                self.group.send_commit(&client, "orders", 1);
            }
            Step::PollClassic(number) => {
                let (consumer, session_deadline) = &mut self.classic[number];
                if self.group.poll(consumer) {
                    *session_deadline = self.group.now.elapsed + CLASSIC_SESSION;
                }
            }
            Step::RestartClassic(number) => {
                self.classic[number] = (ClassicConsumer::new("old"), Duration::ZERO);
            }
            Step::SetTopic(topic, size) => self.group.set_topic(TOPICS[topic], size),
            Step::Wait(seconds) => self.group.advance_time(Duration::from_secs(seconds)),
            Step::Lag(is_lagging) => {
                self.group.is_lagging = is_lagging;
                if !is_lagging {
                    self.group.catch_up();
                }
            }
            Step::TimeOut => self.group.time_out(),
            Step::FailAppends(fails) => {
                self.group.append_error = fails.then_some(ErrorCode::NotEnoughReplicas);
            }
            Step::FailOver { with_loss: true } => self.group.fail_over_with_loss(),
            Step::FailOver { with_loss: false } => drop(self.group.fail_over()),
        }
    }

    fn poll(&mut self, number: usize) {
        let Self { group, processes, .. } = self;
        let process = &mut processes[number];
        let now = group.now.elapsed;
        let Some((request_id, sent_at)) = process.in_flight else {
            let is_new = process.consumer.epoch == MemberEpoch(0);
            let request = match process.needs_full_request || is_new {
                true => process.consumer.full_request(),
                false => process.consumer.request(),
            };
            process.in_flight = Some((group.send_heartbeat(1, &request), now));
            return;
        };
        let Some(response) = group.take_heartbeat_response(request_id) else { return };
        // These processes follow the protocol, so only a lost response could get one fenced.
        assert_ne!(response.error_code, ErrorCode::FencedMemberEpoch, "{process:?}");
        process.in_flight = None;
        process.needs_full_request = response.error_code != ErrorCode::None;
        process.consumer.apply_response(&response);
        if response.error_code == ErrorCode::None {
            process.session_deadline = sent_at + SESSION;
        }
        if response.error_code == ErrorCode::FencedInstanceId {
            self.restart(number);
        }
    }

    /// Stops a process, sends its leave heartbeat if it has one, and starts its replacement.
    fn stop(&mut self, number: usize, epoch: MemberEpoch) {
        let consumer = &self.processes[number].consumer;
        if epoch == MemberEpoch(-1) || consumer.instance.is_some() {
            let mut request = consumer.request();
            request.member_epoch = epoch;
            self.group.send_heartbeat(1, &request);
        }
        self.restart(number);
    }

    fn restart(&mut self, number: usize) {
        self.incarnations += 1;
        self.processes[number] = Process::new(number, self.incarnations);
    }

    /// Checks that no partition has two owners. A process whose session has expired has stopped
    /// consuming.
    fn check_owners(&self) {
        let now = self.group.now.elapsed;
        let mut owned = BTreeSet::new();
        let processes = self.processes.iter();
        let processes =
            processes.map(|process| (&process.consumer.owned, process.session_deadline));
        let classic = self.classic.iter().map(|(consumer, deadline)| (&consumer.owned, *deadline));
        for (partitions, _) in processes.chain(classic).filter(|(_, deadline)| now < *deadline) {
            for partition in partitions {
                assert!(owned.insert(*partition), "{partition:?} has two owners");
            }
        }
    }

    fn check_epochs(&self) {
        let group = self.group.groups.describe_consumer_group(&GroupId::from(GROUP));
        assert!(group.assignment_epoch <= group.group_epoch);
        for member in &group.members {
            assert!(member.member_epoch.0 <= group.assignment_epoch.0, "{member:?} is ahead");
        }
    }

    /// Checks that loading the log reproduces the group.
    fn check_log(&self) {
        let loaded = self.group.load();
        let group_id = GroupId::from(GROUP);
        let describe = |groups: &crate::Groups| groups.describe_consumer_group(&group_id);
        assert_eq!(describe(&loaded), describe(&self.group.groups));
    }

    /// Stops the faults and checks that the group converges.
    fn heal_and_converge(&mut self) {
        self.apply(Step::FailAppends(false));
        self.apply(Step::Lag(false));
        for _ in 0..80 {
            (0..PROCESSES).for_each(|number| self.poll(number));
            (0..CLASSIC_PROCESSES).for_each(|number| self.apply(Step::PollClassic(number)));
            self.group.advance_time(Duration::from_secs(2));
            self.check_owners();
        }
        assert_eq!(self.group.state(), "Stable");
        let sizes = self.group.cluster.topics().map(|topic| (topic.id, topic.partitions));
        for (topic_id, size) in sizes {
            let owned = self.processes.iter().flat_map(|process| &process.consumer.owned);
            let owned = owned.chain(self.classic.iter().flat_map(|(consumer, _)| &consumer.owned));
            let count = owned.filter(|(owned, _)| *owned == topic_id).count();
            assert!(count == 0 || count == usize::try_from(size).unwrap(), "{count} of {size}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    #[test]
    fn a_partition_has_one_owner_at_a_time(steps in prop::collection::vec(step(), 1..400)) {
        let mut model = Model::new();
        for step in steps {
            model.apply(step);
            model.check_owners();
            model.check_epochs();
        }
        model.check_log();
        model.heal_and_converge();
        model.check_log();
        model.group.fail_over();
        prop_assert!(model.group.waiting.is_empty(), "a request got no response");
    }
}
