//! A reference model of a partition's elections and reassignments (KIP-455, KIP-966). It works on
//! sets, in one step, where the controller writes records.

use std::collections::BTreeSet;

use metadata::{LeaderRecoveryState, Partition};
use protocol::{BrokerId, DirectoryId};

pub(super) type Brokers = BTreeSet<BrokerId>;

/// The parts of a partition that the model predicts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct State {
    pub(super) replicas: Vec<BrokerId>,
    /// The replicas before the reassignment in progress, in their order.
    original: Vec<BrokerId>,
    target: Vec<BrokerId>,
    pub(super) isr: Brokers,
    elr: Brokers,
    last_known: Vec<BrokerId>,
    /// The replicas that have never been in the ISR.
    empty: Vec<BrokerId>,
    pub(super) leader: Option<BrokerId>,
    leader_epoch: i32,
    pub(super) is_recovering: bool,
}

impl From<&Partition> for State {
    fn from(it: &Partition) -> Self {
        Self {
            replicas: it.replicas.clone(),
            original: if it.is_reassigning() { &it.previous_replicas } else { &it.replicas }
                .clone(),
            target: it.target_replicas().collect(),
            isr: it.isr.iter().copied().collect(),
            elr: it.elr.iter().copied().collect(),
            last_known: it.last_known_elr.clone(),
            empty: it.empty_replicas.clone(),
            leader: it.leader,
            leader_epoch: it.leader_epoch.0,
            is_recovering: it.leader_recovery_state == LeaderRecoveryState::Recovering,
        }
    }
}

/// A partition, with all that its next state depends on.
#[derive(Clone, Debug)]
pub(super) struct Model {
    pub(super) state: State,
    pub(super) before: Partition,
    pub(super) min_isr: usize,
    pub(super) is_unclean_allowed: bool,
    /// Whether a choice among incomplete replicas waits for their log reports, which never come.
    /// Only an operator's election does not.
    pub(super) compares_logs: bool,
    /// The brokers that are active, and on which the replica's log directory is online.
    pub(super) available: Brokers,
}

impl Model {
    /// A broker stops serving the partition. It stays eligible if it still has its log.
    pub(super) fn remove(&mut self, id: BrokerId, has_log: bool) {
        self.available.remove(&id);
        if self.state.isr.contains(&id) || (!has_log && self.state.elr.contains(&id)) {
            self.settle(&self.state.isr - &[id].into(), (!has_log).then_some(id));
        }
    }

    pub(super) fn lose_directories(&mut self, id: BrokerId, lost: &[DirectoryId]) {
        if self.before.directory(id).is_some_and(|directory| lost.contains(&directory)) {
            self.available.remove(&id);
            self.settle(&self.state.isr - &[id].into(), Some(id));
        }
    }

    pub(super) fn add(&mut self, id: BrokerId, is_online: bool) {
        self.available.extend(is_online.then_some(id));
        if self.state.leader.is_none() && self.state.replicas.contains(&id) {
            self.settle(self.state.isr.clone(), None);
        }
    }

    /// The configuration has changed.
    pub(super) fn reevaluate(&mut self) {
        let has_elr = !self.state.elr.is_empty() || !self.before.former_elr.is_empty();
        if self.state.leader.is_none() || has_elr || self.is_reassigning() {
            self.settle(self.state.isr.clone(), None);
        }
    }

    /// The leader's proposal has been accepted.
    pub(super) fn alter_isr(&mut self, isr: Brokers, is_recovering: bool) {
        self.elect(isr, None);
        self.state.is_recovering = is_recovering;
        self.complete();
    }

    /// Returns whether the preferred replica could be elected.
    pub(super) fn elect_preferred(&mut self) -> bool {
        let preferred = self.state.replicas[0];
        let is_possible =
            self.state.isr.contains(&preferred) && self.available.contains(&preferred);
        if is_possible {
            self.set_leader(Some(preferred));
            self.complete();
        }
        is_possible
    }

