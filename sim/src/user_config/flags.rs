//! The command-line flags that name a user's cluster.

use std::fmt;

use anyhow::{Context, Result, bail, ensure};
use storage::properties;

use super::UserConfig;
use crate::report::shell_word;

/// `--config`, `--nodes` and `--racks`. They display as a shell takes them, each after a space.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterFlags {
    config: Option<String>,
    nodes: Option<u8>,
    racks: Option<u8>,
}

impl ClusterFlags {
    /// The names of the flags.
    pub(crate) const NAMES: [&str; 3] = ["--config", "--nodes", "--racks"];

    /// Takes the value of a flag.
    ///
    /// # Errors
    /// The flag is none of [`Self::NAMES`], or its value is invalid.
    pub(crate) fn set(&mut self, flag: &str, value: &str) -> Result<()> {
        let count = || {
            let count = value.parse::<u8>().ok().filter(|count| *count > 0);
            count.with_context(|| {
                format!("invalid {flag} {value}: expected a small positive number")
            })
        };

        match flag {
            "--config" => self.config = Some(value.to_owned()),
            "--nodes" => self.nodes = Some(count()?),
            "--racks" => self.racks = Some(count()?),
            _ => bail!("unknown option {flag}"),
        }
        Ok(())
    }

    /// Reads the file of `--config`. `None` without that flag.
    ///
    /// # Errors
    /// The file cannot be read or simulated, or another flag is given without it.
    pub(crate) fn load(&self) -> Result<Option<UserConfig>> {
        let Some(path) = &self.config else {
            ensure!(self.nodes.or(self.racks).is_none(), "--nodes and --racks need --config FILE");
            return Ok(None);
        };

        let bytes = std::fs::read(path).with_context(|| format!("reading {path}"))?;
        let config = UserConfig::parse(&properties::decode(&bytes), self.nodes, self.racks);
        config.map(Some).with_context(|| format!("cannot simulate {path}"))
    }
}

impl fmt::Display for ClusterFlags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(path) = &self.config {
            write!(f, " --config {}", shell_word(path))?;
        }
        if let Some(nodes) = self.nodes {
            write!(f, " --nodes {nodes}")?;
        }
        if let Some(racks) = self.racks {
            write!(f, " --racks {racks}")?;
        }
        Ok(())
    }
}
