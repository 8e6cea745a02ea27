//! The admin port: a minimal HTTP/1.1 server for `GET /metrics`.
//!
//! httparse parses the request. Connections, request size and time are all bounded. Each connection
//! gets one response and is then closed.

use std::{sync::Arc, time::Duration};

use client::net::{Listener, Stream};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    sync::Semaphore,
    time::{sleep, timeout},
};
use tracing::{debug, info, warn};

use super::{
    collectors::{EndOffsetClient, scrape},
    exposition::Format,
};
use crate::{api::Broker, metrics::count, runtime::Shutdown};

/// The limit on concurrent connections. Further ones wait in the kernel's accept queue.
const CONNECTIONS_MAX: usize = 16;

/// The timeout for a whole connection: reading the request and writing the response.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// The size limit of the request line and headers. A request body is never read.
const REQUEST_BYTES_MAX: usize = 8 << 10;

/// The limit on the number of request headers.
const HEADERS_MAX: usize = 64;

/// The backoff after a failed accept, which prevents a busy loop.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The admin port, bound but not yet serving.
pub(crate) struct AdminListener(pub(crate) Box<dyn Listener>);

impl AdminListener {
    /// Serves requests until shutdown is requested.
    pub(crate) async fn run(mut self, broker: Arc<Broker>, shutdown: Shutdown) {
        let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        let end_offsets = Arc::<EndOffsetClient>::default();
        info!("metrics are on http://{}/metrics", self.0.local_addr());
        loop {
            let permit = tokio::select! {
                biased;
                () = shutdown.requested() => return,
                permit = Arc::clone(&permits).acquire_owned() => permit.expect("the semaphore is never closed"),
            };
            let accepted = tokio::select! {
                biased;
                () = shutdown.requested() => return,
                accepted = self.0.accept() => accepted,
            };
            let (stream, peer) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    warn!(%error, "accept failed on the admin port");
                    sleep(ACCEPT_BACKOFF).await;
                    continue;
                }
            };
            let (broker, shutdown) = (Arc::clone(&broker), shutdown.clone());
            let end_offsets = Arc::clone(&end_offsets);
            tokio::spawn(async move {
                let serving = timeout(CONNECTION_TIMEOUT, serve(stream, &broker, &end_offsets));
                tokio::select! {
                    biased;
                    () = shutdown.requested() => {}
                    served = serving => if !matches!(served, Ok(Ok(()))) {
                        debug!(%peer, "admin request failed or timed out");
                    },
                }
                drop(permit);
            });
        }
    }
}

async fn serve(
    mut stream: Stream,
    broker: &Broker,
    end_offsets: &EndOffsetClient,
) -> std::io::Result<()> {
    let mut request = Vec::new();
    let scrape_request = loop {
        match parse_request(&request) {
            Some(scrape_request) => break scrape_request,
            None if request.len() >= REQUEST_BYTES_MAX => {
                break Err(Response::error("431 Request Header Fields Too Large"));
            }
            None => {}
        }
        let remaining = REQUEST_BYTES_MAX - request.len();
        if (&mut stream).take(count(remaining)).read_buf(&mut request).await? == 0 {
            return Err(std::io::ErrorKind::UnexpectedEof.into());
        }
    };
    let response = match scrape_request {
        Ok(scrape_request) => {
            scrape_request.response(scrape(broker, end_offsets, scrape_request.format).await)
        }
        Err(error_response) => error_response,
    };
    stream.write_all(&response.into_bytes()).await?;
    stream.shutdown().await
}

/// A valid request for the metrics.
#[derive(Clone, Copy, Debug)]
struct ScrapeRequest {
    format: Format,
    /// False for a HEAD request.
    has_body: bool,
}

impl ScrapeRequest {
    fn response(self, body: String) -> Response {
        let Self { format, has_body } = self;
        Response { status: "200 OK", content_type: format.content_type(), body, has_body }
    }
}

