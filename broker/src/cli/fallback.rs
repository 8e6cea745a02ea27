//! `ottla.config.fallback.file`: the last configuration with which the node has started.
//!
//! An orchestrator may restart any node with a new file, even while the first node fails on it.

#![allow(clippy::disallowed_methods)] // This code is not simulated.

use std::{
    fs,
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::PathBuf,
};

use base::config::read_text;
use storage::properties;
use tracing::{error, warn};

use super::{Error, Exit, configuration::Configuration};

const KEY: &str = "ottla.config.fallback.file";

/// The text of a configuration file, and the paths that it lists in the key.
pub(super) struct Fallback {
    text: String,
    path: PathBuf,
    others: Vec<PathBuf>,
}

impl Fallback {
    pub(super) fn of(configuration: &Configuration) -> Option<Self> {
        // A pipe can be read only once.
        let text = read_text(configuration.config.as_ref().filter(|path| path.is_file())?).ok()?;
        let value = properties::parse(&text).ok()?.into_iter().rfind(|it| it.key == KEY)?.value;
        let mut paths =
            value.split(',').map(str::trim).filter(|it| !it.is_empty()).map(PathBuf::from);
        Some(Self { text, path: paths.next()?, others: paths.collect() })
    }

    /// The file to start with instead, if a changed configuration may have caused the error.
    pub(super) fn after(self, error: &Error) -> Option<PathBuf> {
        let (text, path) = [self.path]
            .into_iter()
            .chain(self.others)
            .find_map(|it| Some((read_text(&it).ok()?, it)))?;
        let is_invalid = error.exit() == Exit::Usage
            || matches!(error, Error::Node(base::error::Error::Listen { .. }));
        (is_invalid && text != self.text).then(|| {
  error!(%error, copy = %path.display(), "the configuration is invalid; starting with the last valid one");
  path
 })
    }

    pub(super) fn save(&self) {
        if let Err(error) = self.write() {
            warn!(%error, path = %self.path.display(), "cannot write {KEY}");
            // An older copy may lack a restriction that has applied since.
            if read_text(&self.path).is_ok_and(|text| text != self.text) {
                let _ = fs::remove_file(&self.path);
            }
        }
    }

    fn write(&self) -> io::Result<()> {
        let partial = self.path.with_added_extension("partial");
        let mut file = fs::OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&partial)?;
        file.write_all(self.text.as_bytes())?;
        file.sync_all()?;
        fs::rename(partial, &self.path)
    }
}
