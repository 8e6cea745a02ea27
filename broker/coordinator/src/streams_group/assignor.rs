//! The `sticky` assignor. A task stays with its member, or else goes to a process that has its state.
//! Tasks then move until the members' numbers of stateful ones differ by at most one, and so do their
//! totals. A failover moves no task away from its state, so it may leave a larger difference.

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
#[derive(Clone)]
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

    fn remove(&mut self, member: usize) {
        self.set(member, self.tasks[member] - 1);
    }

    fn activate(&mut self, task: &mut Placement, member: Option<usize>) {
        std::mem::replace(&mut task.active, member).into_iter().for_each(|old| self.remove(old));
        member.into_iter().for_each(|new| self.add(new));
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
    let (mut stateful, mut stateless): (Vec<_>, Vec<_>) =
        placements(&candidates, tasks).into_iter().partition(|task| task.is_stateful);
    let has_promoted = follow_claims(&mut stateful, &mut loads);
    // A member must not stay idle beside one with several tasks. It gets its share, even if it must restore the state.
    let is_idle = |(member, stateful): (&Candidate<'_>, &usize)| {
        *stateful == 0 && member.target.iter().all(|(role, _)| *role != Role::Active)
    };
    let wastes_member = candidates.iter().zip(&loads.tasks).any(is_idle)
        && loads.tasks.iter().any(|count| *count > 1);
    let is_failover = has_promoted && !wastes_member;
    let limits = stateful_quotas(stateful.len(), &loads);
    balance(&mut stateful, &mut loads, &limits, !is_failover);

    let mut totals = loads.clone();
    follow_claims(&mut stateless, &mut totals);
    let limits = quotas(&loads.tasks, stateless.len(), |member| Reverse(totals.tasks[member]));
    balance(&mut stateless, &mut totals, &limits, true);

    let standbys = standbys.min(loads.members_of.len() - 1);
    assign_standbys(&mut stateful, &mut loads, standbys, !is_failover);
    let mut targets = vec![Tasks::new(); candidates.len()];
    for task in stateful.into_iter().chain(stateless) {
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

/// Gives each task to the member with the best claim. Returns whether a standby was promoted.
fn follow_claims(tasks: &mut [Placement], loads: &mut Loads) -> bool {
    for task in tasks.iter_mut() {
        let owner = task.previous(Claim::Active).next();
        loads.activate(task, owner);
    }
    let mut has_promoted = false;
    for task in tasks.iter_mut().filter(|task| task.active.is_none()) {
        // A standby's own thread has the store open.
        let standby = task.previous(Claim::Standby).min_by_key(|member| loads.tasks[*member]);
        has_promoted |= standby.is_some();
        let member =
            standby.or_else(|| task.claimants().next().map(|it| loads.least_loaded_beside(it)));
        loads.activate(task, member);
    }
    has_promoted
}

/// Each member's number of tasks once `count` more are spread over `base`. Among equals, the lowest rank gets one more.
fn quotas<R: Ord>(base: &[usize], count: usize, rank: impl Fn(usize) -> R) -> Vec<usize> {
    let mut quotas = base.to_vec();
    let mut queue: BTreeSet<_> =
        (0..base.len()).map(|member| (base[member], rank(member), member)).collect();
    for _ in 0..count {
        let (_, rank, member) = queue.pop_first().expect("there is a member");
        quotas[member] += 1;
        queue.insert((quotas[member], rank, member));
    }
    quotas
}

/// State needs a process's disk and memory, so the tasks that don't divide evenly go to the processes in proportion to
/// their threads.
fn stateful_quotas(count: usize, loads: &Loads) -> Vec<usize> {
    let members = loads.tasks.len();
    let mut busier_share = vec![0; members];
    for mut threads in loads.members_of.iter().cloned() {
        threads.sort_by_key(|member| Reverse(loads.tasks[*member]));
        for (busier, member) in threads.iter().enumerate() {
            busier_share[*member] = busier * members / threads.len();
        }
    }
    quotas(&vec![0; members], count, |member| (busier_share[member], Reverse(loads.tasks[member])))
}

/// Moves tasks off the members above their quotas, first to processes that have their state, and places the rest.
fn balance(tasks: &mut [Placement], loads: &mut Loads, quotas: &[usize], may_restore: bool) {
    let is_excess = |task: &Placement, loads: &Loads| {
        task.active.is_some_and(|it| loads.tasks[it] > quotas[it])
    };
    // In partition order, so that an overloaded member keeps a part of each subtopology.
    let mut by_partition: Vec<&mut Placement> = tasks.iter_mut().collect();
    by_partition.sort_by_key(|task| Reverse(task.id.1));
    for task in &mut by_partition {
        if is_excess(task, loads) {
            let threads = task
                .claimants()
                .flat_map(|it| loads.members_of[loads.process_of[it]].iter().copied());
            let with_state =
                task.claimants().chain(threads).find(|it| loads.tasks[*it] < quotas[*it]);
            loads.activate(task, with_state.or(task.active));
        }
    }
    for task in by_partition {
        if may_restore && is_excess(task, loads) {
            loads.activate(task, None);
        }
    }
    for task in tasks.iter_mut().filter(|task| task.active.is_none()) {
        let least_loaded = loads.ascending().find(|it| loads.tasks[*it] < quotas[*it]);
        loads.activate(task, least_loaded);
    }
}

/// Spreads the standbys of each process's tasks over the other members, which then share its tasks after its failure.
/// In a failover none moves, since the next thread to leave needs its state.
fn assign_standbys(tasks: &mut [Placement], loads: &mut Loads, standbys: usize, may_move: bool) {
    let mut by_process: BTreeMap<_, Vec<&mut Placement>> = BTreeMap::new();
    for task in tasks {
        // KAFKA-20899: every earlier holder is tried, not only the first.
        let holders: Vec<usize> = task.previous(Claim::Standby).chain(task.claimants()).collect();
        for member in holders {
            if task.standbys.len() < standbys && loads.may_hold(member, task) {
                task.standbys.push(member);
                loads.add(member);
            }
        }
        by_process
            .entry(task.active.map(|member| loads.process_of[member]))
            .or_default()
            .push(task);
    }
    for _ in 0..BALANCING_PASSES_MAX {
        let moves: usize = by_process
            .values_mut()
            .map(|tasks| spread_standbys(tasks, loads, standbys, may_move))
            .sum();
        if moves == 0 {
            break;
        }
    }
}

/// Adds and moves the standbys of one process's tasks. Returns their number. A standby moves only if that narrows the gap
/// between two members, so a balanced assignment stays.
fn spread_standbys(
    tasks: &mut [&mut Placement],
    loads: &mut Loads,
    standbys: usize,
    may_move: bool,
) -> usize {
    let (mut held, mut moves) = (vec![0_usize; loads.tasks.len()], 0);
    tasks.iter().flat_map(|task| &task.standbys).for_each(|member| held[*member] += 1);
    for task in tasks {
        let earlier = task.standbys.len();
        for index in (0..standbys).filter(|index| may_move || *index >= earlier) {
            let from = (index < earlier).then(|| task.standbys.remove(0));
            if let Some(from) = from {
                held[from] -= 1;
                loads.remove(from);
            }
            let choices =
                || from.into_iter().chain(loads.ascending().filter(|it| loads.may_hold(*it, task)));
            // The members are in the order of their loads, so none is better than the first without such a standby.
            let count =
                choices().skip(1).position(|it| held[it] == 0).map_or(usize::MAX, |at| at + 2);
            let to = choices()
                .take(count)
                .min_by_key(|it| (held[*it], loads.tasks[*it]))
                .expect("there are more processes than standbys");
            task.standbys.push(to);
            held[to] += 1;
            loads.add(to);
            moves += usize::from(from != Some(to));
        }
    }
    moves
}
