//! Runs `ottla recover` on a stopped machine.

use std::sync::Arc;

use anyhow::Result;
use broker::{
    Env,
    observer::NoopObserver,
    recover::{self, RecoverError, RecoverOptions},
};
use store::Stores;

use super::{Machine, Shared};

impl Machine {
    /// Makes this controller the only voter of a new quorum generation.
    ///
    /// # Errors
    /// The recovery was refused, or the disk failed.
    pub(crate) async fn recover_quorum(&self, options: RecoverOptions) -> Result<()> {
        let plan = Box::pin(recover::plan(&self.shared.config, &self.tool_env(), options)).await?;
        let (quorum, source) = (plan.quorum.clone(), plan.sources[plan.chosen].backup.index);
        Box::pin(plan.execute()).await?;
        self.note(format_args!(
            "generation {} starts from entry {source}",
            quorum.image.generation()
        ));
        self.state().is_formatted = true;
        self.shared.observer.quorum_recovered(self.id(), &quorum);
        Ok(())
    }

    /// Empties the store of a controller whose quorum a recovery has replaced.
    ///
    /// # Errors
    /// No newer generation is known, or the disk failed.
    pub(crate) async fn rejoin_quorum(&self) -> Result<()> {
        let planned = recover::plan_rejoin(&self.shared.config, &self.tool_env(), None).await;
        if let Err(RecoverError::Unreadable { path, .. }) = &planned
            && self.has_lost_store()
        {
            // As the error advises. The next attempt finds no store.
            self.shared.stores.destroy(path)?;
        }
        planned?.execute().await?;
        self.note("its controller is a newcomer");
        self.shared.observer.controller_rejoined(self.id());
        Ok(())
    }

    /// The environment of a command that the operator runs on the machine.
    fn tool_env(&self) -> Env {
        let Shared { network, disk, stores, clock, entropy, address, .. } = &*self.shared;
        network.power_on(*address);
        Env {
            net: network.for_machine(*address),
            connections_max: usize::MAX,
            disk: Arc::new(disk.reopen()),
            stores: Arc::clone(stores) as _,
            clock: Arc::clone(clock) as _,
            entropy: Arc::clone(entropy),
            quorum_runtime: tokio::runtime::Handle::current(),
            observer: Arc::new(NoopObserver),
            object_store: None,
        }
    }
}
