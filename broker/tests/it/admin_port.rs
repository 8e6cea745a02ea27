//! The admin port's HTTP server under malformed requests and slow clients, and the console's routes
//! without an authorizer.

pub(crate) mod actions;
mod group_types;
mod logins;

use std::time::Duration;

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::timeout,
};

use crate::{
    node::{Host, TestNode},
    operators::{http, open_admin_port},
};

/// The server's limit on the request line and headers.
const REQUEST_BYTES_MAX: usize = 32 << 10;

async fn start() -> (TestNode, u16) {
    let mut host = Host::new(&[]);
    let port = open_admin_port(&mut host);
    (host.start().await, port)
}

async fn connect(port: u16) -> TcpStream {
    TcpStream::connect(("127.0.0.1", port)).await.unwrap()
}

#[tokio::test]
async fn bad_admin_requests_do_not_affect_the_node() {
    let (node, port) = start().await;
    assert_eq!(node.node().admin_address().unwrap().port(), port);
    let endless = "GET /metrics HTTP/1.1\r\nx: ";
    let endless = format!("{endless}{}", "x".repeat(REQUEST_BYTES_MAX - endless.len()));
    let many_headers = format!("GET /healthz HTTP/1.1\r\n{}\r\n", "x: y\r\n".repeat(65));
    for (request, status) in [
        ("GET /metric HTTP/1.1\r\n\r\n", "404 Not Found"),
        ("GET /healthz/more HTTP/1.1\r\n\r\n", "404 Not Found"),
        ("\r\nnonsense\r\n\r\n", "400 Bad Request"),
        // The start of a TLS handshake, and of a Kafka request.
        ("\x16\x03\x01\x02\x00\x01", "400 Bad Request"),
        ("\0\0\0\x0a\0\x12\0\0\0\0\0\x07\0\0", "400 Bad Request"),
        (&endless, "431 Request Header Fields Too Large"),
        (&many_headers, "431 Request Header Fields Too Large"),
        ("GET /health?verbose HTTP/1.1\r\nHost: example.com\r\n\r\n", "200 OK"),
    ] {
        let response = http(port, request).await;
        assert!(
            response.starts_with(&format!("HTTP/1.1 {status}\r\n")),
            "{request:.40}: {response}"
        );
    }
    for path in ["/metrics", "/healthz", "/readyz", "/can-stop", "/api/actions/produce"] {
        // The announced body never arrives, and the server does not wait for it.
        let post = format!("POST {path} HTTP/1.1\r\nContent-Length: 9999999999\r\n\r\n");
        let response = http(port, &post).await;
        assert!(response.starts_with("HTTP/1.1 405 "), "{response}");
        assert!(response.contains("\r\nAllow: GET, HEAD\r\n"), "{response}");
    }
    for path in ["/metrics", "/healthz"] {
        let response = http(port, &format!("HEAD {path} HTTP/1.1\r\n\r\n")).await;
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        assert!(head.starts_with("HTTP/1.1 200 OK") && head.contains("Content-Length: "), "{head}");
        assert_eq!(body, "");
    }
    let accept = "Accept: application/openmetrics-text;version=1.0.0";
    let page = http(port, &format!("GET /metrics HTTP/1.1\r\n{accept}\r\n\r\n")).await;
    assert!(page.contains("# TYPE ottla_leader_elections counter\n"), "{page}");
    assert!(page.ends_with("# EOF\n"), "{page}");
    node.connect().await.assert_served().await;
    node.stop().await;
}

#[tokio::test]
async fn console_marks_keys_without_effect_and_a_missing_authorizer() {
    let mut host = Host::new(&["log.retention.ms=1000", "log.retention.hours=2"]);
    let port = open_admin_port(&mut host);
    let node = host.start().await;
    node.connect().await.create_topic("t", 1, &[]).await;
    for (route, status, part) in [
        ("configs?name=t&show=no-effect", 200, "segment files are never preallocated"),
        ("configs?name=t&show=changed&q=retention", 200, r#""total":1,"#),
        ("broker-configs?q=log.retention.ms", 200, r#""no_effect":null,"source":"node""#),
        ("broker-configs?q=log.retention.hours", 200, "log.retention.ms takes precedence"),
        ("broker-configs?broker=99", 404, "broker 99 is not registered"),
        ("broker-configs?broker=x", 400, "broker=x is not a valid number"),
        ("acls", 200, r#""has_authorizer":false"#),
        ("quotas?sort=rate", 400, "sort=rate is not one of"),
    ] {
        let request = format!("GET /api/{route} HTTP/1.1\r\nHost: localhost\r\n\r\n");
        let response = http(port, &request).await;
        let has_status = response.starts_with(&format!("HTTP/1.1 {status} "));
        assert!(has_status && response.contains(part), "{route}: {response}");
    }
}

#[tokio::test]
async fn slow_clients_are_served_unless_they_crowd_out_the_probes() {
    let (node, port) = start().await;
    let (first_part, rest) = "GET /healthz HTTP/1.1\r\n\r\n".split_at(9);
    let mut slow = connect(port).await;
    slow.write_all(first_part.as_bytes()).await.unwrap();
    assert!(http(port, "GET /healthz HTTP/1.1\r\n\r\n").await.ends_with("alive\n"));
    slow.write_all(rest.as_bytes()).await.unwrap();
    slow.shutdown().await.unwrap();
    let mut response = String::new();
    slow.read_to_string(&mut response).await.unwrap();
    assert!(response.ends_with("alive\n"), "{response}");

    // Four times the connection limit. Under the normal timeout, these would take 40 s.
    let mut crowd = Vec::new();
    for index in 0..256 {
        let mut stream = connect(port).await;
        stream.write_all(&first_part.as_bytes()[..index % 2]).await.unwrap();
        crowd.push(stream);
    }
    let probe = timeout(Duration::from_secs(30), http(port, "GET /healthz HTTP/1.1\r\n\r\n"));
    assert!(probe.await.expect("the probe was starved").ends_with("alive\n"));
    // The connections that are still open do not hold up the shutdown.
    node.stop().await;
}
