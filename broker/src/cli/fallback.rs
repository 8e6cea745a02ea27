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

use base::config::{ConfigError, Loaded, read_text};
use storage::properties;
use tracing::{error, warn};

use super::{Process, configuration::Configuration};

const KEY: &str = "ottla.config.fallback.file";

/// A valid file's text, and the path for its copy.
pub(super) struct Fallback {
    path: PathBuf,
    text: String,
}

/// Loads the configuration, or else its last valid copy.
pub(super) fn load(
    configuration: &Configuration,
    process: &Process,
) -> Result<(Loaded, Option<Fallback>), ConfigError> {
    let loaded = configuration.load(process);
    match (loaded, Fallback::of(configuration)) {
        (Ok(loaded), fallback) => Ok((loaded, fallback)),
        (Err(error), None) => Err(error),
        (Err(error), Some(Fallback { path, .. })) => {
            let copy = Configuration { config: Some(path.clone()), ..configuration.clone() };
            let Ok(loaded) = copy.load(process) else { return Err(error) };
            error!(%error, copy = %path.display(), "the configuration is invalid; starting with the last valid one");
            Ok((loaded, None))
        }
    }
}

impl Fallback {
    fn of(configuration: &Configuration) -> Option<Self> {
        // A pipe can be read only once.
        let text = read_text(configuration.config.as_ref().filter(|path| path.is_file())?).ok()?;
        let value = properties::parse(&text).ok()?.into_iter().rfind(|it| it.key == KEY)?.value;
        (!value.trim().is_empty()).then(|| Self { path: value.trim().into(), text })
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
