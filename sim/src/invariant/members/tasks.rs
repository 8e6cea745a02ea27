//! `one-task-owner`: the ownership of a Streams group's tasks, from its members' claims.
//!
//! An active task has one owner in each epoch, like a partition. It also has one at each time, among the
//! members that the coordinator cannot have removed yet. No two of those share a process and a task.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use anyhow::{Result, ensure};
use protocol::GenerationId;

use super::{GroupModel, Ownership};
use crate::{
    property::{Finding, ONE_TASK_OWNER, Violation},
    workload::streams::{Claim, Role, TIMEOUT, Task},
};

/// While the quorum is down, a deposed coordinator may extend the claims of removed members.
pub(crate) fn check(
    claims: &[Claim],
    was_quorum_down: &dyn Fn(&Range<Duration>) -> bool,
) -> Result<(), Violation> {
    let (mut group, mut latest) = (GroupModel::default(), BTreeMap::<_, &Claim>::new());
    for claim in claims {
        let violation = |task: &Task, details| Violation {
            property: ONE_TASK_OWNER,
            partition: None,
            details: format!("task {task}: {details}, at {claim:?}"),
        };
        group.instances.insert(claim.member, claim.instance);
        let generation = GenerationId(claim.epoch.0);
        let ownership = Ownership { generation, since: claim.at, owner: claim.member };
        let before = latest.insert(claim.member, claim);
        if before.is_none_or(|it| (it.epoch, &it.assigned) != (claim.epoch, &claim.assigned)) {
            for (task, _) in claim.assigned.iter().filter(|(_, role)| **role == Role::Active) {
                let assigned = group.assign(task, ownership);
                assigned.map_err(|Finding { details, .. }| violation(task, details))?;
            }
        }
        for other in latest.values().filter(|other| overlap(claim, other)) {
            let conflict = claim.held.iter().find(|(task, role)| {
                other.held.get(task).is_some_and(|others| {
                    claim.process == other.process || [**role, *others] == [Role::Active; 2]
                })
            });
            if let Some((task, _)) = conflict
                && !was_quorum_down(&(other.at.saturating_sub(TIMEOUT)..claim.at))
            {
                return Err(violation(task, format!("it is still held by {other:?}")));
            }
        }
    }
    Ok(())
}

/// Whether both claims are certainly in effect. The processes of a static member are one owner.
fn overlap(claim: &Claim, other: &Claim) -> bool {
    let is_same_instance = claim.instance.is_some() && claim.instance == other.instance;
    claim.member != other.member && !is_same_instance && claim.at < claim.until.min(other.until)
}

/// Checks that each of `tasks` now has one active owner, and the given number of standbys.
pub(crate) fn check_all_owned(
    claims: &[Claim],
    tasks: &[(Task, usize)],
    now: Duration,
) -> Result<()> {
    let mut latest: BTreeMap<_, _> = claims.iter().map(|claim| (claim.member, claim)).collect();
    latest.retain(|_, claim| now < claim.until);
    for (task, standbys) in tasks {
        let count = |role| latest.values().filter(|it| it.held.get(task) == Some(&role)).count();
        let counts = (count(Role::Active), count(Role::Standby));
        ensure!(
            counts == (1, *standbys),
            "task {task} has {counts:?} active and standby owners, not (1, {standbys}): {latest:?}"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use protocol::{MemberEpoch, PartitionIndex};

    use super::*;
    use crate::workload::{members::ConsumerId, streams::Tasks};

    /// A claim of one task that lasts three seconds.
    fn claim(second: u64, member: u32, process: &str, epoch: i32, role: Role) -> Claim {
        let held = Tasks::from([(Task { topic: "1".into(), partition: PartitionIndex(0) }, role)]);
        Claim {
            at: Duration::from_secs(second),
            member: ConsumerId(member),
            instance: None,
            process: process.to_owned(),
            epoch: MemberEpoch(epoch),
            assigned: held.clone(),
            held,
            until: Duration::from_secs(second + 3),
        }
    }

    #[test]
    fn second_holder_needs_an_expired_claim_or_another_role_and_process() {
        let allows = |next| check(&[claim(0, 1, "a", 1, Role::Active), next], &|_| false).is_ok();
        assert!(!allows(claim(1, 2, "b", 2, Role::Active)));
        assert!(allows(claim(4, 2, "b", 2, Role::Active)));
        assert!(!allows(claim(4, 2, "b", 1, Role::Active)), "the epoch is the same");
        assert!(allows(claim(1, 2, "b", 1, Role::Standby)));
        assert!(!allows(claim(1, 2, "a", 1, Role::Standby)));
    }
}
