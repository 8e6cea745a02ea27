//! Malformed frames: the broker closes the offending connection and keeps serving the others.

use std::time::Duration;

use protocol::{
    ApiKey, CorrelationId, ErrorCode, Message,
    api::{
        api_versions::{ApiVersionsRequest, ApiVersionsResponse},
        fetch::FetchRequest,
        metadata::MetadataRequest,
        produce::ProduceRequest,
    },
};

use crate::{
    client::{Client, encode, frame, header},
    node::TestNode,
};

/// Starts a node and opens two connections: one for bad input, one for valid requests.
async fn setup() -> (TestNode, Client, Client) {
    let node = TestNode::start(&[]).await;
    let (bad, mut good) = (node.connect().await, node.connect().await);
    good.assert_served().await;
    (node, bad, good)
}

/// Sends `bytes` on a new connection, and asserts that the broker closes only that connection.
async fn assert_closes(node: &TestNode, good: &mut Client, bytes: &[u8]) {
    let mut bad = node.connect().await;
    bad.send_bytes(bytes).await;
    assert!(bad.is_closed().await, "{bytes:02x?}");
    good.assert_served().await;
}

fn metadata_frame() -> Vec<u8> {
    frame(&encode(13, CorrelationId(1), &MetadataRequest::default()))
}

#[tokio::test]
async fn garbage_closes_only_its_connection() {
    let (node, _, mut good) = setup().await;
    assert_closes(&node, &mut good, &[0xff; 4096]).await;
    assert_closes(&node, &mut good, b"GET / HTTP/1.1\r\nHost: broker\r\n\r\n").await;
    // The start of a TLS ClientHello.
    assert_closes(&node, &mut good, &[0x16, 0x03, 0x01, 0x02, 0x00, 0x01, 0x00, 0x01]).await;
    // Valid frames without a valid request header.
    assert_closes(&node, &mut good, &frame(&[])).await;
    assert_closes(&node, &mut good, &frame(&[1, 2, 3])).await;
    assert_closes(&node, &mut good, &frame(&[0; 8])).await;
}

#[tokio::test]
async fn negative_or_oversized_frame_length_closes_the_connection() {
    let (node, _, mut good) = setup().await;
    assert_closes(&node, &mut good, &(-1_i32).to_be_bytes()).await;
    assert_closes(&node, &mut good, &i32::MIN.to_be_bytes()).await;
    assert_closes(&node, &mut good, &i32::MAX.to_be_bytes()).await;
    // One byte more than `socket.request.max.bytes` allows.
    assert_closes(&node, &mut good, &(100 * 1024 * 1024 + 1_i32).to_be_bytes()).await;
}

#[tokio::test]
async fn request_size_limit_is_exact() {
    const MAX: usize = 4096;
    let node = TestNode::start(&[&format!("socket.request.max.bytes={MAX}")]).await;
    let mut client = node.connect().await;
    let request = header::<ApiVersionsRequest>(0, CorrelationId(5));
    let mut content = bytes::BytesMut::new();
    request.write::<ApiVersionsRequest>(&mut content);
    // Bytes after the request body are ignored, as in Kafka.
    content.resize(MAX, 0);
    client.send_frame(&content).await;
    assert!(client.receive_frame().await.is_some());
    content.resize(MAX + 1, 0);
    client.send_frame(&content).await;
    assert!(client.is_closed().await);
}

#[tokio::test]
async fn frame_truncated_by_eof_gets_no_response() {
    let (node, _, mut good) = setup().await;
    let whole = metadata_frame();
    for length in [1, 3, 4, 5, whole.len() - 1] {
        let mut bad = node.connect().await;
        bad.send_bytes(&whole[..length]).await;
        bad.finish_sending().await;
        assert!(bad.is_closed().await, "truncated after {length} bytes");
    }
    good.assert_served().await;
}

