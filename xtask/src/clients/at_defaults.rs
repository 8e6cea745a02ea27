//! Repeats a client's group checks with the default settings of both the client and the brokers.
//!
//! These checks mostly wait for the session of a crashed member to expire, so they run concurrently
//! with the client's other checks, on a separate cluster.

use super::{CLIENT_TIMEOUT, clusters_directory, ottla, pass_cluster};
use crate::cluster::{self, Cluster};
use crate::step::StepContext;
use crate::step_log::finish;
use anyhow::{Context, Result};
use std::process::{Child, Command};

pub(super) struct AtDefaults {
    /// Declared first, so that it is dropped before the cluster, also after a failure.
    checks: Checks,
    cluster: Cluster,
}

struct Checks(Child);

impl AtDefaults {
    pub(super) fn start(
        context: &mut StepContext<'_>,
        name: &str,
        program: impl Fn() -> Command,
        adapter: &[&str],
    ) -> Result<Self> {
        let binary = ottla(context)?;
        let data = clusters_directory(context).join(format!("{name}-at-defaults"));
        let cluster = Cluster::start(cluster::free_ports()?, &binary, data, &[])?;
        let mut program = program();
        program.env("AT_DEFAULTS", "");
        pass_cluster(&cluster, &mut program);
        let checks = Checks(context.log.start(program.args(adapter))?);
        Ok(Self { checks, cluster })
    }

    pub(super) fn finish(mut self) -> Result<()> {
        let log = self.cluster.log();
        let result = finish(&mut self.checks.0, "the group checks", CLIENT_TIMEOUT);
        result.and_then(|()| self.cluster.stop()).with_context(|| {
            format!("group checks with default settings; the cluster's log is {}", log.display())
        })
    }
}

impl Drop for Checks {
    fn drop(&mut self) {
        // The process may have exited already. Group members exit when their stdin closes.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
