//! The file in which the active controller keeps the metadata from before a migration.

use std::{io, path::PathBuf, sync::Arc};

use controller::upgrade::MigrationBackup;
use storage::disk::{Disk, Mode};

const FILE_NAME: &str = "metadata-before-migration.backup";

/// The backup lies beside the controller's store, which a recovery replaces.
#[derive(Debug)]
pub(super) struct BackupFile {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) metadata_log_dir: PathBuf,
}

impl MigrationBackup for BackupFile {
    fn save(&self, bytes: &[u8]) -> io::Result<PathBuf> {
        let path = self.metadata_log_dir.join(FILE_NAME);
        let temporary = path.with_extension("tmp");

        let write = || {
            // It has credentials and sensitive configuration values.
            let file = self.disk.open(&temporary, Mode::WritePrivate)?;
            file.truncate(0)?;
            file.write_all_at(bytes, 0)?;
            file.sync_data()?;

            self.disk.rename(&temporary, &path)?;
            self.disk.sync_dir(&self.metadata_log_dir)
        };
        match write() {
            Ok(()) => Ok(path),
            Err(error) => Err(io::Error::new(error.kind(), format!("{}: {error}", path.display()))),
        }
    }
}
