//! The definition of a scenario: a name, a cluster spec and the function to run.

use anyhow::Result;
use futures_util::future::LocalBoxFuture;

use crate::{shape::Shape, world::World};

/// A named simulation that runs with any seed.
#[derive(Debug)]
pub struct Scenario {
    /// The name that selects it on the command line.
    pub name: &'static str,
    shape: fn() -> Shape,
    play: Play,
}

type Play = fn(World) -> LocalBoxFuture<'static, Result<()>>;

impl Scenario {
    /// Creates a scenario that runs `run` on the cluster that `spec` returns.
    #[must_use]
    pub const fn new(name: &'static str, shape: fn() -> Shape, play: Play) -> Self {
        Self { name, shape, play }
    }

    /// The spec of the cluster. It may depend on the seed.
    #[must_use]
    pub fn shape(&self) -> Shape {
        (self.shape)()
    }

    /// Runs the scenario.
    ///
    /// # Errors
    /// A check failed.
    pub async fn play(&self, world: World) -> Result<()> {
        (self.play)(world).await
    }
}
