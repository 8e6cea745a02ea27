//! The flags that select a node's configuration: `--config`, `--set` and `--strict`.

use std::path::PathBuf;

use base::config::{BrokerConfig, ConfigError, Loaded, Logins, Sources, read_text};
use clap::Args;

use super::{Process, cgroup, file_modes, host_name};

/// The sources of a node's configuration.
#[derive(Debug, Args)]
pub(super) struct Configuration {
    /// A file in the format of Kafka's server.properties. Without one, the node is a single-node
    /// cluster on 127.0.0.1:9092, with its data in ./data.
    #[arg(long, short, value_name = "FILE")]
    pub(super) config: Option<PathBuf>,
    /// Set a key, overriding the file and the environment. May be repeated.
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = without_units)]
    pub(super) sets: Vec<String>,
    /// Fail on unknown keys instead of warning about them.
    #[arg(long)]
    pub(super) strict: bool,
}

/// Converts the value of a `--set` such as `log.retention.ms=7d` into a plain number.
pub(super) fn without_units(setting: &str) -> Result<String, String> {
    let Some((key, value)) = setting.split_once('=') else { return Ok(setting.to_owned()) };
    Ok(format!("{key}={}", tools::expand_units(key.trim(), value)?))
}

impl Configuration {
    pub(super) fn load(&self, process: &Process) -> Result<Loaded, ConfigError> {
        self.load_with(process, Logins::Required)
    }

    /// Also applies `ottla.files.private.enable` to the process, so that no command can forget it.
    pub(super) fn load_with(
        &self,
        process: &Process,
        logins: Logins,
    ) -> Result<Loaded, ConfigError> {
        let sources = self.sources(process)?;
        let memory = cgroup::own_memory();
        let loaded = BrokerConfig::load_within(&sources, logins, memory)?;
        if loaded.config.has_private_files {
            file_modes::restrict_umask();
        }

        match host_name::to_advertise(&loaded.config, &sources.hostname, host_name::canonical) {
            Some(hostname) => {
                BrokerConfig::load_within(&Sources { hostname, ..sources }, logins, memory)
            }
            None => Ok(loaded),
        }
    }

    fn sources(&self, process: &Process) -> Result<Sources, ConfigError> {
        let read = |path: &PathBuf| match read_text(path) {
            Ok(text) => Ok((path.clone(), text)),
            Err(source) => Err(ConfigError::Read { path: path.clone(), source }),
        };
        Ok(Sources {
            file: self.config.as_ref().map(read).transpose()?,
            environment: process.environment.clone(),
            sets: self.sets.clone(),
            strict: self.strict,
            hostname: process.hostname.clone(),
        })
    }
}
