//! One HTTP/1.1 POST with a bounded response, for token requests. It uses the injected network, and
//! follows neither proxies nor redirects.

use std::io;

use httparse::Status;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::Tls;
use crate::{
    endpoint::Endpoint,
    net::{Net, Stream},
};

const RESPONSE_BYTES_MAX: usize = 256 << 10;
const READ_BYTES: usize = 16 << 10;
const HEADERS_MAX: usize = 100;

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
    let mut stream = net.connect(host, *port).await?;
    if let Some(Tls(connector)) = tls {
        stream = Box::new(Box::pin(connector.connect(host, stream)).await?) as Stream;
    }
    let request = format!(
        "POST {target} HTTP/1.1\r\nHost: {authority}\r\nAuthorization: {authorization}\r\n\
         Accept: application/json\r\nContent-Type: application/x-www-form-urlencoded\r\n\
         Content-Length: {}\r\nConnection: close\r\n\r\n{form}",
        form.len()
    );
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    let mut bytes = Vec::new();
    loop {
        bytes.reserve(READ_BYTES);
        let has_ended = match stream.read_buf(&mut bytes).await {
            Ok(read) => read == 0,
            // Many servers close without TLS's close_notify. A truncated body is no valid JSON.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => true,
            Err(error) => return Err(error),
        };
        if let Some(response) = parse(&bytes, has_ended)? {
            return Ok(response);
        }
        if has_ended || bytes.len() > RESPONSE_BYTES_MAX {
            return Err(io::Error::other("the HTTP response is incomplete or too large"));
        }
    }
}

/// `None` while the response is incomplete.
fn parse(bytes: &[u8], has_ended: bool) -> io::Result<Option<Response>> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut head = httparse::Response::new(&mut headers);
    let Status::Complete(head_bytes) = head.parse(bytes).map_err(|_| malformed())? else {
        return Ok(None);
    };
    let header = |name: &str| {
        let found = head.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
        Some(String::from_utf8_lossy(found.value).trim().to_ascii_lowercase())
    };
    let rest = &bytes[head_bytes..];
    let body = if header("transfer-encoding").is_some_and(|coding| coding == "chunked") {
        join_chunks(rest)?
    } else if let Some(length) = header("content-length") {
        let length: usize = length.parse().map_err(|_| malformed())?;
        rest.get(..length).map(<[u8]>::to_vec)
    } else {
        has_ended.then(|| rest.to_vec())
    };
    Ok(head.code.zip(body).map(|(status, body)| Response { status, body }))
}

fn join_chunks(mut rest: &[u8]) -> io::Result<Option<Vec<u8>>> {
    let mut body = Vec::new();
    loop {
        let parsed = httparse::parse_chunk_size(rest).map_err(|_| malformed())?;
        let Status::Complete((start, size)) = parsed else { return Ok(None) };
        if size == 0 {
            return Ok(Some(body));
        }
        let size = usize::try_from(size).map_err(|_| malformed())?;
        let Some((chunk, after)) = rest[start..].split_at_checked(size) else { return Ok(None) };
        // A line break follows each chunk.
        let Some(next) = after.get(2..) else { return Ok(None) };
        body.extend_from_slice(chunk);
        rest = next;
    }
}

fn malformed() -> io::Error {
    io::Error::other("malformed HTTP response")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn urls_have_a_default_port_and_path() {
        let parsed = |text| {
            Url::parse(text).map(|url| format!("{} {} {}", url.is_https, url.endpoint, url.target))
        };
        assert_eq!(parsed("https://example.com").unwrap(), "true example.com:443 /");
        assert_eq!(parsed("http://[::1]/a?b=c").unwrap(), "false [::1]:80 /a?b=c");
        assert_eq!(parsed("HTTPS://example.com:8443?b").unwrap(), "true example.com:8443 /?b");
        for invalid in ["example.com", "ftp://a/", "https://u:p@a/", "https:///a", "http://a/\r\nb"]
        {
            assert_eq!(parsed(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn response_is_complete_only_with_its_whole_body() {
        for (text, unneeded) in [
            ("HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nabc", 0),
            (
                "HTTP/1.1 200 OK\r\ntransfer-encoding: Chunked\r\n\r\n1\r\na\r\n2\r\nbc\r\n0\r\n\r\n",
                2,
            ),
        ] {
            let needed = text.len() - unneeded;
            for length in 0..needed {
                assert!(parse(&text.as_bytes()[..length], false).unwrap().is_none(), "{length}");
            }
            assert_eq!(parse(&text.as_bytes()[..needed], false).unwrap().unwrap().body, b"abc");
        }
    }

    proptest! {
        #[test]
        fn chunks_are_no_longer_than_their_encoding(text in "[0-9a-f;\r\n]{0,40}") {
            if let Ok(Some(body)) = join_chunks(text.as_bytes()) {
                prop_assert!(body.len() < text.len());
            }
        }
    }
}
