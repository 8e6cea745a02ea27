//! The `sticky` assignor. The members' numbers of active tasks differ by at most one. Within that
//! limit a task stays with its member, or else goes to a process that has its state.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use protocol::{MemberId, api::streams_group_heartbeat::TaskOffset};

use super::tasks::{Role, TaskId, Tasks};

pub(super) const NAME: &str = "sticky";

/// The limit on the passes that move standbys to less loaded members.
const BALANCING_PASSES_MAX: usize = 8;

/// A member, as the assignor sees it.
pub(super) struct Candidate<'a> {
    pub(super) member_id: &'a MemberId,
    pub(super) process_id: &'a str,
    /// The previous target assignment.
    pub(super) target: &'a Tasks,
    /// The state that the member's process has on disk.
    pub(super) offsets: &'a [TaskOffset],
}

/// A member's claim to a task. A greater one has more of the task's state.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Claim {
    Offset(i64),
    Standby,
    Active,
}

/// A task, with members as indexes.
struct Placement {
    id: TaskId,
    is_stateful: bool,
    /// The greatest first.
    claims: Vec<(Reverse<Claim>, usize)>,
    active: Option<usize>,
    standbys: Vec<usize>,
}

impl Placement {
    fn claimants(&self) -> impl Iterator<Item = usize> {
        self.claims.iter().map(|(_, member)| *member)
    }

    fn previous(&self, claim: Claim) -> impl Iterator<Item = usize> {
        self.claims.iter().filter(move |(it, _)| it.0 == claim).map(|(_, member)| *member)
    }
}

/// The members' processes and numbers of tasks.
struct Loads {
    process_of: Vec<usize>,
    members_of: Vec<Vec<usize>>,
    tasks: Vec<usize>,
    by_load: BTreeSet<(usize, usize)>,
}

impl Loads {
    fn set(&mut self, member: usize, tasks: usize) {
        self.by_load.remove(&(self.tasks[member], member));
        self.tasks[member] = tasks;
        self.by_load.insert((tasks, member));
    }

    fn add(&mut self, member: usize) {
        self.set(member, self.tasks[member] + 1);
    }

    /// The members, from the least loaded one.
    fn ascending(&self) -> impl Iterator<Item = usize> {
        self.by_load.iter().map(|(_, member)| *member)
    }

    /// The least loaded member that shares the state directory of `member`, which wins a tie.
    fn least_loaded_beside(&self, member: usize) -> usize {
        let threads = self.members_of[self.process_of[member]].iter().copied();
        threads.min_by_key(|other| (self.tasks[*other], *other != member)).unwrap_or(member)
    }

    /// Whether the process of `member` has the task in no role yet.
    fn may_hold(&self, member: usize, task: &Placement) -> bool {
        let mut holders = task.active.iter().chain(&task.standbys);
        holders.all(|holder| self.process_of[*holder] != self.process_of[member])
    }
}

/// Assigns every task as active, and each stateful one also as a standby to `standbys` other
/// processes, or to all others if there are fewer.
pub(super) fn assign<'a>(
    candidates: Vec<Candidate<'a>>,
    tasks: impl Iterator<Item = (TaskId, bool)>,
    standbys: usize,
) -> BTreeMap<&'a MemberId, Tasks> {
    if candidates.is_empty() {
        return BTreeMap::new();
    }
    let (candidates, mut loads) = interleave(candidates);
    let mut tasks = placements(&candidates, tasks);
    assign_actives(&mut tasks, &mut loads);
    let standbys = standbys.min(loads.members_of.len() - 1);
    assign_standbys(&mut tasks, &mut loads, standbys);

    let mut targets = vec![Tasks::new(); candidates.len()];
    for task in tasks {
        let active = task.active.map(|member| (Role::Active, member));
        for (role, member) in task.standbys.iter().map(|it| (Role::Standby, *it)).chain(active) {
            targets[member].insert((role, task.id.clone()));
        }
    }
    candidates.iter().map(|candidate| candidate.member_id).zip(targets).collect()
}

/// Orders the members by taking one of each process in turn, so that ties spread over the processes.
fn interleave(mut candidates: Vec<Candidate<'_>>) -> (Vec<Candidate<'_>>, Loads) {
    candidates.sort_by_key(|candidate| (candidate.process_id, candidate.member_id));
    let mut processes: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    let mut ranked = Vec::new();
    for candidate in candidates {
        let next = processes.len();
        let (process, threads) = processes.entry(candidate.process_id).or_insert((next, 0));
        *threads += 1;
        ranked.push((*threads, *process, candidate));
    }
    ranked.sort_by_key(|(thread, process, _)| (*thread, *process));
    let mut loads = Loads {
        process_of: ranked.iter().map(|(_, process, _)| *process).collect(),
        members_of: vec![Vec::new(); processes.len()],
        tasks: vec![0; ranked.len()],
        by_load: (0..ranked.len()).map(|member| (0, member)).collect(),
    };
    for (member, process) in loads.process_of.iter().enumerate() {
        loads.members_of[*process].push(member);
    }
    (ranked.into_iter().map(|(.., candidate)| candidate).collect(), loads)
}

