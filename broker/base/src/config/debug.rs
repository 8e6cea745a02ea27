//! `Debug` output for the types that hold a configuration's text, without its passwords.

use std::{collections::BTreeMap, fmt};

use metadata::config::Overrides;

use super::{
    BrokerConfig, Sources,
    keys::{self, KeyKind},
};

fn is_public(key: &str) -> bool {
    matches!(
        keys::lookup(key),
        Some(KeyKind::Key(def) | KeyKind::ListenerOverride(def)) if !def.is_sensitive()
    )
}

impl BrokerConfig {
    /// `static_overrides` without the secrets, for a component that keeps its own copy.
    #[doc(hidden)]
    pub fn public_overrides(&self) -> Overrides {
        let mut overrides = self.static_overrides.clone();
        overrides.retain(|key, _| is_public(key));
        overrides
    }
}

/// Shows the keys that were set, from which the other fields follow.
impl fmt::Debug for BrokerConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = BTreeMap::new();
        for (key, value) in &self.static_overrides {
            shown.insert(key, if is_public(key) { value.as_str() } else { "[hidden]" });
        }
        f.debug_struct("BrokerConfig")
            .field("node_id", &self.node_id)
            .field("roles", &self.roles)
            .field("listeners", &self.listeners)
            .field("static_overrides", &shown)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for Sources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sources")
            .field("file", &self.file.as_ref().map(|(path, _)| path))
            .field("strict", &self.strict)
            .field("hostname", &self.hostname)
            .finish_non_exhaustive()
    }
}