    /// Returns whether any replica could be elected.
    pub(super) fn elect_any(&mut self) -> bool {
        let is_possible = self.first_available(&self.state.replicas).is_some();
        if is_possible {
            (self.is_unclean_allowed, self.compares_logs) = (true, false);
            self.settle(self.state.isr.clone(), None);
        }
        is_possible
    }

    pub(super) fn is_reassigning(&self) -> bool {
        self.state.replicas.len() > self.state.original.len().min(self.state.target.len())
    }

    /// An earlier target's replica stays while the partition may depend on its log.
    pub(super) fn reassign(&mut self, target: &[BrokerId]) {
        let State { replicas, original, .. } = &self.state;
        let stays = |id: &&BrokerId| original.contains(id) || self.is_relied_on(id);
        let leaving = replicas.iter().filter(|id| !target.contains(id)).filter(stays);
        let all: Vec<_> = target.iter().chain(leaving).copied().collect();
        let added: Vec<_> = target.iter().filter(|id| !replicas.contains(id)).copied().collect();
        self.set_replicas(all);
        self.state.empty.extend(added);
        self.state.target = target.to_vec();
        if self.is_reassigning() {
            self.complete();
        } else {
            self.state.original = target.to_vec();
        }
    }

    /// Returns whether the original replicas suffice.
    pub(super) fn cancel(&mut self) -> bool {
        let State { replicas, original, leader, .. } = &self.state;
        let mut cancelled = self.clone();
        cancelled.end_with(original.clone());
        let mut added = replicas.iter().filter(|id| !original.contains(id));
        let is_safe = !added.any(|id| self.is_relied_on(id))
            || (self.copies_on(original) >= self.min_isr_of(original)
                && (leader.is_none() || cancelled.state.leader.is_some()));
        if is_safe {
            *self = cancelled;
        }
        is_safe
    }

    fn settle(&mut self, isr: Brokers, without_log: Option<BrokerId>) {
        self.elect(isr, without_log);
        if self.state.leader.is_none() {
            self.elect(self.state.isr.clone(), without_log);
        }
        self.complete();
    }

    /// Takes the new ISR, and a leader from the first group that has one available: the ISR, the ELR,
    /// the last known leader, any replica.
    fn elect(&mut self, isr: Brokers, without_log: Option<BrokerId>) {
        let old = self.state.clone();
        let needed = self.min_isr_of(&old.original);
        let mut elr = &(&old.elr | &old.isr) - &isr;
        elr.retain(|id| isr.len() < needed && Some(*id) != without_log);
        let from = |group: &Brokers| {
            let ranked = old.leader.iter().chain(&old.replicas);
            self.first_available(ranked.filter(|id| group.contains(id)))
        };
        let has_no_candidate = old.isr.is_empty() && old.elr.is_empty();
        let last_known = self.first_available(old.last_known.first().filter(|_| has_no_candidate));
        let with_log = old.replicas.iter().filter(|id| !old.empty.contains(id));
        let any = self.first_available(old.last_known.iter().chain(with_log).chain(&old.empty));
        let unclean = last_known.or_else(|| any.filter(|_| self.is_unclean_allowed));
        let candidates = old
            .replicas
            .iter()
            .filter(|id| !self.is_unclean_allowed || self.available.contains(id));
        let has_choice = self.compares_logs && candidates.count() > 1;
        let unclean = unclean.filter(|_| !has_choice);
        let (leader, isr, elr) = match (from(&isr), from(&elr), unclean) {
            (Some(id), _, _) => (Some(id), isr, elr),
            (_, Some(id), _) => (Some(id), [id].into(), &(&elr | &isr) - &[id].into()),
            (_, _, Some(id)) => {
                self.state.is_recovering = true;
                (Some(id), [id].into(), Brokers::new())
            }
            _ => (None, isr, elr),
        };
        (self.state.isr, self.state.elr) = (isr, elr);
        self.set_leader(leader);
        self.state.empty.retain(|id| !self.state.isr.contains(id));
        self.forget_candidates_at_min_isr();
        if self.state.isr.is_empty() {
            let last_member =
                old.isr.first().or_else(|| old.elr.first()).filter(|_| old.last_known.is_empty());
            if let Some(last) = old.leader.as_ref().or(last_member) {
                self.state.last_known = vec![*last];
            }
        }
    }

