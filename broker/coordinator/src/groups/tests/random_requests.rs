//! A property test of classic groups. Members join, leave, restart and commit as zombies, while the
//! log lags or rejects appends and the coordinator fails over. Generations, assignments and fencing
//! must stay consistent.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use proptest::prelude::*;
use protocol::{
    ErrorCode, GenerationId, MemberId, Timestamp,
    api::join_group::JoinGroupResponse,
    group_record::{CoordinatorRecord, GroupMetadataValue},
};

use crate::{
    GroupConfig, RequestId,
    classic_group::ClassicGroup,
    group::Group,
    scenario::{Client, GROUP, Scenario},
};

const PROCESSES: usize = 4;

#[derive(Clone, Copy, Debug)]
enum Step {
    /// A process takes its next step in the group protocol.
    Poll(usize),
    Commit(usize),
    Leave(usize),
    /// A process restarts under the same name. The old one lives on as a zombie.
    Restart(usize),
    /// A zombie commits an offset.
    ZombieCommit(usize),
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
        60 => process.clone().prop_map(Step::Poll),
        6 => process.clone().prop_map(Step::Commit),
        1 => process.clone().prop_map(Step::Leave),
        2 => process.prop_map(Step::Restart),
        4 => (0..100_usize).prop_map(Step::ZombieCommit),
        8 => (0..5_u64).prop_map(Step::Wait),
        4 => prop::bool::weighted(0.2).prop_map(Step::Lag),
        1 => Just(Step::TimeOut),
        3 => prop::bool::weighted(0.2).prop_map(Step::FailAppends),
        1 => any::<bool>().prop_map(|with_loss| Step::FailOver { with_loss }),
    ]
}

/// A process's stage in the group protocol.
#[derive(Clone, Debug, Default)]
enum Activity {
    #[default]
    Idle,
    Joining(RequestId),
    Joined(JoinGroupResponse),
    Syncing(RequestId),
    Consuming,
}

#[derive(Clone, Debug, Default)]
struct Process {
    client: Client,
    activity: Activity,
}

impl Process {
    /// The first two are static members.
    fn new(number: usize) -> Self {
        let client = Client::new(&format!("c{number}"));
        let instance = format!("instance {number}");
        let client = if number < 2 { client.with_instance(&instance) } else { client };
        Self { client, activity: Activity::Idle }
    }
}

/// A replaced process that is still running.
#[derive(Clone, Debug)]
struct Zombie {
    client: Client,
    /// Whether the current coordinator has admitted the zombie's replacement.
    is_fenced: bool,
}

struct Model {
    group: Scenario,
    processes: Vec<Process>,
    zombies: Vec<Zombie>,
    /// The id of the first request to the current coordinator.
    first: RequestId,
    /// The latest generation in which any member received an assignment.
    generation: GenerationId,
    /// The owner of each assignment in each generation: an instance id or a member id.
    owners: BTreeMap<(GenerationId, Bytes), String>,
}

impl Model {
    fn new() -> Self {
        let offsets_retention_check_interval = Duration::from_hours(1000);
        let config = GroupConfig { offsets_retention_check_interval, ..GroupConfig::default() };
        Self {
            group: Scenario::with_config(config),
            processes: (0..PROCESSES).map(Process::new).collect(),
            zombies: Vec::new(),
            first: RequestId(0),
            generation: GenerationId(0),
            owners: BTreeMap::new(),
        }
    }

    fn apply(&mut self, step: Step) {
        match step {
            Step::Poll(number) => {
                let mut process = std::mem::take(&mut self.processes[number]);
                process.activity = self.poll(&mut process.client, process.activity);
                self.processes[number] = process;
            }
            Step::Commit(number) => self.commit(&self.processes[number].client.clone(), false),
            Step::Leave(number) => {
                let process = std::mem::replace(&mut self.processes[number], Process::new(number));
                if !process.client.member_id.as_str().is_empty() {
                    self.group.is_lagging = false;
                    self.group.catch_up();
                    self.group.leave(&process.client);
                }
            }
            Step::Restart(number) => {
                let process = std::mem::replace(&mut self.processes[number], Process::new(number));
                self.zombies.push(Zombie { client: process.client, is_fenced: false });
            }
            Step::ZombieCommit(number) if !self.zombies.is_empty() => {
                let Zombie { client, is_fenced } =
                    self.zombies[number % self.zombies.len()].clone();
                self.commit(&client, is_fenced);
            }
            Step::ZombieCommit(_) => {}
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
            Step::FailOver { with_loss } => {
                // The next coordinator may not learn of the replacement until the next assignment.
                self.zombies.iter_mut().for_each(|zombie| zombie.is_fenced = false);
                self.first = RequestId(self.group.last_request_id + 1);
                match with_loss {
                    true => self.group.fail_over_with_loss(),
                    false => drop(self.group.fail_over()),
                }
            }
        }
    }

