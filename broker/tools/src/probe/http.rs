//! One HTTP GET with a bounded response.

use std::io;

use client::{Endpoint, net::Net};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

/// The rest of a longer response is not read. A probe's response has a few lines.
const RESPONSE_BYTES_MAX: u64 = 64 << 10;

const HEADERS_MAX: usize = 64;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Response {
    pub(super) status: u16,
    /// Without control characters other than line feeds, so that it is safe to print.
    pub(super) body: String,
}

/// Requests a path. The caller limits the time.
pub(super) async fn get(net: &dyn Net, server: &Endpoint, path: &str) -> io::Result<Response> {
    let mut stream = net.connect(&server.host, server.port).await?;
    // In HTTP/1.0, the body is not chunked and ends with the connection.
    let request = format!("GET {path} HTTP/1.0\r\nHost: {server}\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    let mut bytes = Vec::new();
    stream.take(RESPONSE_BYTES_MAX).read_to_end(&mut bytes).await?;
    parse(&bytes).ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "no HTTP response"))
}

fn parse(bytes: &[u8]) -> Option<Response> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut head = httparse::Response::new(&mut headers);
    let httparse::Status::Complete(length) = head.parse(bytes).ok()? else { return None };
    let body = String::from_utf8_lossy(&bytes[length..]);
    let body = body.chars().filter(|c| *c == '\n' || !c.is_control()).collect();
    Some(Response { status: head.code?, body })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_loses_its_control_characters() {
        let parsed = parse(b"HTTP/1.0 503 No\r\nA: b\r\n\r\nnot-ready\r\n\x1b[2Jwhy\n");
        assert_eq!(parsed, Some(Response { status: 503, body: "not-ready\n[2Jwhy\n".to_owned() }));
    }

    #[test]
    fn incomplete_and_foreign_responses_are_refused() {
        for bytes in [&b""[..], b"HTTP/1.1 200 OK\r\n", b"\0\0\0\x04kafk"] {
            assert_eq!(parse(bytes), None);
        }
    }
}
