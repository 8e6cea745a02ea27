//! A cluster of Kafka or of Ottla with ACLs, and a SASL_SSL listener for its clients.
//!
//! The nodes and the test's own checks use the plaintext listener, as super users. The applications
//! and the mirror know only the secure one.

use anyhow::Result;
use std::path::{Path, PathBuf};
use testkit::{Cli, Cluster, Layout, Listener, Properties};

const SETTINGS: [&str; 9] = [
    "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SECURE:SASL_SSL,CONTROLLER:PLAINTEXT",
    "inter.broker.listener.name=PLAINTEXT",
    "ssl.keystore.password=store-password",
    "ssl.key.password=key-password",
    "listener.name.secure.sasl.enabled.mechanisms=SCRAM-SHA-512",
    "listener.name.secure.scram-sha-512.sasl.jaas.config=\
     org.apache.kafka.common.security.scram.ScramLoginModule required;",
    "sasl.enabled.mechanisms=SCRAM-SHA-512",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS;User:admin",
];

#[derive(Debug)]
pub(super) struct Secured {
    pub(super) cluster: Cluster,
    /// The commands of a super user.
    pub(super) cli: Cli,
    stores: PathBuf,
}

impl Secured {
    /// `stores` is the directory of `stores.py`. The nodes are not formatted yet.
    pub(super) fn create(layout: Layout, ottla: &Path, stores: &Path) -> Result<Self> {
        let mut cluster = Cluster::create(layout.with(SETTINGS))?;
        for node in cluster.nodes_mut() {
            let plaintext = node.properties.get("listeners").unwrap_or_default();
            let listeners = format!("{plaintext},SECURE://{}", node.address(Listener::Internal));
            node.properties.set("listeners", listeners);
            node.properties.set("ssl.keystore.location", stores.join("node-1.jks").display());
        }
        Ok(Self { cli: Cli::new(ottla, cluster.bootstrap()), cluster, stores: stores.to_owned() })
    }

    pub(super) fn secure_bootstrap(&self) -> String {
        let addresses = self.cluster.nodes().map(|it| it.address(Listener::Internal).to_string());
        Vec::from_iter(addresses).join(",")
    }

    /// A user's password, which holds only in this cluster.
    pub(super) fn password(&self, user: &str) -> String {
        format!("{user}-{}", self.cluster.layout().cluster_id)
    }

    /// Creates a user, and writes its settings to `file`.
    pub(super) fn add_user(&self, user: &str, file: PathBuf) -> Result<Cli> {
        let password = self.password(user);
        self.cli.run_with_input(&format!("user set {user}"), &password)?;
        let module = "org.apache.kafka.common.security.scram.ScramLoginModule";
        let settings = [
            "security.protocol=SASL_SSL",
            &format!("ssl.truststore.location={}", self.stores.join("trust.jks").display()),
            "ssl.truststore.password=store-password",
            "sasl.mechanism=SCRAM-SHA-512",
            &format!(
                r#"sasl.jaas.config={module} required username="{user}" password="{password}";"#
            ),
        ];
        Properties::of(settings).write(&file)?;
        let client = Cli {
            bootstrap: self.secure_bootstrap(),
            command_config: Some(file),
            ..self.cli.clone()
        };
        // Each broker learns of the user by itself.
        for bootstrap in client.bootstrap.split(',').map(str::to_owned) {
            Cli { bootstrap, ..client.clone() }.retry("topic list", super::WAIT_MAX)?;
        }
        Ok(client)
    }
}