    fn poll(&mut self, client: &mut Client, activity: Activity) -> Activity {
        match activity {
            Activity::Idle => Activity::Joining(self.group.join(client)),
            Activity::Joining(request_id) if self.group.waiting.contains(&request_id) => activity,
            Activity::Joining(request_id) => {
                let joined = self.group.take_join_response(client, request_id);
                match joined.error_code {
                    ErrorCode::None => {
                        if request_id >= self.first {
                            self.fence(client);
                        }
                        return Activity::Joined(joined);
                    }
                    ErrorCode::MemberIdRequired => client.member_id = joined.member_id,
                    ErrorCode::UnknownMemberId => client.member_id = MemberId::default(),
                    _ => {}
                }
                Activity::Idle
            }
            Activity::Joined(joined) => Activity::Syncing(self.group.sync(client, &joined)),
            Activity::Syncing(request_id) if self.group.waiting.contains(&request_id) => activity,
            Activity::Syncing(request_id) => {
                let synced = self
                    .group
                    .take_sync_response(request_id)
                    .expect("the SyncGroup has a response");
                if synced.error_code != ErrorCode::None {
                    return Activity::Idle;
                }
                self.record_assignment(client, synced.assignment);
                Activity::Consuming
            }
            Activity::Consuming => match self.group.heartbeat(client) {
                ErrorCode::None => Activity::Consuming,
                _ => Activity::Idle,
            },
        }
    }

    /// Records that a member received an assignment, and checks that no other member has it.
    fn record_assignment(&mut self, client: &Client, assignment: Bytes) {
        self.generation = self.generation.max(client.generation_id);
        let owner = match &client.instance {
            Some(instance) => instance.to_string(),
            None => client.member_id.to_string(),
        };
        assert!(!assignment.is_empty(), "the leader assigns to every member");
        let known =
            self.owners.entry((client.generation_id, assignment)).or_insert_with(|| owner.clone());
        assert_eq!(*known, owner, "an assignment has two owners in {:?}", client.generation_id);
    }

    /// Marks the predecessors of a static member that has joined as fenced.
    fn fence(&mut self, client: &Client) {
        let has_same_instance = |zombie: &&mut Zombie| zombie.client.instance == client.instance;
        let predecessors =
            self.zombies.iter_mut().filter(|_| client.instance.is_some()).filter(has_same_instance);
        predecessors.for_each(|zombie| zombie.is_fenced = true);
    }

    fn commit(&mut self, client: &Client, is_fenced: bool) {
        if client.generation_id < GenerationId(0) {
            return;
        }
        let before = self.group.log.len();
        self.group.send_commit(client, "orders", 1);
        if self.group.log.len() > before {
            assert!(
                client.generation_id >= self.generation,
                "accepted a commit from a stale generation"
            );
            assert!(!is_fenced, "accepted a commit from a fenced member");
        }
    }

    /// The record value of the group's current state.
    fn current_value(&self) -> Option<GroupMetadataValue> {
        let Some(Group::Classic(group)) = self.group.groups.groups.get(GROUP) else { return None };
        Some(record_value(group))
    }

    /// Checks that the last record matches the group, if both are in the same generation.
    fn check_log(&mut self) {
        let is_group =
            |record: &&CoordinatorRecord| matches!(record, CoordinatorRecord::GroupMetadata(..));
        let last = self.group.log.iter().rfind(is_group);
        let (Some(CoordinatorRecord::GroupMetadata(key, Some(value))), Some(now)) =
            (last, self.current_value())
        else {
            return;
        };
        let Some(Group::Classic(group)) = self.group.groups.groups.get(GROUP) else { return };
        let is_settled = matches!(&*group.list().group_state, "Empty" | "Stable");
        if is_settled && value.generation == now.generation {
            assert_eq!(record_value(&ClassicGroup::from_record(key.group.clone(), value)), now);
        }
    }
}

fn record_value(group: &ClassicGroup) -> GroupMetadataValue {
    let CoordinatorRecord::GroupMetadata(_, Some(value)) = group.to_record() else {
        panic!("expected a GroupMetadata record")
    };
    GroupMetadataValue { current_state_timestamp: Timestamp(0), ..value }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    #[test]
    fn classic_group_invariants_hold_under_faults(steps in prop::collection::vec(step(), 1..600)) {
        let mut model = Model::new();
        for step in steps {
            let generation = model.current_value().map(|now| now.generation);
            model.apply(step);
            let decreased = model.current_value().map(|now| now.generation) < generation;
            prop_assert!(!decreased || matches!(step, Step::FailOver { .. }), "generation decreased");
            model.check_log();
        }
        model.group.fail_over();
        prop_assert!(model.group.waiting.is_empty(), "a request got no response");
    }
}
