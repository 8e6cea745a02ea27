//! A mock schema registry on loopback, with one Avro schema behind a login.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    net::{TcpListener, TcpStream},
    thread,
};

use serde_json::json;

/// The mock's login, in a client's properties.
pub(crate) const LOGIN: &str = "basic.auth.user.info=ann:secret\n";

const SCHEMA: &str = r#"{"type": "record", "name": "Order", "fields": [
    {"name": "item", "type": "string"}, {"name": "count", "type": "int"}]}"#;

/// Starts the mock, and returns its URL. The schema has id 7, and is version 1 of `orders-value`.
pub(crate) fn start() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || listener.incoming().flatten().for_each(respond));
    url
}

fn respond(mut stream: TcpStream) {
    let lines = BufReader::new(&stream).lines().map_while(Result::ok);
    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    let path = head.first().and_then(|line| line.split([' ', '?']).nth(1)).unwrap_or_default();
    let error = |code: u32, message| json!({"error_code": code, "message": message});
    let (status, body) = match path {
        _ if !head.iter().any(|line| line.ends_with("Basic YW5uOnNlY3JldA==")) => {
            (401, error(401, "Unauthorized"))
        }
        "/schemas/ids/7"
        | "/subjects/orders-value/versions/latest"
        | "/subjects/orders-value/versions/1" => {
            (200, json!({"subject": "orders-value", "version": 1, "id": 7, "schema": SCHEMA}))
        }
        _ if path.starts_with("/subjects/") => (404, error(40401, "Subject not found")),
        _ => (404, error(40403, "Schema not found")),
    };
    let body = body.to_string();
    let head = format!("HTTP/1.1 {status} Mock\r\nconnection: close\r\ncontent-length");
    let _ = write!(stream, "{head}: {}\r\n\r\n{body}", body.len());
}
