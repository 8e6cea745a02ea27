//! `--command-config`: a file of Kafka's client properties.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use clap::Args;
use client::{Env, Security, SecurityError, security::read_properties};
use protocol::Secret;

use crate::Error;

const FLAG: &str = "--command-config";

/// Keys of producers and consumers whose silent loss would change the data that a command writes or
/// reads.
pub(crate) const KEYS_OF_FLAGS: [&str; 8] = [
    "acks",
    "auto.offset.reset",
    "compression.type",
    "enable.auto.commit",
    "enable.idempotence",
    "group.id",
    "isolation.level",
    "transactional.id",
];

#[derive(Clone, Debug, Args)]
pub(crate) struct CommandConfig {
    /// A file of Kafka's client properties, with the TLS and SASL settings.
    ///
    /// It takes the keys of the Java client and of librdkafka. Of the keys that are not about security, it reads
    /// bootstrap.servers, client.id and those of the schema registry.
    #[arg(
        id = "command_config",
        long = "command-config",
        aliases = ["producer.config", "consumer.config"],
        value_name = "FILE",
        env = "OTTLA_COMMAND_CONFIG",
        hide_env_values = true,
        // An empty variable counts as unset, which the parser of paths would refuse.
        value_parser = |path: &str| Ok::<_, std::convert::Infallible>(PathBuf::from(path))
    )]
    path: Option<PathBuf>,
    /// Read once, so that all connections share SCRAM's salted password and the OAuth token.
    #[arg(skip)]
    loaded: Arc<OnceLock<Result<ClientSettings, String>>>,
}

/// The content of the file.
#[derive(Debug)]
pub(crate) struct ClientSettings {
    pub(crate) env: Env,
    pub(crate) bootstrap: Option<String>,
    pub(crate) client_id: Option<String>,
    properties: Secret<BTreeMap<String, String>>,
}

impl CommandConfig {
    pub(crate) fn loaded(path: Option<PathBuf>, settings: ClientSettings) -> Self {
        Self { path, loaded: Arc::new(Ok(settings).into()) }
    }

    pub(crate) fn path(&self) -> Option<&Path> {
        self.path.as_deref().filter(|path| !path.as_os_str().is_empty())
    }

    pub(crate) fn settings(&self) -> Result<&ClientSettings, Error> {
        let loaded = self.loaded.get_or_init(|| ClientSettings::read(self.path(), FLAG));
        loaded.as_ref().map_err(|reason| Error::Usage(reason.clone()))
    }
}

impl ClientSettings {
    /// Without a file, connections are plaintext. The error is a message for the user, which starts
    /// with `source`.
    pub(crate) fn read(path: Option<&Path>, source: &str) -> Result<Self, String> {
        let Some(path) = path else {
            let properties = Secret::new(BTreeMap::new());
            return Ok(Self { env: Env::system(), bootstrap: None, client_id: None, properties });
        };
        let properties = read_properties(path).map_err(|error| format!("{source} {error}"))?;
        let properties = BTreeMap::from_iter(properties);
        for key in KEYS_OF_FLAGS.into_iter().filter(|key| properties.contains_key(*key)) {
            tracing::warn!("{key} in {source} is ignored; the command's flags decide");
        }
        Self::new(properties).map_err(|error| format!("{source} {}: {error}", path.display()))
    }

    pub(crate) fn new(properties: BTreeMap<String, String>) -> Result<Self, SecurityError> {
        let get = |key: &str| properties.get(key).filter(|value| !value.is_empty()).cloned();
        let security = Security::from_properties(&properties)?;
        Ok(Self {
            env: Env::system().with_security(security),
            bootstrap: get("bootstrap.servers").as_deref().map(without_schemes),
            client_id: get("client.id"),
            properties: Secret::new(properties),
        })
    }

    /// A key's value, unless it is empty.
    pub(crate) fn property(&self, key: &str) -> Option<&str> {
        self.properties.expose().get(key).map(|value| value.trim()).filter(|it| !it.is_empty())
    }
}

/// Kafka's clients skip a `PROTOCOL://` before each address.
pub(crate) fn without_schemes(servers: &str) -> String {
    let addresses = servers.split(',').map(|server| server.rsplit("://").next().unwrap_or(server));
    addresses.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    fn read(text: &str) -> Result<ClientSettings, String> {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(text.as_bytes()).unwrap();
        ClientSettings::read(Some(file.path()), FLAG)
    }

    #[test]
    fn file_gives_the_login_the_addresses_and_the_client_id() {
        let settings = read(
            "bootstrap.servers=SASL_PLAINTEXT://a:1,b:2\nclient.id=ops\nlinger.ms=5\n\
             security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
             sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \\\n  \
             username=\"alice\" password=\"secret\";\n",
        )
        .unwrap();
        assert_eq!(settings.bootstrap.as_deref(), Some("a:1,b:2"));
        assert_eq!(settings.client_id.as_deref(), Some("ops"));
        assert!(settings.env.net.login("a", 1).is_some());
    }

    #[test]
    fn error_names_the_file_and_the_key() {
        let message = read("security.protocol=SASL_SSL").unwrap_err();
        assert!(
            message.starts_with("--command-config /") && message.contains(": sasl.mechanism: ")
        );
        let message = ClientSettings::read(Some(Path::new("/nonexistent")), FLAG).unwrap_err();
        assert!(message.starts_with("--command-config /nonexistent: "), "{message}");
    }
}
