//! ApiVersions: the check of the expected broker (KIP-1242), and the features as Kafka's tools see
//! them.

use client::{Cluster, ClusterOptions, Endpoint, cluster::Pool};
use protocol::{
    BrokerId, ErrorCode,
    api::{
        api_versions::ApiVersionsRequest,
        update_features::{FeatureUpdate, UNSAFE_DOWNGRADE, UPGRADE, UpdateFeaturesRequest},
    },
};

use crate::node::TestNode;

pub(crate) fn request_of(software: &str) -> ApiVersionsRequest {
    ApiVersionsRequest {
        client_software_name: software.to_owned(),
        client_software_version: "1".to_owned(),
        ..Default::default()
    }
}

#[tokio::test]
async fn another_cluster_or_node_is_told_to_bootstrap_again() {
    let node = TestNode::start(&[]).await;
    let (mut client, own) = (node.connect().await, node.node().cluster_id());
    for (cluster_id, node_id, expected) in [
        (Some(own), 2, ErrorCode::RebootstrapRequired),
        (Some("other"), 1, ErrorCode::RebootstrapRequired),
        (Some(own), -1, ErrorCode::InvalidRequest),
        (None, 1, ErrorCode::InvalidRequest),
        (None, -1, ErrorCode::None),
        (Some(own), 1, ErrorCode::None),
    ] {
        let (cluster_id, node_id) = (cluster_id.map(str::to_owned), BrokerId(node_id));
        let request = ApiVersionsRequest { cluster_id, node_id, ..request_of("it") };
        let response = client.call(5, &request).await;
        assert_eq!(response.error_code, expected, "{request:?}");
        assert_eq!(response.api_keys.is_empty(), !expected.is_none());
    }
}

#[tokio::test]
async fn client_does_not_use_another_cluster_at_its_brokers_address() {
    let other = TestNode::start(&[]).await;
    let advertised =
        format!("advertised.listeners=PLAINTEXT://127.0.0.1:{}", other.host().broker_port());
    let node = TestNode::start(&[&advertised]).await;
    let bootstrap = Endpoint { host: "127.0.0.1".to_owned(), port: node.host().broker_port() };
    let cluster =
        Cluster::connect(client::Env::system(), vec![bootstrap], ClusterOptions::default()).await;
    let error = Pool::new(cluster.unwrap()).connection(BrokerId(1)).await.unwrap_err();
    assert!(error.is_retriable() && format!("{error:?}").contains("not broker 1"), "{error:?}");
}

#[tokio::test]
async fn kafkas_tools_see_and_change_metadata_version_under_its_alias() {
    const ALIAS: &str = "ottla.metadata.version";
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let mut update = async |feature: &str, max_version_level, upgrade_type| {
        let feature = feature.to_owned();
        let update =
            FeatureUpdate { feature, max_version_level, upgrade_type, ..Default::default() };
        let request = UpdateFeaturesRequest { feature_updates: vec![update], ..Default::default() };
        client.call(1, &request).await
    };
    let refused = update("metadata.version", 33, UPGRADE).await;
    assert_eq!(refused.error_code, ErrorCode::InvalidUpdateVersion);
    assert!(refused.error_message.unwrap().contains(ALIAS));

    let level = metadata::MetadataVersion::CURRENT.level();
    assert_eq!(update(ALIAS, level, UPGRADE).await.results[0].feature, ALIAS);
    let lowered = update(ALIAS, level - 1, UNSAFE_DOWNGRADE).await;
    assert_eq!(lowered.error_code, ErrorCode::InvalidUpdateVersion);
    assert!(lowered.error_message.unwrap().contains(metadata::AUTO_UPGRADE_KEY));

    for (software, name) in [("apache-kafka-java", ALIAS), ("it", "metadata.version")] {
        let response = client.call(5, &request_of(software)).await;
        let supported = response.supported_features.iter().map(|feature| feature.name.as_str());
        assert_eq!(Vec::from_iter(supported.filter(|it| it.ends_with("metadata.version"))), [name]);
        for name in [name, "metadata.version"] {
            let finalized = response.finalized_features.iter().find(|it| it.name == name);
            assert_eq!(finalized.unwrap().max_version_level, level);
        }
    }
}
