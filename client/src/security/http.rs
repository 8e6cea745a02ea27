//! One HTTP/1.1 POST with a bounded response, for token requests. It runs hyper on the injected
//! network, and follows neither proxies nor redirects.

use std::{
    error::Error as _,
    io,
    pin::Pin,
    task::{Context, Poll},
};

use http_body_util::BodyExt as _;
use hyper::{Request, body::Incoming, client::conn::http1, header};
use hyper_util::rt::TokioIo;
use tls::HandshakeError::Refused;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};

use super::Tls;
use crate::{
    endpoint::Endpoint,
    net::{Net, Stream, connect_for},
};

/// The limit on a response's head, and on its body.
const RESPONSE_BYTES_MAX: usize = 256 << 10;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Url {
    pub(super) is_https: bool,
    pub(super) endpoint: Endpoint,
    /// The host and port as written.
    authority: String,
    /// The path and the query.
    target: String,
}

impl Url {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (scheme, rest) = text.split_once("://")?;
        let (is_https, default_port) = match scheme.to_ascii_lowercase().as_str() {
            "https" => (true, 443),
            "http" => (false, 80),
            _ => return None,
        };
        let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        if authority.contains('@') || !rest.chars().all(|c| c.is_ascii_graphic()) {
            return None;
        }
        let mut endpoint: Endpoint = authority.parse().ok()?;
        if authority.ends_with(']') || !authority.contains(':') {
            endpoint.port = default_port;
        }
        let target = format!("/{}", target.strip_prefix('/').unwrap_or(target));
        target.parse::<hyper::Uri>().ok()?;
        Some(Self { is_https, endpoint, authority: authority.to_owned(), target })
    }
}

/// It has no `Debug`, because the body holds a token.
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) body: Vec<u8>,
}

/// Posts a form. The caller limits the time.
pub(super) async fn post(
    net: &dyn Net,
    tls: Option<&Tls>,
    url: &Url,
    authorization: &str,
    form: &str,
) -> io::Result<Response> {
    let Url { endpoint: Endpoint { host, port }, authority, target, .. } = url;
    let mut stream = connect_for(net, tls, host, *port).await?;
    if let Some(Tls(connector)) = tls {
        stream = Box::new(Box::pin(connector.connect(host, stream)).await?) as Stream;
    }
    let request = Request::post(target)
        .header(header::HOST, authority)
        .header(header::AUTHORIZATION, authorization)
        .header(header::ACCEPT, "application/json")
        .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
        .header(header::CONNECTION, "close")
        .body(form.to_owned());
    exchange(stream, request.map_err(io::Error::other)?).await
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite,
    request: Request<String>,
) -> io::Result<Response> {
    let (reader, writer) = tokio::io::split(stream);
    let stream = tokio::io::join(YieldOnce::default().chain(reader), writer);
    let mut builder = http1::Builder::new();
    builder.title_case_headers(true).max_buf_size(RESPONSE_BYTES_MAX);
    let (mut sender, connection) =
        builder.handshake(TokioIo::new(stream)).await.map_err(io_error)?;
    let response = async { read(sender.send_request(request).await.map_err(io_error)?).await };
    let driving = async {
        let _response_reports_the_error = connection.await;
        std::future::pending().await
    };
    tokio::select! {
        biased;
        response = response => response,
        never = driving => never,
    }
}

/// An empty reader that is pending once, so that hyper writes before it reads. It would discard the
/// response of a server that does not wait for the request.
#[derive(Default)]
struct YieldOnce {
    has_yielded: bool,
}