    /// A reassignment completes once every added replica is in sync, and no guarantee weakens.
    fn complete(&mut self) {
        let State { replicas, original, target, isr, .. } = &self.state;
        let in_sync = |ids: &[BrokerId]| ids.iter().filter(|id| isr.contains(id)).count();
        let accepts_writes = isr.len() >= self.min_isr_of(original);
        let conditions = [
            self.is_reassigning(),
            target.iter().all(|id| original.contains(id) || isr.contains(id)),
            in_sync(target) >= in_sync(original).min(target.len()),
            self.copies_on(target) >= self.copies_on(original).min(target.len()),
            in_sync(target) >= self.min_isr_of(target) || !accepts_writes,
            target.iter().any(|id| !original.contains(id))
                || self.copies_on(target) >= self.copies_on(replicas).min(self.min_isr_of(target)),
            in_sync(target) == target.len() || target.len() >= original.len(),
            // A replica that stays alone first verifies its log, which these brokers never do.
            !matches!(target[..], [only] if original.contains(&only) && accepts_writes && self.before.is_protected()),
        ];
        let mut completed = self.clone();
        completed.end_with(target.clone());
        if !conditions.contains(&false) && completed.state.leader.is_some() {
            *self = completed;
        }
    }

    fn end_with(&mut self, replicas: Vec<BrokerId>) {
        (self.state.original, self.state.target) = (replicas.clone(), replicas.clone());
        self.set_replicas(replicas);
        self.forget_candidates_at_min_isr();
    }

    /// The removal of a replica always starts a leader epoch.
    fn set_replicas(&mut self, replicas: Vec<BrokerId>) {
        let in_sync = replicas.iter().filter(|id| self.state.isr.contains(id));
        let staying = self.state.leader.filter(|id| replicas.contains(id));
        let leader = staying.or_else(|| self.first_available(in_sync));
        let state = &mut self.state;
        let removes = state.replicas.iter().any(|id| !replicas.contains(id));
        state.leader_epoch += i32::from(removes || leader != state.leader);
        state.isr.retain(|id| replicas.contains(id));
        state.elr.retain(|id| replicas.contains(id));
        state.last_known.retain(|id| replicas.contains(id));
        state.empty.retain(|id| replicas.contains(id));
        (state.leader, state.replicas) = (leader, replicas);
    }

    fn set_leader(&mut self, leader: Option<BrokerId>) {
        self.state.leader_epoch += i32::from(leader != self.state.leader);
        self.state.leader = leader;
    }

    /// From here on records are committed, which the other replicas lack.
    fn forget_candidates_at_min_isr(&mut self) {
        if self.state.isr.len() >= self.min_isr_of(&self.state.original) {
            self.state.elr.clear();
            self.state.last_known.clear();
        }
    }

    fn first_available<'a>(&self, ids: impl IntoIterator<Item = &'a BrokerId>) -> Option<BrokerId> {
        ids.into_iter().copied().find(|id| self.available.contains(id))
    }

    fn min_isr_of(&self, replicas: &[BrokerId]) -> usize {
        self.min_isr.min(replicas.len())
    }

    /// How many of these replicas have all committed records.
    fn copies_on(&self, replicas: &[BrokerId]) -> usize {
        (&self.state.isr | &self.state.elr).iter().filter(|id| replicas.contains(id)).count()
    }

    fn is_relied_on(&self, id: &BrokerId) -> bool {
        match &self.state.isr | &self.state.elr {
            complete if complete.is_empty() => {
                self.state.last_known.first() == Some(id) || self.before.former_elr.contains(id)
            }
            complete => complete.contains(id),
        }
    }
}
