//! The source files of the state machines, which mutation testing and line coverage look at.

use crate::tidy::tracked_files;
use anyhow::Result;
use std::path::Path;

/// A group of rules.
#[derive(Debug)]
pub(crate) struct Area {
    pub(crate) name: &'static str,
    /// The library that has them, and its source directory.
    library: &'static str,
    directory: &'static str,
    /// The modules, with their submodules. An empty name stands for the whole crate.
    modules: &'static [&'static str],
}

/// An area may have several entries, for different crates.
const AREAS: &[Area] = &[
    Area {
        name: "replication",
        library: "replica",
        directory: "broker/replica/src/",
        modules: &[""],
    },
    Area {
        name: "election",
        library: "metadata",
        directory: "controller/metadata/src/",
        modules: &[
            "election",
            "isr_rejoin",
            "log_comparison",
            "reassignment",
            "decide/alter_partition",
            "decide/damage",
            "decide/elect_leaders",
            "decide/heartbeat",
            "decide/registration",
            "decide/unresponsive",
        ],
    },
    Area {
        name: "coordinator",
        library: "coordinator",
        directory: "broker/coordinator/src/",
        modules: &[""],
    },
    Area {
        name: "recovery",
        library: "storage",
        directory: "broker/storage/src/",
        modules: &[
            "leader_epoch_cache",
            "log/offset_validator",
            "log/producer_replay",
            "log/recovery",
            "log/swap",
            "log/truncation",
        ],
    },
    Area {
        name: "recovery",
        library: "metadata",
        directory: "controller/metadata/src/",
        modules: &["generation/advance", "generation/log_choice", "generation/reports"],
    },
];

pub(crate) const AREA_NAMES: [&str; 4] = ["replication", "election", "coordinator", "recovery"];

/// Parts of paths that hold tests, settings or reports, and no rules.
const NOT_RULES: [&str; 6] =
    ["tests", "three_replicas", "scenario", "config", "describe", "list_groups"];

/// The libraries that have rules, as rustc names them.
pub(crate) fn libraries() -> Vec<&'static str> {
    let mut libraries: Vec<_> = AREAS.iter().map(|area| area.library).collect();
    libraries.sort_unstable();
    libraries.dedup();
    libraries
}

/// The files of the rules, relative to `root`, each with the name of its area.
pub(crate) fn files(root: &Path) -> Result<Vec<(&'static str, String)>> {
    let files = tracked_files(root)?.into_iter();
    Ok(files.filter_map(|file| Some((area_of(&file)?, file))).collect())
}

pub(crate) fn area_of(file: &str) -> Option<&'static str> {
    let contains = |area: &&Area| {
        let Some(module) = file.strip_prefix(area.directory).and_then(|it| it.strip_suffix(".rs"))
        else {
            return false;
        };
        let is_within = |parent: &&str| Path::new(module).starts_with(parent);
        area.modules.iter().any(is_within) && !NOT_RULES.iter().any(|word| module.contains(word))
    };
    AREAS.iter().find(contains).map(|area| area.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn area_has_its_modules_and_their_submodules_but_no_tests() {
        assert_eq!(area_of("broker/replica/src/leader/isr.rs"), Some("replication"));
        assert_eq!(area_of("controller/metadata/src/election.rs"), Some("election"));
        assert_eq!(area_of("controller/metadata/src/election_preview.rs"), None);
        assert_eq!(area_of("controller/metadata/src/election/tests.rs"), None);
    }

    #[test]
    fn every_listed_module_exists() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        for Area { name, directory, modules, .. } in AREAS {
            assert!(AREA_NAMES.contains(name));
            for module in modules.iter().filter(|module| !module.is_empty()) {
                assert!(root.join(format!("{directory}{module}.rs")).is_file(), "{module}");
            }
        }
    }
}