fn placements(
    candidates: &[Candidate<'_>],
    tasks: impl Iterator<Item = (TaskId, bool)>,
) -> Vec<Placement> {
    let mut claims: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (member, candidate) in candidates.iter().enumerate() {
        let held = candidate.target.iter().map(|(role, (id, partition))| {
            let claim = if *role == Role::Active { Claim::Active } else { Claim::Standby };
            ((&**id, *partition), claim)
        });
        // KAFKA-20719: after a restart of all processes, only these offsets locate the state.
        let stored = candidate.offsets.iter().map(|stored| {
            ((stored.subtopology_id.as_str(), stored.partition), Claim::Offset(stored.offset.0))
        });
        for (task, claim) in held.chain(stored) {
            claims.entry(task).or_default().push((Reverse(claim), member));
        }
    }
    let placement = |(id, is_stateful): (TaskId, bool)| {
        let mut claims = claims.get(&(&*id.0, id.1)).cloned().unwrap_or_default();
        claims.sort_unstable();
        Placement { id, is_stateful, claims, active: None, standbys: Vec::new() }
    };
    tasks.map(placement).collect()
}

fn assign_actives(tasks: &mut [Placement], loads: &mut Loads) {
    let quota = tasks.len() / loads.tasks.len();
    // The number of members that may still get one task above the quota.
    let mut extra = tasks.len() % loads.tasks.len();
    let mut place = |task: &mut Placement, choices: Vec<usize>, loads: &mut Loads| {
        let has_space = |member: &usize| loads.tasks[*member] < quota + usize::from(extra > 0);
        task.active = choices.into_iter().find(has_space);
        if let Some(member) = task.active {
            extra -= usize::from(loads.tasks[member] == quota);
            loads.add(member);
        }
    };
    // In partition order, so that an overloaded member keeps a part of each subtopology.
    let mut by_partition: Vec<&mut Placement> = tasks.iter_mut().collect();
    by_partition.sort_by_key(|task| task.id.1);
    for task in by_partition {
        let owners = task.previous(Claim::Active).collect();
        place(task, owners, loads);
    }
    for task in tasks.iter_mut().filter(|task| task.active.is_none()) {
        let with_state = task.claims.iter().flat_map(|(Reverse(claim), member)| {
            // A standby's own thread has the store open.
            let own = Some(*member).filter(|_| *claim == Claim::Standby);
            own.into_iter().chain([loads.least_loaded_beside(*member)])
        });
        let with_state = with_state.collect();
        place(task, with_state, loads);
    }
    for task in tasks.iter_mut().filter(|task| task.active.is_none()) {
        let least_loaded = loads.ascending().take(1).collect();
        place(task, least_loaded, loads);
    }
}

fn assign_standbys(tasks: &mut [Placement], loads: &mut Loads, standbys: usize) {
    let mut tasks: Vec<&mut Placement> = tasks.iter_mut().filter(|task| task.is_stateful).collect();
    for task in &mut tasks {
        // KAFKA-20899: every earlier holder is tried, not only the first.
        let holders: Vec<usize> = task.previous(Claim::Standby).chain(task.claimants()).collect();
        for member in holders {
            if task.standbys.len() < standbys && loads.may_hold(member, task) {
                task.standbys.push(member);
                loads.add(member);
            }
        }
    }
    for task in &mut tasks {
        while task.standbys.len() < standbys {
            let member = loads.ascending().find(|member| loads.may_hold(*member, task));
            let member = member.expect("there are more processes than standbys");
            task.standbys.push(member);
            loads.add(member);
        }
    }
    // A standby moves only if that narrows the gap between two members, so a balanced assignment stays.
    for _ in 0..BALANCING_PASSES_MAX {
        let mut has_moved = false;
        for task in &mut tasks {
            for _ in 0..standbys {
                let from = task.standbys.remove(0);
                let to = loads
                    .ascending()
                    .take_while(|to| loads.tasks[*to] + 1 < loads.tasks[from])
                    .find(|to| loads.may_hold(*to, task));
                task.standbys.push(to.unwrap_or(from));
                if let Some(to) = to {
                    loads.set(from, loads.tasks[from] - 1);
                    loads.add(to);
                    has_moved = true;
                }
            }
        }
        if !has_moved {
            break;
        }
    }
}
