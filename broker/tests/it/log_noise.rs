//! A node's log at the default level: routine events produce few lines and no warnings.

use protocol::{CorrelationId, api::metadata::MetadataRequest};
use tokio::{io::AsyncWriteExt as _, net::TcpStream};

use crate::{
    client::{encode, frame},
    node::TestNode,
};

#[tokio::test]
async fn topic_creation_client_resets_and_a_clean_stop_are_quiet() {
    let node = TestNode::start(&[]).await;
    node.connect().await.create_topic("t", 100, &[]).await;
    let mut client = TcpStream::connect(("127.0.0.1", node.host().broker_port())).await.unwrap();
    let request = frame(&encode(13, CorrelationId(1), &MetadataRequest::default()));
    client.write_all(&request).await.unwrap();
    // Closing a socket with unread bytes sends a reset.
    client.peek(&mut [0]).await.unwrap();
    drop(client);
    assert_eq!(node.log().find_line(&["leader changed"]), None);

    let host = node.stop().await;
    let log = host.log();
    assert_eq!((log.find_line(&["offline"]), log.find_line(&["closing connection"])), (None, None));
    assert!(log.to_string().lines().count() < 50, "{log}");
}

#[tokio::test]
async fn tls_and_http_clients_are_identified_in_the_log() {
    let node = TestNode::start(&[]).await;
    for (bytes, name) in [(&b"\x16\x03\x01\x02\x00"[..], "TLS"), (b"GET / HTTP/1.1\r\n", "HTTP")] {
        let mut client = node.connect().await;
        client.send_bytes(bytes).await;
        node.log().wait_for_line(&["WARN", name, "plaintext"]).await;
    }
}
