//! The keys of tiered storage: enabling and disabling, copy lag, quotas, and invalid combinations.

use std::{collections::BTreeSet, sync::Arc};

use protocol::{
    ErrorCode,
    api::{
        create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest},
        describe_configs::{RESOURCE_BROKER, RESOURCE_TOPIC},
        incremental_alter_configs::SET,
        list_offsets::{EARLIEST_LOCAL, EARLIEST_PENDING_UPLOAD},
    },
};

use super::{
    ONLY_TAIL_IS_LOCAL, TIERED, admin_port, assert_readable, create_offloaded, create_tiered,
    delete_records, fetch, fill, has_records, let_tasks_run, offset, set, start,
    store::MemoryStore, tier_offsets, wait_for_offset,
};
use crate::{
    client::Client,
    configs::alter,
    dynamic_keys::{change, eventually},
    node::Host,
    operators::{http, open_admin_port},
};

/// Tries to create a tiered topic, and returns the message of its INVALID_CONFIG.
async fn refusal(client: &mut Client, configs: &[(&str, &str)]) -> String {
    let config = |(name, value): &(&str, &str)| CreatableTopicConfig {
        name: (*name).to_owned(),
        value: Some((*value).to_owned()),
    };
    let topic = CreatableTopic {
        name: "refused".into(),
        num_partitions: 1,
        replication_factor: 1,
        configs: TIERED.iter().chain(configs).map(config).collect(),
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
    let refused = client.call(7, &request).await.topics.remove(0);
    assert_eq!(refused.error_code, ErrorCode::InvalidConfig, "{configs:?}");
    refused.error_message.unwrap()
}

async fn assert_refused(client: &mut Client, topic: &str, key: &str, value: &str) {
    let error = alter(client, 1, RESOURCE_TOPIC, topic, (key, SET, Some(value))).await;
    assert_eq!(error, ErrorCode::InvalidConfig, "{key}={value}");
}

/// Kafka 4.4 gives these offsets for the same steps.
#[tokio::test]
async fn list_offsets_follows_copying_deletion_disabling_and_enabling() {
    let (_node, mut client, store) = start().await;
    let topic = create_tiered(&mut client, "t", &[("local.retention.bytes", "1500")]).await;
    assert_eq!(tier_offsets(&mut client, &topic).await, [0, 0, -1, -1]);

    fill(&mut client, &topic, 0..55).await;
    wait_for_offset(&mut client, &topic, EARLIEST_PENDING_UPLOAD, 50).await;
    wait_for_offset(&mut client, &topic, EARLIEST_LOCAL, 40).await;
    assert_eq!(tier_offsets(&mut client, &topic).await, [0, 40, 49, 50]);

    assert_eq!(delete_records(&mut client, &topic, 15, 10_000).await, Ok(15));
    assert_eq!(tier_offsets(&mut client, &topic).await, [15, 40, 49, 50]);

    set(&mut client, &topic, "remote.log.delete.on.disable", "true").await;
    set(&mut client, &topic, "remote.storage.enable", "false").await;
    wait_for_offset(&mut client, &topic, EARLIEST_PENDING_UPLOAD, -1).await;
    assert_eq!(tier_offsets(&mut client, &topic).await, [40, 40, -1, -1]);
    assert_eq!(fetch(&mut client, &topic, 39).await.error_code, ErrorCode::OffsetOutOfRange);
    eventually("the objects are deleted", async || store.objects(&topic, "").is_empty()).await;

    set(&mut client, &topic, "remote.storage.enable", "true").await;
    wait_for_offset(&mut client, &topic, EARLIEST_PENDING_UPLOAD, 50).await;
    assert_eq!(tier_offsets(&mut client, &topic).await, [40, 40, 49, 50]);
    set(&mut client, &topic, ONLY_TAIL_IS_LOCAL.0, ONLY_TAIL_IS_LOCAL.1).await;
    wait_for_offset(&mut client, &topic, EARLIEST_LOCAL, 50).await;
    assert_readable(&mut client, &topic, 40..55).await;
}

#[tokio::test]
async fn disabled_copying_keeps_the_bucket_readable_and_copy_lag_delays_segments() {
    let (_node, mut client, _store) = start().await;
    let paused = create_offloaded(&mut client, "paused", 25).await;
    assert_refused(&mut client, "paused", "remote.log.copy.disable", "true").await;
    set(&mut client, &paused, "local.retention.bytes", "-2").await;
    set(&mut client, &paused, "remote.log.copy.disable", "true").await;
    let lag = [("remote.copy.lag.ms", "3600000"), ("remote.copy.lag.bytes", "2000")];
    let lagging = create_tiered(&mut client, "lagging", &lag).await;
    fill(&mut client, &paused, 25..55).await;
    fill(&mut client, &lagging, 0..55).await;

    // 2,775 bytes follow offset 30, and 1,665 follow offset 40.
    wait_for_offset(&mut client, &lagging, EARLIEST_PENDING_UPLOAD, 30).await;
    let_tasks_run().await;
    assert_eq!(tier_offsets(&mut client, &lagging).await, [0, 0, 29, 30]);
    assert_eq!(tier_offsets(&mut client, &paused).await, [0, 20, 19, 20]);
    assert_readable(&mut client, &paused, 0..55).await;

    set(&mut client, &paused, "remote.log.copy.disable", "false").await;
    set(&mut client, &lagging, "remote.copy.lag.ms", "1").await;
    for topic in [&paused, &lagging] {
        wait_for_offset(&mut client, topic, EARLIEST_PENDING_UPLOAD, 50).await;
    }
}

#[tokio::test]
async fn quotas_hold_records_back_without_an_error() {
    const COPY: &str = "remote.log.manager.copy.max.bytes.per.second";
    const FETCH: &str = "remote.log.manager.fetch.max.bytes.per.second";
    let (_node, mut client, _store) = start().await;
    let broker = (RESOURCE_BROKER, "");
    change(&mut client, broker, COPY, Some("1")).await;
    let topic = create_tiered(&mut client, "t", &[ONLY_TAIL_IS_LOCAL]).await;
    fill(&mut client, &topic, 0..55).await;
    let_tasks_run().await;
    // A quota admits work until it is exceeded.
    assert!(offset(&mut client, &topic, EARLIEST_PENDING_UPLOAD).await <= 10);
    assert_readable(&mut client, &topic, 10..55).await;
    change(&mut client, broker, COPY, None).await;
    wait_for_offset(&mut client, &topic, EARLIEST_LOCAL, 50).await;

    change(&mut client, broker, FETCH, Some("1")).await;
    let mut served = BTreeSet::new();
    for offset in [0, 20, 40].repeat(2) {
        let data = client.fetch(&topic, offset).await;
        assert_eq!(data.error_code, ErrorCode::None);
        served.extend(has_records(&data).then_some(offset));
    }
    assert!(served.len() <= 1, "served {served:?}");
    assert_readable(&mut client, &topic, 50..55).await;
    change(&mut client, broker, FETCH, None).await;
    assert_readable(&mut client, &topic, 0..55).await;
}

#[tokio::test]
async fn invalid_topic_configs_are_refused() {
    let (_node, mut client, _store) = start().await;
    for (configs, word) in [
        (&[("cleanup.policy", "compact")][..], "cleanup.policy"),
        (&[("cleanup.policy", "compact,delete")], "cleanup.policy"),
        (&[("retention.ms", "1000"), ("local.retention.ms", "1001")], "local.retention.ms"),
        (&[("retention.bytes", "10"), ("local.retention.bytes", "-1")], "local.retention.bytes"),
    ] {
        let message = refusal(&mut client, configs).await;
        assert!(message.contains(word), "{message}");
    }
    create_tiered(&mut client, "tiered", &[("local.retention.bytes", "1000")]).await;
    assert_refused(&mut client, "tiered", "cleanup.policy", "compact").await;
    assert_refused(&mut client, "tiered", "retention.bytes", "999").await;
    assert_refused(&mut client, "tiered", "remote.storage.enable", "false").await;
    client.create_topic("compacted", 1, &[("cleanup.policy", "compact")]).await;
    assert_refused(&mut client, "compacted", "remote.storage.enable", "true").await;
}

#[tokio::test]
async fn node_without_the_setting_refuses_tiered_topics_and_never_uses_the_store() {
    let mut host = Host::new(&["remote.log.manager.task.interval.ms=20"]);
    let store = Arc::<MemoryStore>::default();
    host.set_object_store(store.clone());
    open_admin_port(&mut host);
    let node = host.start().await;
    let mut client = node.connect().await;
    refusal(&mut client, &[]).await;
    let topic = client.create_topic("t", 1, &[TIERED[1], ONLY_TAIL_IS_LOCAL]).await;
    assert_refused(&mut client, "t", "remote.storage.enable", "true").await;

    fill(&mut client, &topic, 0..25).await;
    let_tasks_run().await;
    assert_eq!(tier_offsets(&mut client, &topic).await, [0, 0, -1, -1]);
    assert_eq!(store.requests(""), 0);
    let page = http(admin_port(&node), "GET /metrics HTTP/1.1\r\nHost: here\r\n\r\n").await;
    assert!(page.contains("kafka_log_log_size"), "{page}");
    let is_tiering =
        |line: &&str| line.contains("ottla_remote_") || line.contains("metrics_remote");
    assert_eq!(page.lines().find(is_tiering), None);
}
