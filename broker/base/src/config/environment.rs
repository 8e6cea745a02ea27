//! Settings from the environment, named as Kafka's container images name them:
//! `KAFKA_LOG_DIRS=/data` and Bitnami's `KAFKA_CFG_LOG_DIRS=/data` are `log.dirs=/data`.

use sasl::Mechanism;

use super::keys;

/// The prefix of Bitnami's variables. Unlike `KAFKA_`, it is used for keys only.
pub(super) const BITNAMI_PREFIX: &str = "KAFKA_CFG_";

/// The variable by which the image selects the defaults of a container. The image sets no keys,
/// because they would override a mounted file and contradict the user's listeners.
pub(super) const IN_CONTAINER: &str = "OTTLA_IN_CONTAINER";

/// Whether the node runs in Ottla's container image.
pub fn is_container(variables: &[(String, String)]) -> bool {
    variables.iter().any(|(name, value)| name == IN_CONTAINER && value == "true")
}

/// Whether a variable shows that the container was defined for Bitnami's image.
pub(super) fn is_for_bitnami(variable: &str, value: &str) -> bool {
    variable == "ALLOW_PLAINTEXT_LISTENER"
        || variable.starts_with(BITNAMI_PREFIX) && !is_service_link(variable, value)
}

/// Whether Kubernetes or a Docker link has set the variable, to describe a service whose name starts
/// with `kafka` or `ottla`: `KAFKA_PORT=tcp://10.0.0.1:9092` is not the key `port`.
pub(super) fn is_service_link(variable: &str, value: &str) -> bool {
    let is_url = ["tcp://", "udp://", "sctp://"].iter().any(|scheme| value.starts_with(scheme));
    let names_port = |(_, rest): (&str, &str)| rest.starts_with(|c: char| c.is_ascii_digit());
    variable.ends_with("_PORT") && is_url
        || variable.ends_with("_SERVICE_HOST")
        || variable.contains("_SERVICE_PORT")
        || variable.split_once("_PORT_").is_some_and(names_port)
}

/// Of two variables that set the same key, the one with the higher precedence wins.
pub(super) fn precedence(variable: &str) -> u8 {
    2 * u8::from(variable.starts_with("OTTLA_")) + u8::from(variable.starts_with(BITNAMI_PREFIX))
}

/// Kafka's images write a variable's value into a properties file, where a backslash at the end of
/// a line continues it. Compose files use that for long JAAS entries.
pub(super) fn join_continued_lines(value: &str) -> String {
    let mut lines = value.split("\\\n");
    let first = lines.next().unwrap_or_default();
    std::iter::once(first).chain(lines.map(|line| line.trim_start_matches([' ', '\t']))).collect()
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

/// Restores the underscores and dashes of the listener and the mechanism in a variable's key, which
/// became dots: `listener.name.sasl.ssl.ssl.client.auth` is a key of the listener `SASL_SSL`. Of two
/// listeners that fit, the one with the longer name wins.
pub(super) fn with_listener_name(key: &str, listeners: &[String]) -> Option<String> {
    let rest = key.strip_prefix("listener.name.")?;
    let after = |text: &'_ str, name: &str| {
        let forms = [format!("{name}."), format!("{}.", name.replace(['_', '-'], "."))];
        forms.iter().find_map(|form| text.strip_prefix(form)).map(str::to_owned)
    };
    let restored = listeners.iter().filter_map(|listener| {
        let rest = after(rest, listener)?;
        let of_mechanism = |mechanism: Mechanism| {
            let name = mechanism.name().to_ascii_lowercase();
            let own = after(&rest, &name)?;
            keys::key(&own).map(|_| format!("{name}.{own}"))
        };
        let own = keys::key(&rest).map(|_| rest.clone());
        Some((listener, own.or_else(|| Mechanism::ALL.into_iter().find_map(of_mechanism))?))
    });
    let (listener, own) = restored.max_by_key(|(listener, _)| listener.len())?;
    Some(format!("listener.name.{listener}.{own}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_key_is_taken_for_a_service_link() {
        for def in keys::all() {
            let variable = format!("KAFKA_{}", def.name.to_uppercase().replace('.', "_"));
            assert!(!is_service_link(&variable, "9092"), "{variable}");
        }
    }

    #[test]
    fn listener_and_mechanism_keep_their_underscores_and_dashes() {
        let listeners = ["sasl", "sasl_ssl", "in-tls"].map(str::to_owned);
        for (variable, expected) in [
            ("SASL_SSL_SSL_CLIENT_AUTH", Some("sasl_ssl.ssl.client.auth")),
            ("SASL__SSL_SSL_CLIENT_AUTH", Some("sasl_ssl.ssl.client.auth")),
            ("SASL_SSL_CLIENT_AUTH", Some("sasl.ssl.client.auth")),
            (
                "IN_TLS_SCRAM_SHA_512_SASL_JAAS_CONFIG",
                Some("in-tls.scram-sha-512.sasl.jaas.config"),
            ),
            ("OUT_TLS_SSL_CLIENT_AUTH", None),
        ] {
            let key = &candidate_keys(&format!("KAFKA_LISTENER_NAME_{variable}"))[0];
            let expected = expected.map(|key| format!("listener.name.{key}"));
            assert_eq!(with_listener_name(key, &listeners), expected);
        }
    }

    #[test]
    fn only_a_backslash_at_the_end_of_a_line_continues_it() {
        assert_eq!(
            join_continued_lines("required \\\n  a=\"b\\c\" \\\n\td;\n"),
            "required a=\"b\\c\" d;\n"
        );
        assert_eq!(join_continued_lines("-----BEGIN\nAAAA\\"), "-----BEGIN\nAAAA\\");
    }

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