#[tokio::test]
async fn request_before_half_close_gets_a_response() {
    let (_node, mut client, _) = setup().await;
    client.send_bytes(&metadata_frame()).await;
    client.finish_sending().await;
    assert!(client.receive_frame().await.is_some());
    assert!(client.is_closed().await);
}

#[tokio::test]
async fn frame_sent_byte_by_byte_is_served_and_blocks_no_other_connection() {
    let (_node, mut slow, mut good) = setup().await;
    let whole = metadata_frame();
    let (first, rest) = whole.split_at(whole.len() / 2);
    for byte in first {
        slow.send_bytes(&[*byte]).await;
    }
    good.assert_served().await;
    assert!(slow.is_silent_for(Duration::from_millis(20)).await);
    for byte in rest {
        slow.send_bytes(&[*byte]).await;
    }
    assert!(slow.receive_frame().await.is_some());
}

#[tokio::test]
async fn unknown_api_or_version_closes_the_connection() {
    let (node, _, mut good) = setup().await;
    let mut content = encode(13, CorrelationId(1), &MetadataRequest::default());
    for key in [-1, 4, 999, i16::MAX] {
        content[0..2].copy_from_slice(&key.to_be_bytes());
        assert_closes(&node, &mut good, &frame(&content)).await;
    }
    let versions = [
        (ApiKey::Metadata, 14),
        (ApiKey::Metadata, -1),
        (ApiKey::Fetch, 3),
        (ApiKey::Fetch, 19),
        // Advertised but not served, as in Kafka.
        (ApiKey::Produce, 2),
        (ApiKey::Produce, 14),
        (ApiKey::ListOffsets, 0),
        (ApiKey::CreateTopics, 1),
        (ApiKey::DeleteTopics, 0),
        (ApiKey::OffsetForLeaderEpoch, 1),
    ];
    for (key, version) in versions {
        content[0..2].copy_from_slice(&(key as i16).to_be_bytes());
        content[2..4].copy_from_slice(&i16::to_be_bytes(version));
        assert_closes(&node, &mut good, &frame(&content)).await;
    }
}

#[tokio::test]
async fn log_names_a_client_that_is_too_old_and_the_remedy() {
    let (node, _, mut good) = setup().await;
    let mut content = encode(13, CorrelationId(1), &MetadataRequest::default());

    for (key, lowest) in [(ApiKey::Fetch, 4), (ApiKey::Produce, 3)] {
        content[0..2].copy_from_slice(&(key as i16).to_be_bytes());
        content[2..4].copy_from_slice(&2_i16.to_be_bytes());
        assert_closes(&node, &mut good, &frame(&content)).await;

        let sent = format!("client 'it' has sent {} v2", key.name());
        let lowest = format!("lowest supported version is {lowest}");
        node.log().wait_for_line(&[&sent, &lowest, "upgrade its library"]).await;
    }
}

#[tokio::test]
async fn controller_api_on_a_broker_listener_closes_the_connection() {
    let (node, _, mut good) = setup().await;
    let mut content = encode(0, CorrelationId(1), &MetadataRequest::default());
    let keys = [
        ApiKey::BrokerRegistration,
        ApiKey::BrokerHeartbeat,
        ApiKey::AllocateProducerIds,
        ApiKey::RaftAppend,
        ApiKey::RaftVote,
        ApiKey::RaftSnapshot,
        ApiKey::MetadataPoll,
        ApiKey::VoterIdentity,
    ];
    for key in keys {
        content[0..2].copy_from_slice(&(key as i16).to_be_bytes());
        assert_closes(&node, &mut good, &frame(&content)).await;
    }
}

#[tokio::test]
async fn controller_listener_does_not_serve_produce_or_fetch() {
    let node = TestNode::start(&[]).await;
    for frame in [
        encode(13, CorrelationId(1), &ProduceRequest::default()),
        encode(13, CorrelationId(1), &FetchRequest::default()),
    ] {
        let mut bad = Client::connect(node.host().controller_port()).await;
        bad.send_frame(&frame).await;
        assert!(bad.is_closed().await);
    }
    let mut good = Client::connect(node.host().controller_port()).await;
    let versions = good.call(0, &ApiVersionsRequest::default()).await;
    assert!(!versions.api_keys.iter().any(|api| api.api_key == ApiKey::Produce as i16));
}

