//! The `simple` assignor: each partition gets ceil(members / partitions) members, evenly and stickily.

use std::collections::{BTreeMap, BTreeSet};

use crate::consumer_group::assignment::{Assignment, Partition};

pub(super) const NAME: &str = "simple";

/// Assigns `partitions` to members that all subscribe to them, given their previous assignments.
pub(super) fn assign(partitions: &Assignment, previous: &[&Assignment]) -> Vec<Assignment> {
    let mut next = vec![Assignment::new(); previous.len()];
    if partitions.is_empty() || previous.is_empty() {
        return next;
    }
    let sharers = previous.len().div_ceil(partitions.len());
    let mut vacancies: BTreeMap<Partition, usize> =
        partitions.iter().map(|partition| (*partition, sharers)).collect();
    let total = sharers * partitions.len();
    let (quota, mut above_quota) = (total / previous.len(), total % previous.len());
    for (previous, next) in previous.iter().zip(&mut next) {
        for partition in *previous {
            let may_keep = next.len() < quota || (next.len() == quota && above_quota > 0);
            if let Some(vacancies @ 1..) = vacancies.get_mut(partition).filter(|_| may_keep) {
                above_quota -= usize::from(next.len() == quota);
                *vacancies -= 1;
                next.insert(*partition);
            }
        }
    }
    let mut by_load: BTreeSet<(usize, usize)> =
        next.iter().enumerate().map(|(member, kept)| (kept.len(), member)).collect();
    for (partition, vacancies) in vacancies {
        let others = by_load.iter().filter(|(_, member)| !next[*member].contains(&partition));
        let chosen: Vec<_> = others.take(vacancies).copied().collect();
        for (load, member) in chosen {
            by_load.remove(&(load, member));
            by_load.insert((load + 1, member));
            next[member].insert(partition);
        }
    }
    next
}
