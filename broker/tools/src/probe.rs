//! `ottla probe`: queries a probe on a node's admin port, for images and units without curl.

mod http;

use std::{io, time::Duration};

use clap::{Args, ValueEnum};
use client::{Endpoint, net::Net};
use metadata::can_stop::Verdict;
use tokio::time::{sleep, timeout};

use crate::{
    Context, Error,
    command_config::CommandConfig,
    output::ignore_broken_pipe,
    time,
    wait::{self, WAIT_LIMIT, WaitNotes},
};

const DEFAULT_PORT: u16 = 9644;

/// The default limit without `--wait`. A node responds to `/can-stop` within this time.
const REQUEST_LIMIT: Duration = Duration::from_secs(10);

/// The pause between two requests of `--wait`.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

const EXAMPLES: &str = "\
Examples:
  ottla probe live
  ottla probe ready --wait --admin kafka-1:9644
  ottla probe can-stop --wait --timeout 2m

The exit code is 0 if the probe passes, and 1 if it fails or the node does not respond.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Probe {
    /// The probe to query.
    #[arg(value_name = "PROBE")]
    kind: Kind,
    /// The node's `ottla.admin.listener`.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:9644", value_parser = address)]
    admin: Endpoint,
    #[command(flatten)]
    config: CommandConfig,
    /// Repeat the probe until it passes.
    ///
    /// can-stop also ends with code 0, and a warning, if waiting cannot make the stop safe. It fails at once if the
    /// connection is refused.
    #[arg(long)]
    wait: bool,
    /// Give up after this time, such as 30s or 5m [default: 10s, or 5m with --wait].
    #[arg(long, value_name = "DURATION", value_parser = limit)]
    timeout: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Kind {
    /// The process responds.
    Live,
    /// The node serves clients, and has caught up since its start.
    Ready,
    /// The quorum and every partition's minimum ISR hold without the node.
    CanStop,
}

/// The meaning of one response.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Passed,
    /// A later request may pass.
    Failed,
    NeverSafe,
    /// The server does not serve the probe.
    Unsupported,
}

impl Kind {
    fn path(self) -> &'static str {
        match self {
            Self::Live => "/healthz",
            Self::Ready => "/readyz",
            Self::CanStop => "/can-stop",
        }
    }

    fn failure(self) -> &'static str {
        match self {
            Self::Live => "the node is not alive",
            Self::Ready => "the node is not ready",
            Self::CanStop => "the node cannot be stopped safely now",
        }
    }

    /// A 200 passes only with the expected text, so that another server on the port does not.
    fn outcome(self, response: &http::Response) -> Outcome {
        let word = response.body.lines().next().unwrap_or_default();
        match (self, response.status, Verdict::from_name(word)) {
            (Self::Live, 200, _) if word == "alive" => Outcome::Passed,
            (Self::Ready, 200, _) if word == "ready" => Outcome::Passed,
            (Self::CanStop, 200, Some(Verdict::Safe)) => Outcome::Passed,
            (Self::CanStop, 503, Some(Verdict::NeverSafe)) => Outcome::NeverSafe,
            (_, 500.., _) => Outcome::Failed,
            _ => Outcome::Unsupported,
        }
    }
}

impl Probe {
    pub(crate) async fn run(self, mut context: Context) -> Result<(), Error> {
        let limit = self.timeout.unwrap_or(if self.wait { WAIT_LIMIT } else { REQUEST_LIMIT });
        let (net, mut last) = (&*self.config.settings()?.env.net, None);
        let is_late = timeout(limit, self.poll(net, &mut context, &mut last)).await.is_err();
        let failed = |cause: String| match is_late {
            true => Error::Cluster(format!("timed out after {limit:?}: {cause}")),
            false => Error::Cluster(cause),
        };
        let (admin, path) = (&self.admin, self.kind.path());
        let response = match last {
            Some(Ok(response)) => response,
            Some(Err(error)) => {
                let tip = match error.kind() {
                    io::ErrorKind::InvalidData => {
                        "an admin port with TLS needs --command-config FILE with security.protocol=SSL, and \
                         one without needs no such file: --command-config '' overrides the environment"
                    }
                    _ => "is the node running, with ottla.admin.listener set to that address?",
                };
                return Err(failed(format!("GET {path} on {admin} failed: {error}")).with_tip(tip));
            }
            None => return Err(failed(format!("no response from {admin}"))),
        };
        let outcome = self.kind.outcome(&response);
        if outcome != Outcome::Unsupported {
            let printed = writeln!(context.output, "{}", response.body.trim_end());
            ignore_broken_pipe(printed.map_err(Error::from))?;
        }
        match outcome {
            Outcome::Passed => Ok(()),
            Outcome::Failed => Err(failed(self.kind.failure().to_owned())),
            Outcome::NeverSafe => wait::never_safe(&mut context, "the node", self.wait),
            Outcome::Unsupported => {
                let cause = format!("{admin} does not serve {path} (HTTP {})", response.status);
                Err(failed(cause).with_tip("is this an admin port?"))
            }
        }
    }

