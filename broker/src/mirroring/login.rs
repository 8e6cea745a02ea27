//! A mirror's TLS settings and credentials. A value may refer to a file or a variable of the broker, through one of
//! `ottla.mirror.config.providers`. It is read for each new connection, so a rotated password needs no command.

use std::sync::Arc;

use base::{config::BrokerConfig, runtime::blocking};
use client::{Security, net::Net};
use metadata::config::{MirrorConfig, names_file};
use protocol::sync::Mutex;

use super::Context;

type Keys = Vec<(String, String)>;

pub(super) struct Login {
    broker: Arc<BrokerConfig>,
    env: client::Env,
    keys: Keys,
    /// The last resolved keys, and their network, which caches SCRAM's salted password and the OAuth token.
    current: Mutex<Option<(Keys, Arc<dyn Net>)>>,
}

impl Login {
    pub(super) fn new(context: &Context, config: &MirrorConfig) -> Self {
        Self {
            broker: Arc::clone(&context.config),
            env: context.env.for_client(),
            keys: config.security.clone(),
            current: Mutex::default(),
        }
    }

    /// The network whose connections log in to the source. The error has no secret.
    pub(super) async fn net(&self) -> Result<Arc<dyn Net>, String> {
        let (broker, mut keys) = (Arc::clone(&self.broker), self.keys.clone());
        if !broker.mirror_providers.is_empty() {
            keys = blocking::spawn(move || resolve(&broker, keys))
                .await
                .map_err(|it| it.to_string())??;
        }
        let mut current = self.current.lock();
        if let Some((_, net)) = current.as_ref().filter(|(known, _)| *known == keys) {
            return Ok(Arc::clone(net));
        }
        let security =
            Security::from_properties(keys.clone()).map_err(|error| error.to_string())?;
        // The creator of a mirror must not log in with the broker's own keytab or tickets.
        let is_allowed = |keys: &kerberos::Keys| matches!(keys, kerberos::Keys::Keytab(path) if self.broker.sasl.mirror_keytabs.contains(path));
        if !security.kerberos_keys().is_none_or(is_allowed) {
            return Err(format!(
                "a Kerberos login needs a keytab that is in ottla.mirror.kerberos.keytabs on broker {}",
                self.broker.node_id
            ));
        }
        Ok(Arc::clone(&current.insert((keys, self.env.clone().with_security(security).net)).1))
    }

    /// The remedy for a refused login, if a value looks like a reference that no provider has replaced.
    pub(super) fn hint(&self) -> Option<String> {
        let current = self.current.lock();
        let (key, _) = current.as_ref()?.0.iter().find(|(_, value)| value.contains("${"))?;
        Some(format!(
            "if {key} refers to a config provider, add that to ottla.mirror.config.providers on broker {}",
            self.broker.node_id
        ))
    }
}

fn resolve(broker: &BrokerConfig, mut keys: Keys) -> Result<Keys, String> {
    // An error could quote the value of any other key.
    let is_secret = |key: &str| {
        ["password", "secret", "username", "jaas.config"].iter().any(|it| key.ends_with(it))
    };
    for (key, value) in keys.iter_mut().filter(|(key, _)| is_secret(key)) {
        let failed = |reason: String| format!("{key} on broker {}: {reason}", broker.node_id);
        if let Some(resolved) = broker.mirror_providers.resolve(value).map_err(failed)? {
            if names_file(key, &resolved) {
                return Err(failed("its value must not name a file".to_owned()));
            }
            *value = resolved;
        }
    }
    Ok(keys)
}