#[tokio::test]
async fn unsupported_api_versions_request_gets_a_v0_response_with_the_range() {
    let (_node, mut client, _) = setup().await;
    for version in [6, 99, -1] {
        let mut content = encode(4, CorrelationId(0x01020304), &ApiVersionsRequest::default());
        content[2..4].copy_from_slice(&i16::to_be_bytes(version));
        client.send_frame(&content).await;
        let response_bytes = client.receive_frame().await.unwrap();
        #[rustfmt::skip]
        let expected = [
            1, 2, 3, 4, // correlation id
            0, 35, // UNSUPPORTED_VERSION
            0, 0, 0, 1, // one API
            0, 18, 0, 0, 0, 5, // ApiVersions, 0 to 5
        ];
        assert_eq!(response_bytes[..], expected, "KIP-511, for version {version}");
    }
    let response = client.call(0, &ApiVersionsRequest::default()).await;
    assert_eq!(response.error_code, ErrorCode::None, "the connection should stay usable");
}

#[tokio::test]
async fn invalid_client_software_name_is_rejected() {
    let (_node, mut client, _) = setup().await;
    let mut send_software = async |name: &str, version: &str| -> ApiVersionsResponse {
        let request = ApiVersionsRequest {
            client_software_name: name.to_owned(),
            client_software_version: version.to_owned(),
            ..ApiVersionsRequest::default()
        };
        client.call(3, &request).await
    };
    assert_eq!(send_software("librdkafka", "2.0.2").await.error_code, ErrorCode::None);
    for (name, version) in [("", "1"), ("a", ""), ("two words", "1"), ("-a", "1"), ("a", "1.")] {
        let response = send_software(name, version).await;
        assert_eq!(response.error_code, ErrorCode::InvalidRequest, "{name:?} {version:?}");
    }
}

#[tokio::test]
async fn invalid_length_inside_a_request_closes_the_connection() {
    let (node, _, mut good) = setup().await;
    let id = CorrelationId(1);
    // Client id lengths: longer than the frame, and below -1 (null).
    for length in [i16::MAX, -2] {
        let mut content = encode(13, id, &MetadataRequest::default());
        content[8..10].copy_from_slice(&length.to_be_bytes());
        assert_closes(&node, &mut good, &frame(&content)).await;
    }
    // Invalid array lengths, in the classic and then the compact encoding.
    for length in [i32::MAX, 1 << 20, -2] {
        let mut content = bytes::BytesMut::new();
        header::<MetadataRequest>(1, id).write::<MetadataRequest>(&mut content);
        content.extend_from_slice(&length.to_be_bytes());
        assert_closes(&node, &mut good, &frame(&content)).await;
    }
    for length in [&[0xff, 0xff, 0xff, 0xff, 0x0f][..], &[0xff, 0xff, 0xff, 0xff, 0xff, 0x01], &[5]]
    {
        let mut content = bytes::BytesMut::new();
        header::<MetadataRequest>(12, id).write::<MetadataRequest>(&mut content);
        content.extend_from_slice(length);
        assert_closes(&node, &mut good, &frame(&content)).await;
    }
}

#[tokio::test]
async fn request_truncated_at_any_byte_closes_the_connection() {
    let (node, _, mut good) = setup().await;
    let mut request = bytes::BytesMut::new();
    header::<FetchRequest>(12, CorrelationId(1)).write::<FetchRequest>(&mut request);
    let header_bytes = request.len();
    FetchRequest::default().write(12, &mut request);
    for length in header_bytes..request.len() {
        assert_closes(&node, &mut good, &frame(&request[..length])).await;
    }
}
