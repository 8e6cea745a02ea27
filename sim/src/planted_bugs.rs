//! Known classes of bugs, planted in our code behind switches. The simulator must detect each one
//! within a limited number of seeds, which tests the simulator itself.
//!
//! Add one only to show that a check finds a loss or an outage that was real, or that a new check
//! works. Mutants cover the rest without a switch in the product.

mod backups;
mod controllers;
mod groups;
mod lives;
mod mirrors;
mod replication;
mod reverted_fixes;
mod schemas;
mod share_groups;
mod storage;
mod tiered_storage;
mod transactions;
mod trash;

use protocol::Bug;

use crate::scenario::{CLUSTER_SWARMS, GROUP_SWARMS, PIPELINE_SWARMS, TRANSACTION_SWARMS};

/// The scenario for bugs that any producer or consumer can hit.
const CLUSTER_SWARM: &str = CLUSTER_SWARMS[0].name;

/// The scenario for bugs that only consumer groups hit.
const GROUP_SWARM: &str = GROUP_SWARMS[0].name;

/// The scenario for bugs in transactions.
const TRANSACTION_SWARM: &str = TRANSACTION_SWARMS[0].name;

/// The scenario for bugs in the offsets of transactions.
const PIPELINE_SWARM: &str = PIPELINE_SWARMS[0].name;

/// A planted bug, and how the simulator is expected to detect it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PlantedBug {
    /// The switch that enables it.
    pub(crate) bug: Bug,
    /// A one-line description.
    pub(crate) title: &'static str,
    /// The limit on the seeds needed to detect it.
    pub(crate) tier: Tier,
    /// The name of the scenario that runs with this bug by default.
    pub(crate) scenario: &'static str,
    /// The [properties](crate::property) that are expected to detect it, the likeliest first.
    pub(crate) properties: &'static [&'static str],
}

/// A limit on the number of seeds needed to detect a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tier {
    /// Nearly every seed detects the bug.
    Canary,
    /// The bug needs a common combination of faults.
    A,
    /// The bug needs a rare combination of faults.
    B,
}

impl Tier {
    /// The number of seeds within which the bug must be detected.
    #[must_use]
    pub(crate) fn seeds_max(self) -> u64 {
        match self {
            Self::Canary => 5,
            Self::A => 50,
            Self::B => 500,
        }
    }

    /// The tier's name in `sim bugs`.
    #[must_use]
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Canary => "canary",
            Self::A => "A",
            Self::B => "B",
        }
    }
}

impl PlantedBug {
    /// The bug's name.
    #[must_use]
    pub(crate) fn name(&self) -> String {
        format!("{:?}", self.bug)
    }
}

const TABLES: &[&[PlantedBug]] = &[
    replication::BUGS,
    controllers::BUGS,
    storage::BUGS,
    groups::BUGS,
    transactions::BUGS,
    share_groups::BUGS,
    tiered_storage::BUGS,
    mirrors::BUGS,
    schemas::BUGS,
    trash::BUGS,
    lives::BUGS,
    backups::BUGS,
    reverted_fixes::BUGS,
];

/// All planted bugs, in the order of [`Bug::ALL`].
pub(crate) const ALL: &[PlantedBug] = &{
    let mut all = [TABLES[0][0]; Bug::ALL.len()];
    let mut tables = TABLES;
    while let [table, later @ ..] = tables {
        let mut bugs = *table;
        while let [planted, rest @ ..] = bugs {
            all[planted.bug as usize] = *planted;
            bugs = rest;
        }
        tables = later;
    }
    all
};

/// The bug with this name, ignoring case.
#[must_use]
pub(crate) fn find(name: &str) -> Option<&'static PlantedBug> {
    ALL.iter().find(|bug| bug.name().eq_ignore_ascii_case(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario;

    #[test]
    fn every_bug_is_listed_once() {
        let listed: Vec<Bug> = ALL.iter().map(|planted| planted.bug).collect();
        assert_eq!(listed, Bug::ALL);
    }

    #[test]
    fn every_default_scenario_exists() {
        for planted in ALL {
            let name = planted.scenario;
            assert_eq!(scenario::pick(Some(name), 0).unwrap().name, name);
        }
    }

    #[test]
    fn bugs_are_found_by_name_in_any_case() {
        for planted in ALL {
            for name in [planted.name(), planted.name().to_lowercase()] {
                assert_eq!(find(&name).map(|found| found.bug), Some(planted.bug), "{name}");
            }
        }
        assert!(find("NoSuchBug").is_none());
    }
}
