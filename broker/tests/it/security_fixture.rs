//! Nodes whose listeners are SASL_PLAINTEXT with PLAIN users, and clients that are logged in.
//!
//! The listeners are named `BROKER` and `CONTROLLER`. [`TestNode::connect`] logs in as [`ADMIN`] on
//! such a node, so the helpers of `cluster` work on it.

use bytes::Bytes;
use client::{Cluster, ClusterOptions, Endpoint, Env, Sasl, Security};
use protocol::{
    ErrorCode, Secret,
    api::{
        sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse},
        sasl_handshake::SaslHandshakeRequest,
    },
};

use crate::{
    client::Client,
    cluster,
    node::{Host, TestNode},
};

/// The setting that enables ACLs.
pub(crate) const AUTHORIZER: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// A super user, for tests.
pub(crate) const ADMIN: &str = "admin";

/// The super user as whom the nodes log in to each other.
pub(crate) const NODE: &str = "node";

/// The users that have no rights until an ACL grants them.
pub(crate) const USERS: [&str; 3] = ["alice", "bob", "carol"];

/// The password of a PLAIN user.
pub(crate) fn password_of(user: &str) -> String {
    format!("{user}-secret")
}

/// The JAAS entry with a node's own login and all users.
pub(crate) fn plain_jaas() -> String {
    let accepted = [NODE, ADMIN].into_iter().chain(USERS);
    let accepted: Vec<_> =
        accepted.map(|user| format!("user_{user}=\"{}\"", password_of(user))).collect();
    format!(
        "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"{NODE}\" \
         password=\"{}\" {};",
        password_of(NODE),
        accepted.join(" ")
    )
}

/// Secures both listeners of a host. `BROKER` also accepts SCRAM. `settings` override the
/// fixture's; pass [`AUTHORIZER`] among them for ACLs.
pub(crate) fn secure(host: &mut Host, settings: &[&str]) {
    let (broker, controller) = (host.broker_port(), host.controller_port());
    let scram = "org.apache.kafka.common.security.scram.ScramLoginModule required;";
    for setting in [
        &format!("listeners=BROKER://127.0.0.1:{broker},CONTROLLER://127.0.0.1:{controller}"),
        "listener.security.protocol.map=BROKER:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
        "inter.broker.listener.name=BROKER",
        "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
        "listener.name.controller.sasl.enabled.mechanisms=PLAIN",
        "sasl.mechanism.inter.broker.protocol=PLAIN",
        "sasl.mechanism.controller.protocol=PLAIN",
        &format!("listener.name.broker.plain.sasl.jaas.config={}", plain_jaas()),
        &format!("listener.name.broker.scram-sha-256.sasl.jaas.config={scram}"),
        &format!("listener.name.broker.scram-sha-512.sasl.jaas.config={scram}"),
        &format!("listener.name.controller.plain.sasl.jaas.config={}", plain_jaas()),
        &format!("super.users=User:{NODE};User:{ADMIN}"),
    ] {
        host.set(setting);
    }
    settings.iter().for_each(|setting| host.set(setting));
    host.set_login(ADMIN);
}

/// A secured host for a single node.
pub(crate) fn secured_host(settings: &[&str]) -> Host {
    let mut host = Host::new(&[]);
    secure(&mut host, settings);
    host
}

/// Starts a secured single node.
pub(crate) async fn start_secured(settings: &[&str]) -> TestNode {
    secured_host(settings).start().await
}

/// Formats and starts three secured nodes.
pub(crate) async fn start_three_secured(settings: &[&str]) -> Vec<TestNode> {
    let mut hosts = cluster::three_hosts(&[]);
    hosts.iter_mut().for_each(|host| secure(host, settings));
    cluster::format(&hosts);
    cluster::start(hosts).await
}

impl Client {
    /// Logs in, or re-authenticates, with PLAIN. Returns the response, which may be a refusal.
    pub(crate) async fn try_log_in(
        &mut self,
        user: &str,
        password: &str,
    ) -> SaslAuthenticateResponse {
        let handshake = SaslHandshakeRequest { mechanism: "PLAIN".to_owned() };
        assert_eq!(self.call(1, &handshake).await.error_code, ErrorCode::None);
        let auth_bytes = Secret::new(Bytes::from(format!("\0{user}\0{password}")));
        self.call(2, &SaslAuthenticateRequest { auth_bytes }).await
    }

    /// Connects to a port, and logs in as one of the fixture's users.
    pub(crate) async fn connect_as(port: u16, user: &str) -> Self {
        let mut client = Self::connect(port).await;
        let response = client.try_log_in(user, &password_of(user)).await;
        assert_eq!(response.error_code, ErrorCode::None, "{:?}", response.error_message);
        client
    }
}

impl TestNode {
    /// A raw connection to the broker listener, logged in as one of the fixture's users.
    pub(crate) async fn connect_as(&self, user: &str) -> Client {
        Client::connect_as(self.host().broker_port(), user).await
    }

    /// A library client that logs in as one of the fixture's users.
    pub(crate) async fn cluster_as(&self, user: &str) -> Cluster {
        self.cluster_with(Sasl::plain(user, password_of(user))).await.unwrap()
    }

    /// A library client with any login.
    pub(crate) async fn cluster_with(&self, login: Sasl) -> Result<Cluster, client::Error> {
        let env = Env::system().with_security(Security::plaintext().with_sasl(login));
        let bootstrap = Endpoint { host: "127.0.0.1".to_owned(), port: self.host().broker_port() };
        Cluster::connect(env, vec![bootstrap], ClusterOptions::default()).await
    }
}
