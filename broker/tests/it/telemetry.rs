//! Client telemetry (KIP-714): from a subscription to a sample on the admin port.

use protocol::{
    ApiKey, ErrorCode, Uuid,
    api::{
        describe_configs::RESOURCE_CLIENT_METRICS,
        get_telemetry_subscriptions::{
            GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
        },
        push_telemetry::PushTelemetryRequest,
    },
    records::{Compression, compress},
};

use crate::{
    api_versions::request_of,
    client::Client,
    dynamic_keys::change,
    node::{Host, TestNode},
    operators::{http, open_admin_port, wait_for_metrics},
};

const SUBSCRIPTION: (i8, &str) = (RESOURCE_CLIENT_METRICS, "s");

/// An OpenTelemetry `MetricsData` message with one gauge.
fn gauge(name: &str, value: f64) -> Vec<u8> {
    let nested = |number: u8, content: &[u8]| {
        [&[(number << 3) | 2, u8::try_from(content.len()).unwrap()][..], content].concat()
    };
    let point = nested(1, &[&[0x21][..], &value.to_le_bytes()].concat());
    let metric = [nested(1, name.as_bytes()), nested(5, &point)].concat();
    nested(1, &nested(2, &nested(2, &metric)))
}

async fn subscribe(client: &mut Client, id: Uuid) -> GetTelemetrySubscriptionsResponse {
    client.call(0, &GetTelemetrySubscriptionsRequest { client_instance_id: id }).await
}

async fn push(
    client: &mut Client,
    subscribed: &GetTelemetrySubscriptionsResponse,
    codec: Compression,
    metrics: &[u8],
) -> ErrorCode {
    let request = PushTelemetryRequest {
        client_instance_id: subscribed.client_instance_id,
        subscription_id: subscribed.subscription_id,
        terminating: false,
        compression_type: codec.id().cast_signed(),
        metrics: compress(codec, None, metrics).into(),
    };
    client.call(0, &request).await.error_code
}

async fn is_advertised(client: &mut Client) -> bool {
    let apis = client.call(5, &request_of("it")).await.api_keys;
    apis.iter().any(|api| api.api_key == ApiKey::PushTelemetry as i16)
}

#[tokio::test]
async fn subscribed_metrics_of_matching_clients_reach_the_admin_port() {
    let mut host = Host::new(&["telemetry.max.bytes=1000"]);
    let port = open_admin_port(&mut host);
    let node = host.start().await;
    let (mut client, mut other) = (node.connect().await, node.connect().await);
    assert!(is_advertised(&mut client).await);
    change(&mut client, SUBSCRIPTION, "match", Some("client_software_name=i.")).await;
    change(&mut client, SUBSCRIPTION, "metrics", Some("org.apache.kafka.producer.")).await;
    assert!(subscribe(&mut other, Uuid::ZERO).await.requested_metrics.is_empty());

    let metrics = [gauge("org.apache.kafka.producer.rate", 2.5), gauge("other", 1.0)].concat();
    for codec in Compression::ALL {
        let subscribed = subscribe(&mut client, Uuid::ZERO).await;
        assert_eq!(subscribed.requested_metrics, ["org.apache.kafka.producer."]);
        assert_eq!(push(&mut client, &subscribed, codec, &metrics).await, ErrorCode::None);
        let early = push(&mut client, &subscribed, codec, &metrics).await;
        assert_eq!(early, ErrorCode::ThrottlingQuotaExceeded);
        let page = http(port, "GET /metrics/clients HTTP/1.1\r\n\r\n").await;
        let sample = format!("client_instance_id=\"{}\"}} 2.5\n", subscribed.client_instance_id);
        assert!(page.contains("kafka_client_producer_rate{") && page.contains(&sample), "{page}");
        assert!(!page.contains("kafka_client_other"), "{page}");
    }
    wait_for_metrics(&[port], &[("ottla_client_telemetry_samples", 5)]).await;

    for (codec, metrics, expected) in [
        (Compression::None, &[0_u8; 1001][..], ErrorCode::TelemetryTooLarge),
        (Compression::Zstd, &[0; 1001][..], ErrorCode::TelemetryTooLarge),
        (Compression::Gzip, &metrics[..9], ErrorCode::InvalidRecord),
    ] {
        let subscribed = subscribe(&mut client, Uuid::ZERO).await;
        assert_eq!(push(&mut client, &subscribed, codec, metrics).await, expected, "{codec}");
    }
}

#[tokio::test]
async fn client_learns_of_a_changed_subscription_at_its_next_push() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    assert!(!is_advertised(&mut client).await, "no admin port and no subscription");
    change(&mut client, SUBSCRIPTION, "metrics", Some("*")).await;
    assert!(is_advertised(&mut client).await);
    let first = subscribe(&mut client, Uuid::ZERO).await;
    let id = first.client_instance_id;
    assert_eq!(first.push_interval_ms, 300_000);
    assert_eq!(subscribe(&mut client, id).await.error_code, ErrorCode::ThrottlingQuotaExceeded);

    change(&mut client, SUBSCRIPTION, "interval.ms", Some("100000")).await;
    let stale = push(&mut client, &first, Compression::None, &[]).await;
    assert_eq!(stale, ErrorCode::UnknownSubscriptionId);
    let second = subscribe(&mut client, id).await;
    assert_eq!((second.client_instance_id, second.push_interval_ms), (id, 100_000));

    // A broker that has never seen the client accepts its subscription id.
    let node = node.restart().await;
    let pushed = push(&mut node.connect().await, &second, Compression::None, &[]).await;
    assert_eq!(pushed, ErrorCode::None);
}
