//! The definition of a scenario: a name, a cluster spec and the function to run.

use anyhow::Result;
use futures_util::future::LocalBoxFuture;

use crate::{cluster_spec::ClusterSpec, world::World};

/// A named simulation that runs with any seed.
#[derive(Debug)]
pub(crate) struct Scenario {
    /// The name that selects it on the command line.
    pub(crate) name: &'static str,
    spec: fn() -> ClusterSpec,
    run: ScenarioFn,
}

type ScenarioFn = fn(World) -> LocalBoxFuture<'static, Result<()>>;

impl Scenario {
    /// Creates a scenario that runs `run` on the cluster that `spec` returns.
    #[must_use]
    pub(crate) const fn new(
        name: &'static str,
        spec: fn() -> ClusterSpec,
        run: ScenarioFn,
    ) -> Self {
        Self { name, spec, run }
    }

    /// The spec of the cluster. It may depend on the seed.
    #[must_use]
    pub(crate) fn spec(&self) -> ClusterSpec {
        (self.spec)()
    }

    /// Runs the scenario.
    ///
    /// # Errors
    /// A check failed.
    pub(crate) async fn run(&self, world: World) -> Result<()> {
        (self.run)(world).await
    }
}
