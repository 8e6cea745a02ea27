//! `cargo xtask sim --config FILE`: the flags that name a user's own cluster. The simulator reads the file.

use anyhow::{Context, Result};
use std::ops::RangeInclusive;
use std::path::Path;
use std::process::Command;

/// The seeds that a user's cluster runs by default.
pub(super) const SEEDS: RangeInclusive<u64> = 1..=30;

#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
pub(crate) struct UserCluster {
    /// Run the swarm on brokers with this server.properties; by default seeds 1 to 30.
    #[arg(long, value_name = "FILE", conflicts_with = "scenario")]
    pub(super) config: Option<String>,
    /// The number of those brokers; by default the fewest that the file allows.
    #[arg(long, value_name = "N", requires = "config")]
    nodes: Option<u8>,
    /// The number of racks that they are spread over.
    #[arg(long, value_name = "N", requires = "config")]
    racks: Option<u8>,
}

impl UserCluster {
    /// The same flags, for the simulator.
    pub(super) fn arguments(&self) -> Vec<String> {
        let flags = [
            ("--config", self.config.clone()),
            ("--nodes", self.nodes.map(|count| count.to_string())),
            ("--racks", self.racks.map(|count| count.to_string())),
        ];
        let given = flags.into_iter().filter_map(|(flag, value)| Some([flag.to_owned(), value?]));
        given.flatten().collect()
    }

    /// Prints the cluster's keys and guarantees, if there is one. Returns false if the simulator has
    /// refused it, and has printed why.
    pub(super) fn describe(&self, program: &Path) -> Result<bool> {
        if self.config.is_none() {
            return Ok(true);
        }

        let status = Command::new(program).arg("describe").args(self.arguments()).status();
        Ok(status.context("starting the simulator")?.success())
    }
}