/// Parses a request, or returns the error response for it. `None` if the request is incomplete.
fn parse_request(request: &[u8]) -> Option<Result<ScrapeRequest, Response>> {
    let refuse = |status| Some(Err(Response::error(status)));
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut parsed = httparse::Request::new(&mut headers);
    match parsed.parse(request) {
        Ok(httparse::Status::Complete(_)) => {}
        Ok(httparse::Status::Partial) => return None,
        Err(httparse::Error::TooManyHeaders) => {
            return refuse("431 Request Header Fields Too Large");
        }
        Err(_) => return refuse("400 Bad Request"),
    }
    let (method, target) = (parsed.method.unwrap_or_default(), parsed.path.unwrap_or_default());
    let path = target.split('?').next().unwrap_or_default();
    if path != "/metrics" {
        return refuse("404 Not Found: the only path is /metrics");
    }
    if !matches!(method, "GET" | "HEAD") {
        return refuse("405 Method Not Allowed");
    }
    let accept = parsed.headers.iter().find(|header| header.name.eq_ignore_ascii_case("accept"));
    let accept = accept.and_then(|header| std::str::from_utf8(header.value).ok());
    let format = Format::negotiate(accept.unwrap_or_default());
    Some(Ok(ScrapeRequest { format, has_body: method == "GET" }))
}

/// An HTTP response.
#[derive(Debug, PartialEq, Eq)]
struct Response {
    status: &'static str,
    content_type: &'static str,
    body: String,
    /// False for a HEAD request.
    has_body: bool,
}

impl Response {
    fn error(status: &'static str) -> Self {
        let content_type = "text/plain; charset=utf-8";
        Self { status, content_type, body: format!("{status}\n"), has_body: true }
    }

    fn into_bytes(self) -> Vec<u8> {
        let Self { status, content_type, body, has_body } = self;
        let status = status.split(':').next().unwrap_or_default();
        let allow = if status.starts_with("405") { "Allow: GET, HEAD\r\n" } else { "" };
        let length = body.len();
        let body = if has_body { body } else { String::new() };
        format!(
            "HTTP/1.1 {status}\r\nContent-Type: {content_type}\r\nContent-Length: {length}\r\n\
             {allow}Connection: close\r\n\r\n{body}"
        )
        .into_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response_to(request: &str) -> Option<String> {
        let respond = |scrape_request: ScrapeRequest| {
            scrape_request.response(format!("{:?}\n", scrape_request.format))
        };
        let response = parse_request(request.as_bytes())?
            .map_or_else(|error_response| error_response, respond);
        Some(String::from_utf8(response.into_bytes()).unwrap())
    }

    #[test]
    fn metrics_are_served_in_the_accepted_format() {
        let text = response_to("GET /metrics HTTP/1.1\r\nHost: h\r\n\r\n").unwrap();
        assert_eq!(
            text,
            "HTTP/1.1 200 OK\r\nContent-Type: text/plain; version=0.0.4; charset=utf-8\r\n\
             Content-Length: 5\r\nConnection: close\r\n\r\nText\n"
        );
        let accept = "Accept: application/openmetrics-text;version=1.0.0";
        let open = response_to(&format!("GET /metrics?x=1 HTTP/1.1\r\n{accept}\r\n\r\n")).unwrap();
        assert!(
            open.contains("openmetrics-text; version=1.0.0") && open.ends_with("OpenMetrics\n")
        );
        let head = response_to("HEAD /metrics HTTP/1.0\r\n\r\n").unwrap();
        assert!(head.contains("Content-Length: 5\r\n") && head.ends_with("\r\n\r\n"));
    }

    #[test]
    fn invalid_requests_get_error_statuses() {
        let status = |request: &str| {
            response_to(request).map(|text| text.lines().next().unwrap().to_owned())
        };
        let is = |status: &str| Some(format!("HTTP/1.1 {status}"));
        assert_eq!(status("GET / HTTP/1.1\r\n\r\n"), is("404 Not Found"));
        assert_eq!(status("POST /metrics HTTP/1.1\r\n\r\n"), is("405 Method Not Allowed"));
        assert_eq!(status("\x00\x01\x02"), is("400 Bad Request"));
        let many = "a: b\r\n".repeat(HEADERS_MAX + 1);
        let too_large = is("431 Request Header Fields Too Large");
        assert_eq!(status(&format!("GET /metrics HTTP/1.1\r\n{many}\r\n")), too_large);
        assert_eq!(status("GET /metrics HTTP/1.1\r\nHost"), None);
        assert_eq!(status(""), None);
    }

    proptest::proptest! {
        #[test]
        fn arbitrary_bytes_never_panic_the_parser(bytes in proptest::collection::vec(0_u8.., 0..200)) {
            let _ = parse_request(&bytes);
        }
    }
}
