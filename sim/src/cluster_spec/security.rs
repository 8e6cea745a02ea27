//! The settings of a cluster whose listeners are all SASL_PLAINTEXT, with an authorizer.

use super::ClusterSpec;

/// The name of the brokers' listener in a secured cluster.
pub(super) const BROKER_LISTENER: &str = "BROKER";

/// The super user as whom the default clients log in.
pub(crate) const SUPER_USER: &str = "admin";

/// The super user as whom the nodes log in to each other.
const NODE_USER: &str = "node";

/// The PLAIN users that have no rights until an ACL grants them.
const USERS: [&str; 3] = ["alice", "bob", "carol"];

const PROTOCOL_MAP: &str =
    "listener.security.protocol.map=BROKER:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT";

/// The other settings. Sessions are short, so that every connection re-authenticates under faults.
const SETTINGS: &[&str] = &[
    "inter.broker.listener.name=BROKER",
    "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
    "listener.name.controller.sasl.enabled.mechanisms=PLAIN",
    "sasl.mechanism.inter.broker.protocol=PLAIN",
    "sasl.mechanism.controller.protocol=PLAIN",
    "connections.max.reauth.ms=4000",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
];

/// The password of a PLAIN user.
#[must_use]
pub(crate) fn password_of(user: &str) -> String {
    format!("{user}-secret")
}

impl ClusterSpec {
    /// Secures all listeners with SASL_PLAINTEXT, and enables the authorizer. The nodes and the
    /// default clients are super users. The brokers' listener, `BROKER`, also accepts SCRAM.
    #[must_use]
    pub(crate) fn with_security(mut self) -> Self {
        let accepted = [NODE_USER, SUPER_USER].into_iter().chain(USERS);
        let accepted: Vec<String> =
            accepted.map(|user| format!("user_{user}=\"{}\"", password_of(user))).collect();
        let plain = format!(
            "org.apache.kafka.common.security.plain.PlainLoginModule required \
             username=\"{NODE_USER}\" password=\"{}\" {};",
            password_of(NODE_USER),
            accepted.join(" ")
        );
        self.settings.push(PROTOCOL_MAP.to_owned());
        self.settings.extend(SETTINGS.iter().map(|set| (*set).to_owned()));
        self.settings.push(format!("super.users=User:{NODE_USER};User:{SUPER_USER}"));
        for listener in ["broker", "controller"] {
            self.settings.push(format!("listener.name.{listener}.plain.sasl.jaas.config={plain}"));
        }
        for mechanism in ["scram-sha-256", "scram-sha-512"] {
            self.settings.push(format!(
                "listener.name.broker.{mechanism}.sasl.jaas.config=\
                 org.apache.kafka.common.security.scram.ScramLoginModule required;"
            ));
        }
        self
    }

    /// Whether [`Self::with_security`] was applied.
    #[must_use]
    pub(crate) fn is_secured(&self) -> bool {
        self.settings.iter().any(|setting| setting == PROTOCOL_MAP)
    }
}
