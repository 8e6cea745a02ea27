//! The version and the commit, in `--version`, ApiVersions and `ottla cluster status`.

use std::sync::LazyLock;

use client::{Connection, ConnectionOptions, net::Tcp};
use protocol::api::api_versions::ApiVersionsRequest;
use serde_json::Value;

use crate::{
    node::{Node, ottla},
    process::Service,
};

/// The version and the commit that `--version` prints.
pub(crate) fn build() -> (&'static str, &'static str) {
    static PRINTED: LazyLock<String> = LazyLock::new(|| {
        String::from_utf8(ottla().arg("--version").output().unwrap().stdout).unwrap()
    });
    let build = PRINTED.strip_prefix("ottla ").and_then(|rest| rest.strip_suffix(")\n"));
    build.and_then(|build| build.split_once(" (")).unwrap()
}

#[tokio::test]
async fn only_our_own_client_is_sent_the_version() {
    assert_eq!(build().0, env!("CARGO_PKG_VERSION"));
    let node = Node::start();
    let (host, port) = node.address().split_once(':').unwrap();
    let options = ConnectionOptions::default();
    let connection = Connection::open(&Tcp, host, port.parse().unwrap(), &options).await.unwrap();
    for (name, expected) in [("ottla", build()), ("librdkafka", ("", ""))] {
        let request = ApiVersionsRequest {
            client_software_name: name.to_owned(),
            client_software_version: "1".to_owned(),
            ..ApiVersionsRequest::default()
        };
        let response = connection.call(&request).await.unwrap();
        assert_eq!((&*response.software_version, &*response.software_commit), expected);
    }
}

#[test]
fn status_shows_the_version_of_a_controller_only_node() {
    let controller = Service::serving(|address| {
        format!("process.roles=controller listeners=CONTROLLER://{address}")
    });
    let broker = Service::serving(|address| {
        let voters = format!("controller.quorum.voters=1@{}", controller.address);
        format!("node.id=2 process.roles=broker listeners=PLAINTEXT://{address} {voters}")
    });
    let status = |format| {
        let arguments = ["cluster", "status", "-b", &broker.address, "-o", format];
        String::from_utf8(ottla().args(arguments).output().unwrap().stdout).unwrap()
    };
    let (version, commit) = build();
    let table = status("table");
    let row = format!("CONTROLLER  STATE  VERSION\n1           up     {version} ({commit})\n");
    assert!(table.contains(&row), "{table}");
    let json: Value = serde_json::from_str(&status("json")).unwrap();
    for node in [&json["controller"]["voters"][0], &json["brokers"][0]] {
        assert_eq!((&node["version"], &node["commit"]), (&version.into(), &commit.into()));
    }
    assert_eq!(json["mixed_versions"], false);
}
