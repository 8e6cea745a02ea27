//! Sessions of a client program, which exchanges one line of JSON per request and response.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    process::{Child, ChildStdout, Stdio},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
        mpsc::{SyncSender, TrySendError, sync_channel},
    },
    thread,
};

use futures_util::future::BoxFuture;
use protocol::sync::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::{Client, Failure, Reply, Request, Session, Severity};
use crate::nemesis::shell;

/// The limit on requests that the program has not read yet.
const QUEUED_REQUESTS_MAX: usize = 4096;

const RESPONSE_BYTES_MAX: u64 = 16 << 20;

const EXITED: &str = "the client program has exited: see logs/client.log";

/// A running client program. It is killed on drop.
pub(crate) struct ProgramClient {
    child: Child,
    shared: Arc<Shared>,
}

struct Shared {
    requests: SyncSender<Vec<u8>>,
    /// Numbers both the sessions and the requests.
    next_id: AtomicU64,
    calls: Arc<Calls>,
}

/// The calls that await a response, or the reason why none will come.
type Calls = Mutex<Result<BTreeMap<u64, oneshot::Sender<Result<Reply, Failure>>>, String>>;

#[derive(Serialize)]
struct RequestLine<'a> {
    id: u64,
    session: u64,
    #[serde(flatten)]
    request: &'a Request,
}

#[derive(Deserialize)]
struct ResponseLine {
    id: u64,
    #[serde(rename = "type")]
    outcome: Outcome,
    #[serde(default)]
    value: Reply,
    #[serde(default)]
    error: String,
    #[serde(default)]
    refused: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Outcome {
    Ok,
    Fail,
    Info,
}

impl ResponseLine {
    fn into_result(self) -> Result<Reply, Failure> {
        let in_doubt = match self.outcome {
            Outcome::Ok => return Ok(self.value),
            Outcome::Fail => false,
            Outcome::Info => true,
        };
        let severity = if self.refused { Severity::Refused } else { Severity::Transient };
        Err(Failure { in_doubt, severity, message: self.error })
    }
}

impl ProgramClient {
    /// Starts a shell command, with its standard error in `log`.
    pub(crate) fn start(command: &str, log: File) -> io::Result<Self> {
        let mut command = shell::command(command);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log).spawn()?;
        let mut input = child.stdin.take().expect("the input is a pipe");
        let output = child.stdout.take().expect("the output is a pipe");
        let (requests, queued) = sync_channel::<Vec<u8>>(QUEUED_REQUESTS_MAX);
        let calls: Arc<Calls> = Arc::new(Mutex::new(Ok(BTreeMap::new())));
        let shared = Shared { requests, next_id: AtomicU64::new(0), calls: calls.clone() };
        thread::spawn(move || queued.iter().try_for_each(|line| input.write_all(&line)));
        thread::spawn(move || {
            let reason = read_responses(output, &calls);
            // Dropping the senders wakes the callers, which then find the reason.
            *calls.lock() = Err(reason);
        });
        Ok(Self { child, shared: Arc::new(shared) })
    }
}

/// Completes the calls until the program exits or violates the protocol. Returns that reason.
fn read_responses(output: ChildStdout, calls: &Calls) -> String {
    let (mut output, mut line) = (BufReader::new(output), Vec::new());
    loop {
        line.clear();
        let read = output.by_ref().take(RESPONSE_BYTES_MAX).read_until(b'\n', &mut line);
        if !matches!(read, Ok(1..)) {
            return EXITED.to_owned();
        }
        let response: ResponseLine = match serde_json::from_slice(&line) {
            Ok(response) => response,
            Err(error) => return format!("malformed response of the client program: {error}"),
        };
        let id = response.id;
        let Some(call) = calls.lock().as_mut().ok().and_then(|calls| calls.remove(&id)) else {
            return format!("the client program responded to the unknown request {id}");
        };
        // The caller may have timed out.
        let _ = call.send(response.into_result());
    }
}

impl Drop for ProgramClient {
    fn drop(&mut self) {
        shell::kill(&mut self.child);
    }
}

impl Client for ProgramClient {
    fn session(&self) -> Box<dyn Session> {
        let id = self.shared.next_id.fetch_add(1, Ordering::Relaxed);
        Box::new(ProgramSession { id, shared: self.shared.clone() })
    }
}

struct ProgramSession {
    id: u64,
    shared: Arc<Shared>,
}

impl ProgramSession {
    fn send(&self, request: &Request) -> Result<oneshot::Receiver<Result<Reply, Failure>>, String> {
        let id = self.shared.next_id.fetch_add(1, Ordering::Relaxed);
        let mut line = serde_json::to_vec(&RequestLine { id, session: self.id, request })
            .map_err(|error| format!("can't encode a request for the client program: {error}"))?;
        line.push(b'\n');
        let (sender, receiver) = oneshot::channel();
        self.shared.calls.lock().as_mut().map_err(|reason| reason.clone())?.insert(id, sender);
        match self.shared.requests.try_send(line) {
            Ok(()) => Ok(receiver),
            Err(TrySendError::Full(_)) => Err("the client program reads no requests".to_owned()),
            Err(TrySendError::Disconnected(_)) => Err(EXITED.to_owned()),
        }
    }
}

impl Session for ProgramSession {
    fn call(&mut self, request: Request) -> BoxFuture<'_, Result<Reply, Failure>> {
        Box::pin(async move {
            let response = self.send(&request).map_err(Failure::fatal)?;
            response.await.unwrap_or_else(|_| {
                let calls = self.shared.calls.lock();
                Err(Failure::fatal(calls.as_ref().err().map_or(EXITED, String::as_str)))
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The result of one send to a program that reads the request and then runs `script`.
    async fn send_to(script: &str) -> Result<Reply, Failure> {
        let log = tempfile::tempfile().unwrap();
        let program = ProgramClient::start(&format!("read -r request; {script}"), log).unwrap();
        let mut session = program.session();
        session.call(Request::Send { partition: 2, value: "v".to_owned() }).await
    }

    #[tokio::test]
    async fn request_and_response_are_lines_of_json() {
        let request = r#"{"id":1,"session":0,"op":"send","partition":2,"value":"v"}"#;
        let response = r#"{"id":1,"type":"ok","value":{"offset":7}}"#;
        let reply = send_to(&format!("[ \"$request\" = '{request}' ] && echo '{response}'")).await;
        assert_eq!(reply.unwrap().offset, Some(7));
    }

    #[tokio::test]
    async fn only_fail_is_definite() {
        let failed = send_to(r#"echo '{"id":1,"type":"fail","error":"no"}'"#).await;
        assert_eq!(failed, Err(Failure::definite("no")));
        let unknown = send_to(r#"echo '{"id":1,"type":"info","error":"late"}'"#).await;
        assert_eq!(unknown, Err(Failure::indeterminate("late")));
    }

    #[tokio::test]
    async fn broken_program_is_fatal_and_leaves_the_request_in_doubt() {
        let scripts = [
            ("exit 3", "has exited"),
            ("echo hello", "malformed response"),
            (r#"echo '{"id":1,"type":"ok","value":{"ofset":7}}'"#, "malformed response"),
            (r#"echo '{"id":9,"type":"ok"}'"#, "unknown request 9"),
        ];
        for (script, expected) in scripts {
            let failure = send_to(script).await.unwrap_err();
            assert_eq!((failure.in_doubt, failure.severity), (true, Severity::Fatal), "{script}");
            assert!(failure.message.contains(expected), "{script}: {}", failure.message);
        }
    }
}
