//! The reasons why a key that DescribeConfigs lists has no effect, for the console.

use metadata::config::{ConfigDef, Effect, listener_limit_key};

use super::{
    keys::{self, KeyKind},
    sources::{LISTENER_OVERRIDE_UNSUPPORTED, PLUGINS_UNSUPPORTED, is_listener_security_key},
};

/// The reason in a key's table.
pub fn of_key(def: &ConfigDef) -> Option<&'static str> {
    match def.effect {
        Effect::Honoured => None,
        Effect::Ignored(reason) => Some(reason),
        Effect::Plugin => Some(PLUGINS_UNSUPPORTED),
    }
}

/// The reason for a broker key, which may lie in the other keys that the broker sets.
pub fn of_broker_key(name: &str, is_set: &dyn Fn(&str) -> bool) -> Option<String> {
    let reason = match keys::lookup(name) {
        Some(KeyKind::Key(def)) => {
            let mut stronger = keys::synonyms(def.name).into_iter().take_while(|it| *it != name);
            if let Some(synonym) = stronger.find(|it| is_set(it)) {
                return Some(format!("{synonym} takes precedence"));
            }
            match name {
                "super.users" | "allow.everyone.if.no.acl.found"
                    if !is_set("authorizer.class.name") =>
                {
                    "authorizer.class.name is not set"
                }
                _ => of_key(def)?,
            }
        }
        Some(KeyKind::ListenerOverride(def)) => match of_key(def) {
            Some(reason) => reason,
            None if listener_limit_key(name).is_some() || is_listener_security_key(def) => {
                return None;
            }
            None => LISTENER_OVERRIDE_UNSUPPORTED,
        },
        // These are listed only if they were set dynamically.
        Some(KeyKind::ProviderSetting | KeyKind::StoreOption) => {
            "it is read only from the node's own configuration"
        }
        Some(KeyKind::Removed(reason)) => return Some(format!("Kafka 4 removed it; {reason}")),
        Some(KeyKind::PluginSetting) | None => "Ottla has no such key",
    };
    Some(reason.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reason_depends_on_the_table_and_on_other_keys() {
        let reason = |name| of_broker_key(name, &|key| key == "log.retention.minutes");
        for name in [
            "log.retention.ms",
            "log.retention.minutes",
            "log.roll.hours",
            "listener.name.a.max.connections",
            "listener.name.a.plain.sasl.jaas.config",
        ] {
            assert_eq!(reason(name), None, "{name}");
        }
        for (name, part) in [
            ("log.preallocate", "preallocated"),
            ("log.retention.hours", "log.retention.minutes takes precedence"),
            ("client.quota.callback.class", "Java classes"),
            ("super.users", "authorizer.class.name"),
            ("listener.name.a.message.max.bytes", "per-listener"),
            ("zookeeper.connect", "removed"),
            ("log.retension.ms", "no such key"),
        ] {
            assert!(reason(name).unwrap().contains(part), "{name}");
        }
    }
}
