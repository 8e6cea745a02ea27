//! The security variables of Kafka's container images that are not named after a key.
//!
//! Those of apache/kafka and cp-kafka name files, and are honoured. Bitnami's make its scripts
//! generate settings, some of them implicit, and are refused by name. A variable for a protocol that
//! no listener uses only causes a warning.

use std::path::Path;

use super::{ConfigError, Origin, endpoints::Endpoints, sources::Settings, system};

/// The directory of the files that the variables name.
pub(super) const SECRETS_DIR: &str = "/etc/kafka/secrets";

/// Variables that name a store, with their keys.
const STORES: [(&str, &str); 2] = [
    ("KAFKA_SSL_KEYSTORE_FILENAME", "ssl.keystore.location"),
    ("KAFKA_SSL_TRUSTSTORE_FILENAME", "ssl.truststore.location"),
];

/// Variables that name a file with a password, with their keys.
const PASSWORDS: [(&str, &str); 3] = [
    ("KAFKA_SSL_KEY_CREDENTIALS", "ssl.key.password"),
    ("KAFKA_SSL_KEYSTORE_CREDENTIALS", "ssl.keystore.password"),
    ("KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "ssl.truststore.password"),
];

/// The prefixes of Bitnami's variables for TLS, with their replacements.
const BITNAMI_TLS: [(&str, &str); 2] = [
    (
        "KAFKA_TLS_",
        "KAFKA_CFG_SSL_{KEYSTORE,TRUSTSTORE}_{TYPE,LOCATION} and KAFKA_CFG_SSL_CLIENT_AUTH, which \
         that image sets to required",
    ),
    ("KAFKA_CERTIFICATE_PASSWORD", "KAFKA_CFG_SSL_{KEY,KEYSTORE,TRUSTSTORE}_PASSWORD"),
];

const OWN_LOGIN: &str = "username and password in listener.name.NAME.MECHANISM.sasl.jaas.config";
const USERS: &str = "user_NAME=\"PASSWORD\" in listener.name.NAME.plain.sasl.jaas.config, or for \
                     SCRAM `ottla format --add-scram`";

/// The same for SASL. A prefix also matches the variable's `_FILE` form.
const BITNAMI_SASL: [(&str, &str); 7] = [
    ("KAFKA_CLIENT_USERS", USERS),
    ("KAFKA_CLIENT_PASSWORDS", USERS),
    ("KAFKA_INTER_BROKER_USER", OWN_LOGIN),
    ("KAFKA_INTER_BROKER_PASSWORD", OWN_LOGIN),
    ("KAFKA_CONTROLLER_USER", OWN_LOGIN),
    ("KAFKA_CONTROLLER_PASSWORD", OWN_LOGIN),
    ("KAFKA_CLIENT_SASL_MECHANISM", "sasl.mechanism in the clients' own properties"),
];

/// Sets the keys for which the variables stand. As in the images, they override the file and the
/// keys' own variables.
pub(super) fn apply(
    settings: &mut Settings,
    endpoints: &Endpoints,
    environment: &[(String, String)],
    directory: &Path,
) -> Result<(), ConfigError> {
    let uses_tls = endpoints.protocols_in_use().any(|protocol| protocol.uses_tls());
    let uses_sasl = endpoints.protocols_in_use().any(|protocol| protocol.uses_sasl());
    for (variable, value) in environment.iter().filter(|(_, value)| !value.is_empty()) {
        let key_in = |table: &[(&str, &'static str)]| {
            table.iter().find(|(name, _)| name == variable).map(|(_, key)| *key)
        };
        let replacement_in = |table: &[(&str, &'static str)]| {
            table.iter().find(|(prefix, _)| variable.starts_with(prefix)).map(|(_, keys)| *keys)
        };
        let (store, password) = (key_in(&STORES), key_in(&PASSWORDS));
        let (for_tls, for_sasl) = (replacement_in(&BITNAMI_TLS), replacement_in(&BITNAMI_SASL));
        let unused = match (store.or(password).or(for_tls), for_sasl) {
            (Some(_), _) if !uses_tls => Some("TLS"),
            (_, Some(_)) if !uses_sasl => Some("SASL"),
            _ => None,
        };
        if let Some(protocol) = unused {
            settings.warnings.push(format!(
                "environment variable {variable} is ignored: no listener uses {protocol}"
            ));
        } else if let Some(replacement) = for_tls.or(for_sasl) {
            return Err(ConfigError::Rule(format!(
                "environment variable {variable}: only the scripts of Bitnami's image read it; \
                 remove it, and set {replacement}"
            )));
        } else if let Some(key) = store.or(password) {
            let path = directory.join(value);
            let text = match password {
                Some(_) => read_password(variable, &path)?,
                None => path.to_string_lossy().into_owned(),
            };
            settings.set_unless_on_command_line(
                key,
                &text,
                Origin::Environment(variable.clone()),
            )?;
        }
    }
    Ok(())
}

fn read_password(variable: &str, path: &Path) -> Result<String, ConfigError> {
    // The value is not shown: it may be the password itself, set by mistake.
    let text = system::read_text(path).map_err(|error| {
        ConfigError::Rule(format!(
            "environment variable {variable}: it must name a file in {SECRETS_DIR} that holds the \
             password: {error}"
        ))
    })?;
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}

/// Whether [`apply`] refuses the variable, if a listener has TLS.
pub(super) fn is_bitnami_tls(variable: &str) -> bool {
    BITNAMI_TLS.iter().any(|(prefix, _)| variable.starts_with(prefix))
}

#[cfg(test)]
#[allow(clippy::disallowed_methods)] // The test writes a real file.
mod tests {
    use super::*;
    use crate::config::{Roles, Sources};

    /// The settings after the variables, for a node whose client listener has this protocol.
    fn applied(protocol: &str, variables: &[(&str, &str)]) -> Result<Settings, ConfigError> {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("creds"), "hunter2\n").unwrap();
        let pair = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        let sources = Sources {
            environment: variables.iter().map(pair).collect(),
            sets: vec![
                format!("listeners={protocol}://127.0.0.1:9092"),
                format!("security.inter.broker.protocol={protocol}"),
                "ssl.key.password=flag".to_owned(),
            ],
            ..Sources::default()
        };
        let mut settings = Settings::merge(&sources)?;
        settings.warnings.clear();
        let roles = Roles::from_settings(&settings)?;
        let endpoints = Endpoints::from_settings(&settings, roles, "here")?;
        apply(&mut settings, &endpoints, &sources.environment, directory.path())?;
        Ok(settings)
    }

    #[test]
    fn variables_of_apache_and_confluent_name_files() {
        let variables = [
            ("KAFKA_SSL_KEYSTORE_FILENAME", "node.jks"),
            ("KAFKA_SSL_KEYSTORE_LOCATION", "/other.jks"),
            ("KAFKA_SSL_KEYSTORE_CREDENTIALS", "creds"),
            ("KAFKA_SSL_KEY_CREDENTIALS", "creds"),
        ];
        let overrides = applied("SSL", &variables).unwrap().overrides();
        assert!(overrides["ssl.keystore.location"].ends_with("/node.jks"));
        assert_eq!(overrides["ssl.keystore.password"], "hunter2");
        assert_eq!(overrides["ssl.key.password"], "flag");
    }

    #[test]
    fn unusable_variable_is_refused_by_name_if_its_protocol_is_in_use() {
        for (protocol, variable) in [
            ("SSL", "KAFKA_SSL_TRUSTSTORE_CREDENTIALS"),
            ("SSL", "KAFKA_TLS_CLIENT_AUTH"),
            ("SASL_SSL", "KAFKA_CERTIFICATE_PASSWORD"),
            ("SASL_PLAINTEXT", "KAFKA_CLIENT_PASSWORDS_FILE"),
        ] {
            let message = applied(protocol, &[(variable, "hunter2")]).unwrap_err().to_string();
            assert!(message.contains(variable) && !message.contains("hunter2"), "{message}");
            let warnings = applied("PLAINTEXT", &[(variable, "hunter2")]).unwrap().warnings;
            assert!(warnings[0].contains(variable), "{warnings:?}");
        }
    }
}
