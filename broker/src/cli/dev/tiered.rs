//! `ottla dev --tiered`: tiered storage in a directory that the cluster's nodes share.
#![allow(clippy::disallowed_methods)] // This code is not simulated.

use std::{fs, io, path::Path};

use base::config::remote_storage::{StoreUrl, URL_KEY};

/// The object store, below the cluster's directory.
const BUCKET: &str = "bucket";

/// With the default intervals, a user would wait for minutes to see a segment move.
const SETTINGS: [&str; 4] = [
    "remote.log.storage.system.enable=true",
    "remote.log.manager.task.interval.ms=1000",
    "log.retention.check.interval.ms=1000",
    "ottla.remote.offsets.interval.ms=5000",
];

/// The settings for the cluster in the absolute path `dir`. One that has a bucket stays tiered, so
/// that a forgotten flag does not make its records unreadable.
pub(super) fn settings(is_requested: bool, dir: &Path) -> Vec<String> {
    let bucket = dir.join(BUCKET);
    if !is_requested && !bucket.is_dir() {
        return Vec::new();
    }
    let url = format!("{URL_KEY}=file://{}", bucket.display());
    SETTINGS.map(str::to_owned).into_iter().chain([url]).collect()
}

pub(super) fn create_bucket(dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir.join(BUCKET))
}

pub(super) fn welcome(url: &StoreUrl, bootstrap: &str, program: &str) -> String {
    let configs = "--config remote.storage.enable=true --config segment.bytes=1048576 \
                   --config local.retention.ms=1000";
    format!(
        "\n\
         A tiered topic, whose closed segments move to {url} within seconds:\n\
         \n  \
           {program} topic create history --partitions 1 {configs} --bootstrap {bootstrap}\n  \
           seq 1000000 | {program} produce history --bootstrap {bootstrap}\n  \
           {program} consume history --bootstrap {bootstrap} --from-beginning\n"
    )
}
