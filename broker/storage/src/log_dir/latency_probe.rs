//! A small synced write, by whose duration the broker measures the device of a log directory.

use super::LogDir;
use crate::{Error, disk::Mode};

/// It has the suffix of a temporary file, so the next start removes it.
const FILE_NAME: &str = ".latency-probe.tmp";

impl LogDir {
    /// Overwrites one sector of a file that holds no data, and syncs it.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`]. An I/O error other than a lack of space or file
    /// descriptors takes the directory offline.
    pub fn write_latency_probe(&self) -> Result<(), Error> {
        self.ensure_online()?;
        let path = self.path.join(FILE_NAME);
        let file = self.check(&path, self.disk.open(&path, Mode::Write))?;
        self.check(&path, file.write_all_at(&[1; 512], 0))?;
        self.check(&path, file.sync_data())
    }
}