    /// Sends requests until one decides the command, and leaves the latest result in `last`.
    async fn poll(
        &self,
        net: &dyn Net,
        context: &mut Context,
        last: &mut Option<io::Result<http::Response>>,
    ) {
        let mut notes = WaitNotes::default();
        loop {
            let requested =
                timeout(REQUEST_LIMIT, http::get(net, &self.admin, self.kind.path())).await;
            let result =
                last.insert(requested.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())));
            let is_final = match result {
                Ok(response) => self.kind.outcome(response) != Outcome::Failed,
                // A service manager runs its stop command after the process has died, too.
                Err(error) => {
                    self.kind == Kind::CanStop && error.kind() == io::ErrorKind::ConnectionRefused
                }
            };
            if is_final || !self.wait {
                return;
            }
            match result {
                Ok(response) => notes.note(context, response.body.lines().skip(1)),
                Err(error) => notes.note(context, [error.to_string()]),
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// Parses `--admin`. As in the node's own setting, the host may be empty.
fn address(text: &str) -> Result<Endpoint, String> {
    let full = match (text.starts_with(':'), text.ends_with(']') || !text.contains(':')) {
        (true, _) => format!("127.0.0.1{text}"),
        (false, true) => format!("{text}:{DEFAULT_PORT}"),
        (false, false) => text.to_owned(),
    };
    let is_plain = full.chars().all(|c| c.is_ascii_graphic() && c != '/');
    let parsed = full.parse().ok().filter(|_| is_plain);
    parsed.ok_or_else(|| "expected HOST:PORT, such as 127.0.0.1:9644".to_owned())
}

/// Parses `--timeout`. A bare number counts seconds, as in the other commands.
fn limit(text: &str) -> Result<Duration, String> {
    let seconds = text.parse::<u32>().map(|seconds| Duration::from_secs(seconds.into()));
    let limit = seconds.or_else(|_| time::duration(text))?;
    if limit.is_zero() { Err("the timeout must be above zero".to_owned()) } else { Ok(limit) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_expected_response_passes() {
        for (kind, status, body, expected) in [
            (Kind::Live, 200, "alive\n", Outcome::Passed),
            (Kind::Ready, 200, "<html>", Outcome::Unsupported),
            (Kind::Ready, 404, "404 Not Found\n", Outcome::Unsupported),
            (Kind::Ready, 503, "not-ready\nthe broker is fenced\n", Outcome::Failed),
            (Kind::CanStop, 200, "safe\n", Outcome::Passed),
            (Kind::CanStop, 200, "", Outcome::Unsupported),
            (Kind::CanStop, 503, "not-now\nnever-safe\n", Outcome::Failed),
            (Kind::CanStop, 503, "never-safe\nreason\n", Outcome::NeverSafe),
        ] {
            let response = http::Response { status, body: body.to_owned() };
            assert_eq!(kind.outcome(&response), expected, "{kind:?} {response:?}");
        }
    }

    #[test]
    fn address_has_a_default_host_and_port() {
        let parsed = |text| address(text).ok().map(|endpoint| endpoint.to_string());
        assert_eq!(parsed(":1").as_deref(), Some("127.0.0.1:1"));
        assert_eq!(parsed("kafka-1").as_deref(), Some("kafka-1:9644"));
        assert_eq!(parsed("[::1]").as_deref(), Some("[::1]:9644"));
        for invalid in ["", "http://a:1", "a:b", "a\r\nb:1"] {
            assert_eq!(parsed(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn timeout_is_a_positive_duration_or_seconds() {
        assert_eq!(limit("120"), limit("2m"));
        assert!(limit("0").is_err() && limit("0s").is_err() && limit("soon").is_err());
    }
}
