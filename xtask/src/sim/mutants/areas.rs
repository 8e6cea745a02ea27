//! The mutated files, in the areas from which a sample draws equally.

use crate::sim::rules;
use crate::tidy::tracked_files;
use anyhow::Result;
use std::path::Path;

/// The state machines that belong to no other area.
const RULES: &str = "rules";

/// The mutants of any file that drop a sync, a wait or a wakeup.
pub(super) const DROPPED_CALLS: &str = "syncs, waits, wakeups";

/// The prefixes of each area's paths. A file belongs to the first area that has it.
const AREAS: [(&str, &[&str]); 8] = [
    (
        "share groups",
        &[
            "broker/src/share_partitions",
            "broker/src/coordinators/share",
            "broker/coordinator/src/share",
        ],
    ),
    (
        "tiered storage",
        &[
            "broker/tiering/src/",
            "broker/replica/src/tier",
            "broker/base/src/remote_storage/",
            "broker/src/node/remote_log_purger",
            "broker/replica_manager/src/remote_log",
            "broker/replica_manager/src/partition/tier",
        ],
    ),
    (
        "mirrors",
        &[
            "broker/src/mirroring",
            "broker/replica/src/mirror",
            "broker/replica/src/replica/mirroring",
            "broker/replica_manager/src/partition/mirror",
        ],
    ),
    (
        "repair",
        &[
            "broker/replica/src/damage",
            "broker/replica_manager/src/repairer",
            "broker/replica_manager/src/scrubber",
            "broker/replica_manager/src/partition/maintenance/damage",
            "broker/replica_manager/src/partition/maintenance/repair",
            "broker/replica_manager/src/partition/maintenance/scrub",
            "broker/storage/src/log/check",
            "broker/storage/src/log/damage",
            "broker/storage/src/log/repair",
            "broker/storage/src/log/salvage",
        ],
    ),
    ("replica manager", &["broker/replica_manager/src"]),
    ("coordinators", &["broker/src/coordinators"]),
    (
        "cluster, controller",
        &[
            "broker/base/src/cluster",
            "controller/src/controller",
            "controller/src/quorum_loop",
            "controller/src/metadata_poll",
            "controller/src/published",
        ],
    ),
    ("storage", &["broker/storage/src/"]),
];

/// Parts of the paths of tests and assertions, and of the adapters that the simulator replaces with its own.
const EXCLUDED: [&str; 8] = [
    "tests",
    "test_data",
    "sync/explored",
    "disk/os",
    "disk/residency",
    "disk/writeback",
    "remote_storage/stores",
    "/invariants.rs",
];

pub(super) fn names() -> impl Iterator<Item = &'static str> {
    [RULES].into_iter().chain(AREAS.map(|(name, _)| name)).chain([DROPPED_CALLS])
}

/// The mutated files, relative to `root`, each with the name of its area.
pub(super) fn files(root: &Path) -> Result<Vec<(&'static str, String)>> {
    let files = tracked_files(root)?.into_iter();
    Ok(files.filter_map(|file| Some((area_of(&file)?, file))).collect())
}

fn area_of(file: &str) -> Option<&'static str> {
    if !file.ends_with(".rs") || EXCLUDED.iter().any(|part| file.contains(part)) {
        return None;
    }
    let area = AREAS.iter().find(|(_, prefixes)| prefixes.iter().any(|it| file.starts_with(it)));
    area.map(|(name, _)| *name).or_else(|| rules::area_of(file).map(|_| RULES))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_prefix_adds_a_file_to_its_area() {
        let files = files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("..")).unwrap();
        for (name, prefixes) in AREAS {
            for prefix in prefixes {
                let is_added = files.iter().any(|it| it.0 == name && it.1.starts_with(prefix));
                assert!(is_added, "{prefix}");
            }
        }
        assert_eq!(area_of("broker/replica/src/leader/isr.rs"), Some(RULES));
        assert_eq!(area_of("broker/storage/src/log/job_tests.rs"), None);
    }
}
