//! Reads a page of a node's admin port.

use std::{
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    time::Duration,
};

use anyhow::{Context as _, Result};

const TIMEOUT: Duration = Duration::from_secs(10);

/// The body of the response. Each of the further `headers` ends with CRLF.
pub fn get(address: SocketAddr, path: &str, headers: &str) -> Result<String> {
    let (stream, mut response) = (TcpStream::connect(address), String::new());
    let mut stream = stream.with_context(|| format!("connecting to {address}"))?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream
        .write_all(format!("GET {path} HTTP/1.0\r\nHost: {address}\r\n{headers}\r\n").as_bytes())?;
    stream.read_to_string(&mut response).with_context(|| format!("GET {path} on {address}"))?;
    Ok(response.split_once("\r\n\r\n").context("the response has no body")?.1.to_owned())
}
