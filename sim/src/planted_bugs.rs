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

use crate::{
    property,
    scenario::{CLUSTER_SWARMS, GROUP_SWARMS, PIPELINE_SWARMS, TRANSACTION_SWARMS},
};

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
pub struct PlantedBug {
    /// The switch that enables it.
    pub bug: Bug,
    /// A one-line description.
    pub title: &'static str,
    /// The limit on the seeds needed to detect it.
    pub tier: Tier,
    /// The name of the scenario that runs with this bug by default.
    #[deprecated(note = "use `scenario()`")]
    pub hunting_ground: &'static str,
    /// The ids of the [properties](property) that are expected to detect it, the likeliest first.
    pub properties: &'static [&'static str],
}

/// The fields of a [`PlantedBug`] under their current names. A released field can have no alias.
#[derive(Clone, Copy)]
struct Definition {
    bug: Bug,
    title: &'static str,
    tier: Tier,
    scenario: &'static str,
    properties: &'static [&'static str],
}

/// A limit on the number of seeds needed to detect a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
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
    pub fn seeds_max(self) -> u64 {
        match self {
            Self::Canary => 5,
            Self::A => 50,
            Self::B => 500,
        }
    }

    /// The tier's name in `sim bugs`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Canary => "canary",
            Self::A => "A",
            Self::B => "B",
        }
    }
}

impl PlantedBug {
    #[allow(deprecated)]
    const fn new(Definition { bug, title, tier, scenario, properties }: Definition) -> Self {
        Self { bug, title, tier, hunting_ground: scenario, properties }
    }

    /// The name of the scenario that runs with this bug by default.
    #[must_use]
    #[allow(deprecated)]
    pub const fn scenario(&self) -> &'static str {
        self.hunting_ground
    }

    /// The bug's short code, or its name if it has no code.
    #[must_use]
    pub fn id(&self) -> String {
        self.bug.code().map_or_else(|| self.name(), str::to_owned)
    }

    /// The bug's name.
    #[must_use]
    pub fn name(&self) -> String {
        format!("{:?}", self.bug)
    }

    /// The names of [`Self::properties`].
    #[must_use]
    pub fn property_names(&self) -> Vec<&'static str> {
        self.properties.iter().copied().map(property::name).collect()
    }
}

const TABLES: &[&[Definition]] = &[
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
pub const ALL: &[PlantedBug] = &{
    let mut all = [PlantedBug::new(TABLES[0][0]); Bug::ALL.len()];
    let mut tables = TABLES;
    while let [table, later @ ..] = tables {
        let mut bugs = *table;
        while let [definition, rest @ ..] = bugs {
            all[definition.bug as usize] = PlantedBug::new(*definition);
            bugs = rest;
        }
        tables = later;
    }
    all
};

/// The bug with this name or code, ignoring case.
#[must_use]
pub fn find(id: &str) -> Option<&'static PlantedBug> {
    ALL.iter().find(|bug| [bug.name(), bug.id()].iter().any(|it| it.eq_ignore_ascii_case(id)))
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
            let name = planted.scenario();
            assert_eq!(scenario::pick(Some(name), 0).unwrap().name, name);
        }
    }

    #[test]
    fn bugs_are_found_by_name_and_by_code() {
        for planted in ALL {
            for id in [planted.name(), planted.id(), planted.id().to_lowercase()] {
                assert_eq!(find(&id).map(|found| found.bug), Some(planted.bug), "{id}");
            }
        }
        assert!(find("NoSuchBug").is_none());
    }
}
