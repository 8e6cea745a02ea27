//! Repeats a client's group checks with the default settings of both the client and the brokers.
//!
//! These checks mostly wait for the session of a crashed member to expire, so they run concurrently
//! with the client's other checks, on a separate cluster.

use super::{CLIENT, clusters, ottla, tell_of};
use crate::cluster::{self, Cluster};
use crate::journal::finish;
use crate::step::Stage;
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
        stage: &mut Stage<'_>,
        name: &str,
        program: impl Fn() -> Command,
        adapter: &[&str],
    ) -> Result<Self> {
        let binary = ottla(stage)?;
        let data = clusters(stage).join(format!("{name}-at-defaults"));
        let cluster = Cluster::start(cluster::free_ports()?, &binary, data, &[])?;
        let mut program = program();
        program.env("AT_DEFAULTS", "");
        tell_of(&cluster, &mut program);
        let checks = Checks(stage.journal.start(program.args(adapter))?);
        Ok(Self { checks, cluster })
    }

    pub(super) fn finish(mut self) -> Result<()> {
        let log = self.cluster.log();
        let ended = finish(&mut self.checks.0, "the group checks", CLIENT);
        ended.and_then(|()| self.cluster.stop()).with_context(|| {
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
