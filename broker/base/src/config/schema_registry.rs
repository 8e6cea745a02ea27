//! The keys of the console's schema registry.

use std::{sync::Arc, time::Duration};

use serdes::{Registry, RegistrySettings};

use super::{ConfigError, ConsoleSettings, keys, sources::Settings};

const PREFIX: &str = "ottla.console.schema.registry.";

/// The timeout for one schema with its references. A console request may need several.
const TIMEOUT: Duration = Duration::from_secs(3);

pub(super) fn from_settings(
    settings: &Settings,
) -> Result<Option<Box<RegistrySettings>>, ConfigError> {
    let lookup = |key: &str| {
        let def = keys::key(&format!("{PREFIX}{key}"))?;
        settings.value(def.name).map(|value| value.text().to_owned())
    };
    Ok(RegistrySettings::from_lookup(PREFIX, lookup).map_err(rule)?.map(Box::new))
}

impl ConsoleSettings {
    /// Creates the registry's client, if one is set. It reads the stores, and sends nothing.
    #[doc(hidden)]
    pub fn open_registry(&self) -> Result<Option<Arc<Registry>>, ConfigError> {
        let Some(settings) = self.schema_registry.clone() else { return Ok(None) };
        Ok(Some(Arc::new(Registry::new(*settings, TIMEOUT).map_err(rule)?)))
    }
}

fn rule(error: serdes::Error) -> ConfigError {
    ConfigError::Rule(error.to_string())
}

#[cfg(test)]
mod tests {
    use metadata::config::Layers;

    use super::*;
    use crate::config::{BrokerConfig, Sources, describe_broker};

    fn load(console: &str, sets: &[&str]) -> Result<BrokerConfig, ConfigError> {
        let sets = sets.iter().map(|set| format!("{PREFIX}{set}"));
        let admin = ["ottla.admin.listener=127.0.0.1:0", console].map(str::to_owned);
        let sources = Sources { sets: sets.chain(admin).collect(), ..Sources::default() };
        BrokerConfig::load(&sources).map(|loaded| loaded.config)
    }

    const ON: &str = "ottla.console.enable=true";

    #[test]
    fn credentials_are_never_shown() {
        for sets in [
            &["url=http://alice:hunter2@127.0.0.1:1"][..],
            &["url=http://127.0.0.1:1", "basic.auth.user.info=alice:hunter2"],
            &["url=http://127.0.0.1:1", "bearer.auth.token=hunter2"],
        ] {
            let config = load(ON, sets).unwrap();
            let registry = config.console.open_registry().unwrap().unwrap();
            let layers = Layers { static_broker: &config.static_overrides, ..Layers::default() };
            let (entries, console) = (describe_broker(&layers), &config.console);
            let shown = format!("{config:?} {console:?} {registry:?} {entries:?}");
            assert!(!shown.contains("hunter2"), "{sets:?}");
        }
    }

    #[test]
    fn invalid_setting_or_store_is_refused_with_its_key() {
        let error = load(ON, &["url=alice:hunter2@127.0.0.1"]).unwrap_err().to_string();
        assert!(error.contains("registry.url: ") && !error.contains("hunter2"), "{error}");

        let sets = ["url=https://127.0.0.1:1", "ssl.truststore.location=/nonexistent/ca.pem"];
        let error = load(ON, &sets).unwrap().console.open_registry().unwrap_err().to_string();
        assert!(error.contains("registry.ssl.truststore.location: "), "{error}");
        let without_console = load("ottla.console.enable=false", &sets).unwrap();
        assert!(without_console.console.open_registry().unwrap().is_none());
    }
}
