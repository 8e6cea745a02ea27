//! Validation of schemas across a downgrade. The tests of the command line cover the rest.

use metadata::MetadataVersion;
use protocol::{
    ErrorCode,
    api::update_features::{
        FeatureUpdate, SAFE_DOWNGRADE, UNSAFE_DOWNGRADE, UpdateFeaturesRequest,
    },
};

use crate::{cluster::wait_for, node::TestNode, records::batch};

#[tokio::test]
async fn downgrade_is_unsafe_and_stops_no_writes() {
    let node = TestNode::start(&["ottla.registry.listener=127.0.0.1:0"]).await;
    let mut client = node.connect().await;
    let topic =
        client.create_topic("orders", 1, &[("confluent.value.schema.validation", "true")]).await;
    let update = FeatureUpdate {
        feature: MetadataVersion::FEATURE.into(),
        max_version_level: 5,
        upgrade_type: SAFE_DOWNGRADE,
        ..Default::default()
    };
    let request = UpdateFeaturesRequest { feature_updates: vec![update], ..Default::default() };
    assert!(client.call(2, &request).await.error_message.unwrap().contains("'orders' validates"));

    client.set_feature(MetadataVersion::FEATURE, 5, UNSAFE_DOWNGRADE).await;
    wait_for("a record with any schema is appended", async || {
        let response = client.produce(&topic, batch(&["\0\0\0\0\x01order"])).await;
        (response.error_code == ErrorCode::None).then_some(())
    })
    .await;
}