impl AsyncRead for YieldOnce {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        _: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if std::mem::replace(&mut self.has_yielded, true) {
            return Poll::Ready(Ok(()));
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

async fn read(mut response: hyper::Response<Incoming>) -> io::Result<Response> {
    let framing = [header::CONTENT_LENGTH, header::TRANSFER_ENCODING];
    let ends_at_close = !framing.iter().any(|name| response.headers().contains_key(name));
    let mut body = Vec::new();
    while let Some(frame) = response.frame().await {
        match frame.map_err(io_error) {
            Ok(frame) => body.extend_from_slice(&frame.into_data().unwrap_or_default()),
            // Many servers close without TLS's close_notify. A truncated body is no valid JSON.
            Err(error) if ends_at_close && error.kind() == io::ErrorKind::UnexpectedEof => break,
            Err(error) => return Err(error),
        }
        if body.len() > RESPONSE_BYTES_MAX {
            return Err(io::Error::other("the HTTP response is too large"));
        }
    }
    Ok(Response { status: response.status().as_u16(), body })
}

/// Keeps the stream's own error, which hyper's message leaves out. A TLS refusal stays one, so that
/// the caller does not retry it.
fn io_error(error: hyper::Error) -> io::Error {
    let mut causes = std::iter::successors(error.source(), |&cause| cause.source());
    let Some(cause) = causes.find_map(|cause| cause.downcast_ref::<io::Error>()) else {
        return io::Error::other(error);
    };
    match cause.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(Refused(reason)) => io::Error::new(cause.kind(), Refused(reason.clone())),
        _ => io::Error::new(cause.kind(), cause.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use tokio::io::{AsyncWriteExt as _, duplex};

    use super::*;

    /// The body that the client gets from a server that sends `text` and closes.
    fn body_of(text: &str) -> io::Result<Vec<u8>> {
        let (client, mut server) = duplex(4 * RESPONSE_BYTES_MAX);
        let serving = async move {
            server.read_u8().await.unwrap();
            server.write_all(text.as_bytes()).await.unwrap();
        };
        let both = futures_util::future::join(exchange(client, Request::default()), serving);
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(both).0.map(|response| response.body)
    }

    #[test]
    fn urls_have_a_default_port_and_path() {
        let parsed = |text| {
            Url::parse(text).map(|url| format!("{} {} {}", url.is_https, url.endpoint, url.target))
        };
        assert_eq!(parsed("https://example.com").unwrap(), "true example.com:443 /");
        assert_eq!(parsed("http://[::1]/a?b=c").unwrap(), "false [::1]:80 /a?b=c");
        assert_eq!(parsed("HTTPS://example.com:8443?b").unwrap(), "true example.com:8443 /?b");
        for invalid in [
            "example.com",
            "ftp://a/",
            "https://u:p@a/",
            "https:///a",
            "http://a/<b>",
            "http://a/\r\nb",
        ] {
            assert_eq!(parsed(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn response_is_complete_only_with_its_whole_body() {
        for text in [
            "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nabc",
            "HTTP/1.1 200 OK\r\ntransfer-encoding: Chunked\r\n\r\n1\r\na\r\n2\r\nbc\r\n0\r\n\r\n",
        ] {
            for length in 0..text.len() {
                assert!(body_of(&text[..length]).is_err(), "{length}");
            }
            assert_eq!(body_of(text).unwrap(), b"abc");
        }
    }

    #[test]
    fn body_without_a_length_ends_at_the_close_or_the_limit() {
        let of_size = |size| body_of(&format!("HTTP/1.0 200 OK\r\n\r\n{}", "a".repeat(size)));
        assert_eq!(of_size(RESPONSE_BYTES_MAX).unwrap().len(), RESPONSE_BYTES_MAX);
        assert!(of_size(RESPONSE_BYTES_MAX + 1).unwrap_err().to_string().contains("too large"));
    }

    #[tokio::test]
    async fn response_may_arrive_before_the_request_is_written() {
        let stream = tokio::io::join(&b"HTTP/1.1 401 No\r\n\r\n"[..], tokio::io::sink());
        assert_eq!(exchange(stream, Request::default()).await.unwrap().status, 401);
    }

    /// In TLS 1.3, the first read reports that the server has refused the client's certificate.
    #[tokio::test]
    async fn late_tls_refusal_is_recognised() {
        struct Refusing;
        impl AsyncRead for Refusing {
            fn poll_read(
                self: Pin<&mut Self>,
                _: &mut Context<'_>,
                _: &mut ReadBuf<'_>,
            ) -> Poll<io::Result<()>> {
                Poll::Ready(Err(io::Error::other(Refused("no certificate".to_owned()))))
            }
        }
        let stream = tokio::io::join(Refusing, tokio::io::sink());
        let error = exchange(stream, Request::default()).await.err().unwrap();
        assert!(tls::is_refusal(&error), "{error}");
    }

    proptest! {
        #[test]
        fn chunks_are_no_longer_than_their_encoding(text in "[0-9a-f;\r\n]{0,40}") {
            let head = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";
            if let Ok(body) = body_of(&format!("{head}{text}")) {
                prop_assert!(body.len() < text.len());
            }
        }
    }
}
