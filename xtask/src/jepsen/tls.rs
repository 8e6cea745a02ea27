//! Mutual TLS and ACLs for the nodes of a soak. Only the nemesis uses their plaintext listener.

use crate::namespace::run;
use anyhow::{Context, Result};
use std::path::Path;
use std::process::Command;
use testkit::{Listener, Properties};

const USERS: [&str; 3] = ["node", "application", "mirror"];
const PASSWORD: &str = "store-password";

/// The clients' TLS listener takes the port of the admin listener, which is off.
pub(super) const CLIENTS: Listener = Listener::Admin;

pub(super) const AUTHORIZER: [&str; 2] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS;User:CN=node",
];

const LISTENERS: [&str; 3] = [
    "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CLIENTS:SSL,INTERNAL:SSL,CONTROLLER:SSL",
    "inter.broker.listener.name=INTERNAL",
    "ssl.client.auth=required",
];

/// Creates the stores in `directory`, and adds the listeners to the nodes.
pub(super) fn secure(cluster: &mut testkit::Cluster, directory: &Path) -> Result<()> {
    let hosts =
        Vec::from_iter(cluster.nodes().map(|it| format!("ip:{}", it.bootstrap().ip()))).join(",");
    let mut trusted = String::new();
    for user in USERS {
        let keytool = |words: &str| {
            let mut keytool = Command::new("keytool");
            keytool.current_dir(directory);
            run(keytool, &format!("{words} -keystore {user}.p12 -storepass {PASSWORD}"))
        };
        // The certificate must also be valid on a clock that has jumped back.
        keytool(&format!(
            "-genkeypair -keyalg EC -dname CN={user} -ext san={hosts} -startdate -1d"
        ))?;
        trusted += &keytool("-exportcert -rfc")?;
    }
    for node in cluster.nodes_mut() {
        let listeners =
            node.properties.get("listeners").unwrap_or_default().replace("CLIENTS:", "PLAINTEXT:");
        node.properties
            .set("listeners", format!("{listeners},CLIENTS://{}", node.address(CLIENTS)));
        node.properties.extend(LISTENERS.into_iter().chain(AUTHORIZER));
        node.properties.extend(stores(directory, "node").lines());
    }
    std::fs::write(directory.join("trust.pem"), trusted).context("writing the trust store")
}

/// The `ssl.*` settings of one of the users.
pub(super) fn stores(directory: &Path, user: &str) -> Properties {
    let mut properties = Properties::of(["ssl.keystore.type=PKCS12", "ssl.truststore.type=PEM"]);
    properties.set("ssl.keystore.location", directory.join(format!("{user}.p12")).display());
    properties.set("ssl.keystore.password", PASSWORD);
    properties.set("ssl.truststore.location", directory.join("trust.pem").display());
    properties
}
