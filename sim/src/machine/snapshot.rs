//! Snapshots of a machine's volumes, like those of a hypervisor or a cloud.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use simdisk::DiskSnapshot;
use storage::disk::{Disk, Mode};

use super::Machine;
use crate::{observer::SavedReplicas, store::StoresSnapshot};

/// The files and the stores of a machine at one instant.
#[derive(Debug)]
pub(crate) struct Snapshot {
    files: DiskSnapshot,
    stores: StoresSnapshot,
}

/// The log directories of a broker at one instant. A controller's data is on another volume.
#[derive(Debug)]
pub(crate) struct LogsSnapshot {
    directories: Vec<PathBuf>,
    files: Vec<(PathBuf, Vec<u8>)>,
    replicas: SavedReplicas,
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

    /// Copies the formatted log directories. Those of a running broker are as a kill would leave them.
    pub(crate) fn snapshot_logs(&self) -> LogsSnapshot {
        self.note("a snapshot of its log directories is taken");
        let (mut directories, mut files) = (Vec::new(), Vec::new());

        let mut unread = self.config().log_dirs.clone();
        while let Some(path) = unread.pop() {
            let entries: Option<Vec<PathBuf>> = self
                .disk()
                .look_at_names(&path, |names| names.map(|name| path.join(name)).collect());
            if let Some(entries) = entries {
                unread.extend(entries);
                directories.push(path);
            } else if let Some(bytes) = self.disk().look_at(&path) {
                files.push((path, bytes));
            }
        }

        LogsSnapshot { directories, files, replicas: self.shared.observer.save_replicas(self.id()) }
    }

    /// Cuts the power, and puts the log directories back. The observer follows.
    pub(crate) fn roll_back_logs(&self, snapshot: LogsSnapshot) -> Result<()> {
        self.wipe()?;
        self.note("its log directories are rolled back to their snapshot");
        self.expect_damage_reports();

        let disk = self.files();
        for directory in &snapshot.directories {
            disk.create_dir_all(directory)?;
        }
        for (path, bytes) in &snapshot.files {
            disk.open(path, Mode::Write)?.write_all_at(bytes, 0)?;
        }
        disk.sync_file_system(Path::new("/"))?;

        self.state().is_formatted = true;
        self.shared.observer.restore_replicas(self.id(), snapshot.replicas);
        Ok(())
    }
}
