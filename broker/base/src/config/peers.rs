//! The security of this node's connections to other nodes: the protocol of each listener that it
//! connects to, and its own login there.

use std::collections::BTreeMap;

use metadata::config::Overrides;
use protocol::Secret;
use sasl::{Login, Mechanism, jaas};

use super::{
    ConfigError, Roles, SaslSettings, SecurityProtocol, endpoints::Endpoints, sasl::kerberos_login,
    sources::Settings,
};

const INTER_BROKER_MECHANISM: &str = "sasl.mechanism.inter.broker.protocol";
const CONTROLLER_MECHANISM: &str = "sasl.mechanism.controller.protocol";

/// The keys of a node's own OAUTHBEARER login. They mean the same as in a client's properties.
const OAUTH_KEYS: [&str; 7] = [
    "sasl.oauthbearer.token.endpoint.url",
    "sasl.oauthbearer.client.credentials.client.id",
    "sasl.oauthbearer.client.credentials.client.secret",
    "sasl.oauthbearer.scope",
    "sasl.oauthbearer.jwt.retriever.class",
    // The login refuses these.
    "sasl.oauthbearer.assertion.file",
    "sasl.oauthbearer.assertion.private.key.file",
];

/// The listeners of other nodes that this node connects to.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerSettings {
    /// The error is the reason why a controller-only node cannot use the inter-broker listener.
    pub(crate) inter_broker: Result<PeerListener, String>,
    /// The first of `controller.listener.names`, and the others that this node can use.
    pub(crate) controllers: Vec<PeerListener>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PeerListener {
    pub(crate) name: String,
    pub(crate) protocol: SecurityProtocol,
    /// Present if the protocol has SASL.
    pub(crate) login: Option<NodeLogin>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NodeLogin {
    Password(Login),
    Kerberos(kerberos::Settings),
    /// The client properties of the login. They name files, which are read when the node starts.
    OAuth(BTreeMap<String, Secret<String>>),
}

impl PeerSettings {
    /// `has_other_voters` is whether this node is a controller that cannot form a quorum alone.
    pub(super) fn from_settings(
        settings: &mut Settings,
        endpoints: &Endpoints,
        sasl: &SaslSettings,
        roles: Roles,
        has_other_voters: bool,
    ) -> Result<Self, ConfigError> {
        let reader = Reader { settings, endpoints, sasl };
        let inter_broker =
            match reader.listener(&endpoints.inter_broker_listener, INTER_BROKER_MECHANISM) {
                Err(reason) if roles.broker => return Err(ConfigError::Rule(reason)),
                listener => listener,
            };
        let (mut controllers, mut warnings) = (Vec::new(), Vec::new());
        for name in &endpoints.controller_listeners {
            let listener = reader.listener(name, CONTROLLER_MECHANISM);
            match listener.and_then(|listener| reader.check_scram(listener, has_other_voters)) {
                Ok(listener) => controllers.push(listener),
                Err(reason) if controllers.is_empty() => return Err(ConfigError::Rule(reason)),
                Err(reason) => warnings.push(format!(
                    "this node cannot connect to controllers that have moved to {name}: {reason}"
                )),
            }
        }
        settings.warnings.extend(warnings);
        Ok(Self { inter_broker, controllers })
    }

    /// Settings with which no connection is opened.
    pub(super) fn without_logins() -> Self {
        Self { inter_broker: Err("the logins are missing".to_owned()), controllers: Vec::new() }
    }
}

struct Reader<'a> {
    settings: &'a Settings,
    endpoints: &'a Endpoints,
    sasl: &'a SaslSettings,
}

impl Reader<'_> {
    fn listener(&self, name: &str, mechanism_key: &str) -> Result<PeerListener, String> {
        let protocol = self.endpoints.protocol_of(name)?;
        let login = protocol.uses_sasl().then(|| self.login(name, mechanism_key)).transpose()?;
        Ok(PeerListener { name: name.to_owned(), protocol, login })
    }

    fn login(&self, listener: &str, key: &str) -> Result<NodeLogin, String> {
        let setting = self.settings.describe(key);
        let name = self.settings.text(key).unwrap_or_default();
        let mechanism = Mechanism::from_name(&name).ok_or_else(|| {
            format!(
                "{setting}: nodes log in to the listener {listener} with this mechanism; \
                 set it to PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or GSSAPI"
            )
        })?;
        let own = self.sasl.listeners.get(listener);
        if own.is_some_and(|own| !own.mechanisms.contains_key(&mechanism)) {
            return Err(format!(
                "{setting}: the listener {listener} does not accept {mechanism}; add it to \
                 sasl.enabled.mechanisms, or choose one of those"
            ));
        }
        let entry = self.sasl.node_jaas(listener, mechanism).map_err(|reason| {
            match self.settings.is_set(key) {
                true => reason,
                false => format!("{setting}: choose another mechanism, or set {reason}"),
            }
        })?;
        if mechanism == Mechanism::OAuthBearer {
            let mut entry = entry.clone();
            if !entry.options.keys().any(|key| key.starts_with("ssl.truststore.")) {
                let default_trust = self.sasl.default_trust.iter().cloned();
                entry.options.extend(default_trust.map(|(key, value)| (key.to_owned(), value)));
            }
            return Ok(NodeLogin::OAuth(oauth_properties(
                &self.settings.overrides(),
                listener,
                &entry,
            )));
        }
        let login = match mechanism {
            Mechanism::Gssapi => {
                kerberos_login(&self.settings.overrides(), listener, entry).map(NodeLogin::Kerberos)
            }
            _ => Login::from_jaas(mechanism, entry)
                .map(NodeLogin::Password)
                .map_err(|error| error.to_string()),
        };
        login.map_err(|error| {
            format!(
                "{setting}: this node's JAAS entry for the listener {listener} is unusable: {error}"
            )
        })
    }

    fn check_scram(
        &self,
        listener: PeerListener,
        has_other_voters: bool,
    ) -> Result<PeerListener, String> {
        match &listener.login {
            Some(NodeLogin::Password(login))
                if has_other_voters && login.mechanism().scram().is_some() =>
            {
                Err(format!(
                    "{}: controllers cannot use SCRAM among themselves, because its credentials are \
                     in the metadata log that they have yet to agree on; use PLAIN, OAUTHBEARER, GSSAPI or \
                     mutual TLS on {}",
                    self.settings.describe(CONTROLLER_MECHANISM),
                    listener.name
                ))
            }
            _ => Ok(listener),
        }
    }
}

fn oauth_properties(
    overrides: &Overrides,
    listener: &str,
    entry: &jaas::Entry,
) -> BTreeMap<String, Secret<String>> {
    // A listener's entry also has the options of its server side, which a client ignores.
    let mut properties = vec![
        ("security.protocol", SecurityProtocol::SaslPlaintext.name().to_owned()),
        ("sasl.mechanism", Mechanism::OAuthBearer.name().to_owned()),
        ("sasl.jaas.config", entry.to_config()),
    ];
    let prefix = format!("listener.name.{}.", listener.to_lowercase());
    for key in OAUTH_KEYS {
        let forms =
            [format!("{prefix}oauthbearer.{key}"), format!("{prefix}{key}"), key.to_owned()];
        let value = forms.iter().find_map(|form| overrides.get(form));
        properties.extend(value.map(|value| (key, value.clone())));
    }
    properties.into_iter().map(|(key, value)| (key.to_owned(), Secret::new(value))).collect()
}
