//! Finds the value of a key for one listener and mechanism.

use std::time::Duration;

use metadata::config::{ConfigValue, Overrides};
use sasl::Mechanism;

use crate::config::{keys, sources::FOREVER};

/// The static configuration as one listener sees it. Its values are already validated.
#[derive(Clone, Copy)]
pub(super) struct Lookup<'a> {
    overrides: &'a Overrides,
    pub(super) listener: &'a str,
    mechanism: Option<Mechanism>,
}

impl<'a> Lookup<'a> {
    pub(super) fn new(overrides: &'a Overrides, listener: &'a str) -> Self {
        Self { overrides, listener, mechanism: None }
    }

    pub(super) fn with(self, mechanism: Mechanism) -> Self {
        Self { mechanism: Some(mechanism), ..self }
    }

    /// The key with the prefixes of the listener and the mechanism.
    pub(super) fn prefixed(self, name: &str) -> String {
        let mechanism = self.mechanism.map(|it| format!("{it}.")).unwrap_or_default();
        format!("listener.name.{}.{mechanism}{name}", self.listener).to_lowercase()
    }

    /// The form of the key that supplies the value.
    pub(super) fn key(self, name: &str) -> String {
        let prefixed = [self, Self { mechanism: None, ..self }].map(|scope| scope.prefixed(name));
        let set = prefixed.into_iter().find(|key| self.overrides.contains_key(key));
        set.unwrap_or_else(|| name.to_owned())
    }

    /// The text of exactly this key, unless it is empty.
    pub(super) fn exact(self, key: &str) -> Option<&'a str> {
        self.overrides.get(key).map(String::as_str).filter(|text| !text.is_empty())
    }

    /// The text that was set, unless it is empty.
    pub(super) fn text(self, name: &str) -> Option<&'a str> {
        self.exact(&self.key(name))
    }

    pub(super) fn number(self, name: &str) -> i64 {
        self.value(name).number()
    }

    /// `None` for a negative value.
    pub(super) fn millis(self, name: &str) -> Option<Duration> {
        u64::try_from(self.number(name)).ok().map(|ms| Duration::from_millis(ms).min(FOREVER))
    }

    pub(super) fn boolean(self, name: &str) -> bool {
        self.value(name).boolean()
    }

    pub(super) fn list(self, name: &str) -> Vec<String> {
        self.value(name).list().to_vec()
    }

    fn value(self, name: &str) -> ConfigValue {
        let def = keys::key(name).expect("the key is in the tables");
        let set = self.overrides.get(&self.key(name)).and_then(|text| def.parse(text).ok());
        set.or_else(|| def.default_value()).expect("the key has a default")
    }
}
