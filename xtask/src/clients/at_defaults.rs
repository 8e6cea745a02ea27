//! Repeats a client's group checks with the default settings of both the client and the brokers.
//!
//! These checks mostly wait for the session of a crashed member to expire, so they run concurrently
//! with the client's other checks, on a separate cluster.

use super::{CLIENT_TIMEOUT, clusters_directory, ottla, pass_cluster};
use crate::cluster::{self, NODES};
use crate::step::StepContext;
use anyhow::{Context, Result};
use std::path::PathBuf;
use std::process::Command;
use testkit::Process;

pub(super) struct AtDefaults {
    /// Declared first, so that it is dropped before the cluster, also after a failure.
    checks: Process,
    cluster: ottla_fixture::Cluster,
    directory: PathBuf,
}

impl AtDefaults {
    pub(super) fn start(
        context: &mut StepContext<'_>,
        name: &str,
        program: impl Fn() -> Command,
        adapter: &[&str],
    ) -> Result<Self> {
        let directory = clusters_directory(context).join(format!("{name}-at-defaults"));
        let cluster = cluster::dev_cluster(&ottla(context)?, &directory, NODES, &[])?;
        let mut program = program();
        program.env("AT_DEFAULTS", "");
        pass_cluster(&cluster, &mut program);
        Ok(Self { checks: context.log.start(program.args(adapter))?, cluster, directory })
    }

    pub(super) fn finish(mut self) -> Result<()> {
        let result = self.checks.finish(CLIENT_TIMEOUT).and_then(|()| Ok(self.cluster.close()?));
        let directory = self.directory.display();
        result.with_context(|| format!("group checks with default settings: see {directory}"))
    }
}
