//! Runs Ottla's client library through the checks in `workload.py`, like any other client.
//! `ottla-client-checks BOOTSTRAP` speaks the JSON-lines protocol described in `with_process.py`.

// This program talks to a real node and never runs in the simulator.
#![allow(clippy::disallowed_methods)]

mod adapter;
mod groups;
mod json;

use std::io::{BufRead, Write};

use adapter::Adapter;
use anyhow::{Result, bail};
use client::{Error, protocol::ErrorCode};
use serde_json::{Value, json};

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [bootstrap] => runtime.block_on(serve(bootstrap)),
        [bootstrap, "member", group, topic, protocol, ref times @ ..] => {
            runtime.block_on(groups::run_member(bootstrap, group, topic, protocol, times))
        }
        _ => bail!("usage: ottla-client-checks HOST:PORT [member GROUP TOPIC PROTOCOL [MS MS]]"),
    }
}

/// Responds to each request line on stdin, until stdin closes.
async fn serve(bootstrap: &str) -> Result<()> {
    let adapter = Adapter::connect(bootstrap).await?;
    let mut out = std::io::stdout().lock();
    for line in std::io::stdin().lock().lines() {
        let request: Value = serde_json::from_str(&line?)?;
        let response = match adapter.perform(&request).await {
            Ok(value) => json!({ "ok": value }),
            Err(error) => match broker_error_code(&error) {
                Some(code) => json!({ "refused": code.code() }),
                None => json!({ "error": format!("{error:#}") }),
            },
        };
        writeln!(out, "{response}")?;
        out.flush()?;
    }
    Ok(())
}

/// The Kafka error code, if the error came from a broker.
fn broker_error_code(error: &anyhow::Error) -> Option<ErrorCode> {
    error.downcast_ref::<Error>()?.code()
}
