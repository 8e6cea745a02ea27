//! Snapshots of a stopped machine's volumes, like those of a hypervisor or a cloud.

use anyhow::{Context, Result, ensure};
use simdisk::DiskSnapshot;

use super::Machine;
use crate::store::StoresSnapshot;

/// The files and the stores of a machine at one instant.
#[derive(Debug)]
pub(crate) struct Snapshot {
    files: DiskSnapshot,
    stores: StoresSnapshot,
}

impl Machine {
    /// Copies the files and the stores. The process must have ended.
    pub(crate) fn snapshot(&self) -> Result<Snapshot> {
        ensure!(!self.is_running(), "node {} runs during its snapshot", self.id());
        self.note("a snapshot is taken");

        let stores = self.stores().snapshot().context("copying the stores")?;
        Ok(Snapshot { files: self.disk().snapshot(), stores })
    }

    /// Kills the process, and puts the files and the stores back. The caller tells the observer.
    pub(crate) fn roll_back(&self, snapshot: &Snapshot) -> Result<()> {
        self.kill();
        self.note("is rolled back to its snapshot");
        self.expect_damage_reports();

        self.disk().roll_back(&snapshot.files);
        self.stores().roll_back(&snapshot.stores).context("putting the stores back")
    }
}
