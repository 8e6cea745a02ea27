//! Requests to a node's schema registry. Each number stands for a subject with one Avro schema.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use testkit::wait;

/// The limit for a request, and for its retries while a new registry creates its topic.
const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn register(address: SocketAddr, number: usize) -> Result<()> {
    let fields = json!([{ "name": "id", "type": "long" }, { "name": "note", "type": "string" }]);
    let schema = json!({ "type": "record", "name": format!("Event{number}"), "fields": fields });
    let body = json!({ "schema": schema.to_string() }).to_string();

    let target = format!("POST /subjects/events-{number}-value/versions");
    wait::retry("the schema is registered", TIMEOUT, || request(address, &target, &body))
}

pub(crate) fn read_latest(address: SocketAddr, number: usize) -> Result<()> {
    request(address, &format!("GET /subjects/events-{number}-value/versions/latest"), "")
}

/// Sends a request that must succeed. `target` is its method and its path.
fn request(address: SocketAddr, target: &str, body: &str) -> Result<()> {
    let length = body.len();
    let text = format!(
        "{target} HTTP/1.0\r\nHost: {address}\r\nContent-Type: application/json\r\n\
         Content-Length: {length}\r\n\r\n{body}"
    );

    let mut stream = TcpStream::connect(address).context("connecting to the schema registry")?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(text.as_bytes()).with_context(|| format!("sending {target}"))?;
    let mut response = String::new();
    stream.read_to_string(&mut response).with_context(|| format!("waiting for {target}"))?;

    ensure!(response.split(' ').nth(1) == Some("200"), "{target} failed: {response}");
    Ok(())
}
