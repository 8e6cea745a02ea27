//! Faults that the parent process injects, and reports as lines of JSON on standard input.

use std::{
    io::{self, BufRead as _, Read as _},
    thread,
    time::Duration,
};

use jepsen::edn::Name;
use serde::Deserialize;
use tokio::{sync::mpsc, time::timeout};

use super::record;
use crate::context::Context;

/// How long after the run's time the parent may take to heal the cluster.
const HEALING_TIME_MAX: Duration = Duration::from_secs(15 * 60);

const LINE_BYTES_MAX: u64 = 64 << 10;
const QUEUED_LINES_MAX: usize = 64;

#[derive(Deserialize)]
struct Line {
    #[serde(rename = "type")]
    change: String,
    fault: String,
    #[serde(default)]
    text: String,
}

/// Records the parent's faults until it closes standard input, and then stops the workloads.
pub(super) async fn run(context: &Context) {
    let mut lines = read_lines();
    let recording = async {
        while let Some(line) = lines.recv().await {
            match parse(&line) {
                Ok((name, text)) => record(context, &name, &text),
                Err(error) => context.fail(format!("malformed fault on standard input: {error}")),
            }
        }
    };
    let limit = context.options.time + HEALING_TIME_MAX;
    if let Some(Err(_elapsed)) = context.cancelled.unless_set(timeout(limit, recording)).await {
        context.fail(format!("standard input is still open after {limit:?}"));
    }
    context.stopping.set();
}

fn read_lines() -> mpsc::Receiver<Vec<u8>> {
    let (sender, receiver) = mpsc::channel(QUEUED_LINES_MAX);
    thread::spawn(move || {
        loop {
            let mut line = Vec::new();
            let read = io::stdin().lock().take(LINE_BYTES_MAX).read_until(b'\n', &mut line);
            if !matches!(read, Ok(1..)) || sender.blocking_send(line).is_err() {
                return;
            }
        }
    });
    receiver
}

/// Returns the name and the text of the nemesis operation.
fn parse(line: &[u8]) -> Result<(String, String), String> {
    let Line { change, fault, text } =
        serde_json::from_slice(line).map_err(|error| error.to_string())?;
    if !matches!(change.as_str(), "start" | "stop") {
        return Err(format!("the type is {change:?}, not start or stop"));
    }
    let name = format!("{change}-{fault}");
    match Name::new(&name) {
        Some(_) => Ok((name, text)),
        None => Err(format!("the fault {fault:?} is not one word")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_names_a_start_or_stop_of_one_fault() {
        let parsed = parse(br#"{"type":"start","fault":"kill","text":"node 2"}"#);
        assert_eq!(parsed, Ok(("start-kill".to_owned(), "node 2".to_owned())));
        assert!(parse(br#"{"type":"begin","fault":"kill"}"#).is_err());
        assert!(parse(br#"{"type":"stop","fault":"full disk"}"#).is_err());
        assert!(parse(b"kill").is_err());
    }
}
