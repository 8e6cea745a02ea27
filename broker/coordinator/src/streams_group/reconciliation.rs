//! The rules that roles add to the reconciliation of KIP-848.
//!
//! - The threads of a process share a state directory, so a process holds a task at most once.
//! - A member changes a task's role in one response, so that the client keeps the store open.

use protocol::MemberEpoch;

use super::{
    Member,
    tasks::{Role, Task, Tasks},
};
use crate::membership::CurrentAssignment;

/// Whether a member of `process_id` may get a task, given the `others` that hold it in any role.
pub(super) fn is_free<'a>(
    (role, id): &Task,
    process_id: &str,
    mut others: impl Iterator<Item = &'a Member>,
) -> bool {
    let (active, standby) = ((Role::Active, id.clone()), (Role::Standby, id.clone()));
    others.all(|other| match other.metadata.process_id == process_id {
        true => !other.current.holds(&active) && !other.current.holds(&standby),
        false => *role == Role::Standby || !other.current.holds(&active),
    })
}

/// The `owned` tasks, with each standby that the coordinator has promoted as an active task. The
/// member may have missed that response, or not have applied it yet.
pub(super) fn with_promotions(owned: &Tasks, current: &CurrentAssignment<Task>) -> Tasks {
    let promote = |task: &Task| {
        let active = (Role::Active, task.1.clone());
        if !current.holds(task) && current.holds(&active) { active } else { task.clone() }
    };
    owned.iter().map(promote).collect()
}

/// The next step towards the target assignment.
pub(super) fn reconcile(
    current: &CurrentAssignment<Task>,
    target_epoch: MemberEpoch,
    target: &Tasks,
    owned: Option<&Tasks>,
    is_free: impl Fn(&Task) -> bool,
) -> CurrentAssignment<Task> {
    let in_role = |role: Role, task: &Task| (role, task.1.clone());
    // A standby that is to be promoted stays until the active task is granted.
    let assigned = current.assigned.iter().filter(|task| task.0 == Role::Standby);
    let waiting: Tasks =
        assigned.filter(|task| target.contains(&in_role(Role::Active, task))).cloned().collect();
    let mut next = current.reconcile(target_epoch, &(target | &waiting), owned, is_free);
    for standby in &waiting {
        if next.assigned.contains(&in_role(Role::Active, standby)) {
            next.assigned.remove(standby);
        }
    }
    // A demoted task becomes a standby in the response that revokes it.
    if next != *current {
        let revoked = next.pending_revocation.iter().filter(|task| task.0 == Role::Active);
        let standbys = revoked.map(|task| in_role(Role::Standby, task));
        next.assigned.extend(standbys.filter(|standby| target.contains(standby)));
    }
    next
}
