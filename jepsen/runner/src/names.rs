//! The names of a run's topics, groups and transactional ids, and their keys in the history.

use std::collections::BTreeSet;

use jepsen::{Key, Thread};

use crate::options::Workload;

/// The partitions of a topic that holds records: two per broker of a small cluster.
pub(crate) const PARTITIONS: i32 = 6;

/// Fewer than the default number of members, so that two members compete for each partition.
const SHARE_PARTITIONS: i32 = 3;

/// The number of groups whose offsets are registers. Several groups have several coordinators.
const OFFSET_REGISTERS: i32 = 3;

/// The number of topics whose configurations are registers.
const CONFIG_REGISTERS: i32 = 2;

/// The distance between the first keys of two workloads.
const KEYS_PER_WORKLOAD: i64 = 10;

/// The names of one run. All start with a prefix that no other run has.
#[derive(Clone, Debug)]
pub(crate) struct Names {
    pub(crate) prefix: String,
}

impl Names {
    pub(crate) fn new(prefix: &str, random: u64) -> Self {
        Self { prefix: format!("{prefix}-{:012x}", random >> 16) }
    }

    /// The name of a workload's only topic, and of its only group.
    pub(crate) fn of(&self, workload: Workload) -> String {
        format!("{}-{workload}", self.prefix)
    }

    /// The name of the group or topic that holds a register.
    pub(crate) fn of_register(&self, workload: Workload, index: i32) -> String {
        format!("{}-{workload}-{index}", self.prefix)
    }

    pub(crate) fn transactional_id(&self, thread: Thread) -> String {
        format!("{}-{}", self.of(Workload::Transactions), thread.0)
    }

    pub(crate) fn topics(&self, workload: Workload) -> Vec<String> {
        match workload {
            Workload::Configs => self.registers(workload),
            _ => vec![self.of(workload)],
        }
    }

    pub(crate) fn groups(&self, workloads: &BTreeSet<Workload>) -> Vec<String> {
        let of_workload = |&workload: &Workload| match workload {
            Workload::Subscribe | Workload::Transactions | Workload::Share => {
                vec![self.of(workload)]
            }
            Workload::Offsets => self.registers(workload),
            Workload::Assign | Workload::Configs => Vec::new(),
        };
        workloads.iter().flat_map(of_workload).collect()
    }

    /// The meaning of a workload's keys, for the report.
    pub(crate) fn describe_keys(&self, workload: Workload) -> String {
        let last = key_count(workload) - 1;
        let (keys, name) = ([0, last].map(|index| key(workload, index)), self.of(workload));
        let meaning = match workload {
            Workload::Offsets => format!("groups {name}-0 to -{last}"),
            Workload::Configs => format!("topics {name}-0 to -{last}"),
            _ => format!("partitions 0 to {last} of {name}"),
        };
        format!("{} to {}: {meaning}", keys[0], keys[1])
    }

    fn registers(&self, workload: Workload) -> Vec<String> {
        (0..key_count(workload)).map(|index| self.of_register(workload, index)).collect()
    }
}

/// The number of a workload's partitions or registers.
pub(crate) fn key_count(workload: Workload) -> i32 {
    match workload {
        Workload::Offsets => OFFSET_REGISTERS,
        Workload::Configs => CONFIG_REGISTERS,
        Workload::Share => SHARE_PARTITIONS,
        _ => PARTITIONS,
    }
}

/// The key of a partition or register. Workloads share one history, so their keys are disjoint.
pub(crate) fn key(workload: Workload, index: i32) -> Key {
    Key(workload as i64 * KEYS_PER_WORKLOAD + i64::from(index))
}

pub(crate) fn keys(workload: Workload) -> Vec<Key> {
    (0..key_count(workload)).map(|index| key(workload, index)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_all_workloads_are_distinct() {
        let all: Vec<Key> = Workload::ALL.into_iter().flat_map(keys).collect();
        assert_eq!(all.len(), BTreeSet::from_iter(&all).len());
    }

    #[test]
    fn every_name_starts_with_the_prefix_and_the_id() {
        let names = Names::new("team", 0xabcd << 16);
        let mut all = names.groups(&Workload::ALL.into());
        all.extend(Workload::ALL.into_iter().flat_map(|workload| names.topics(workload)));
        all.push(names.transactional_id(Thread(3)));
        assert_eq!(all.len(), 14);
        assert!(all.iter().all(|name| name.starts_with("team-00000000abcd-")), "{all:?}");
    }
}
