//! Settings from the environment, named as Kafka's container images name them:
//! `KAFKA_LOG_DIRS=/data` and Bitnami's `KAFKA_CFG_LOG_DIRS=/data` are `log.dirs=/data`.

/// The prefix of Bitnami's variables. Unlike `KAFKA_`, it is used for keys only.
pub(super) const BITNAMI_PREFIX: &str = "KAFKA_CFG_";

/// Of two variables that set the same key, the one with the higher precedence wins.
pub(super) fn precedence(variable: &str) -> u8 {
    2 * u8::from(variable.starts_with("OTTLA_")) + u8::from(variable.starts_with(BITNAMI_PREFIX))
}

/// The keys that a variable may stand for. After the prefix, one underscore is a dot, two are an
/// underscore and three are a dash. `OTTLA_ADMIN_LISTENER` may also be `ottla.admin.listener`.
///
/// The caller checks whether the key exists: `KAFKA_HEAP_OPTS` and many others share the prefix.
pub(crate) fn candidate_keys(variable: &str) -> Vec<String> {
    let key = |name: &str| {
        let name = name.to_lowercase().replace("___", "-").replace("__", "\0");
        name.replace('_', ".").replace('\0', "_")
    };
    let kafka_suffix =
        variable.strip_prefix(BITNAMI_PREFIX).or_else(|| variable.strip_prefix("KAFKA_"));
    match (kafka_suffix, variable.strip_prefix("OTTLA_")) {
        (None, None) | (Some(""), _) | (_, Some("")) => Vec::new(),
        (Some(name), _) => vec![key(name)],
        (None, Some(name)) => vec![key(name), key(variable)],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variable_names_map_to_keys() {
        let table = [
            ("KAFKA_LOG_DIRS", &["log.dirs"][..]),
            ("OTTLA_LOG_DIRS", &["log.dirs", "ottla.log.dirs"]),
            ("KAFKA_CFG_LOG_DIRS", &["log.dirs"]),
            ("KAFKA_A__B", &["a_b"]),
            ("KAFKA_A___B_C", &["a-b.c"]),
            (
                "KAFKA_LISTENER_NAME_INTERNAL_SSL_KEY_PASSWORD",
                &["listener.name.internal.ssl.key.password"],
            ),
            ("KAFKA_", &[]),
            ("KAFKA", &[]),
            ("OTTLA_", &[]),
            ("kafka_log_dirs", &[]),
            ("PATH", &[]),
        ];
        for (variable, keys) in table {
            assert_eq!(candidate_keys(variable), keys, "{variable}");
        }
    }
}
