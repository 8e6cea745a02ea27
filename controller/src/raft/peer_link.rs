//! Connections to the other voters, and hedged requests over them.
//!
//! A late response can mean a slow disk or a connection that has silently died, and no timeout
//! distinguishes the two. A late request is therefore hedged: it is sent again on a new connection,
//! and the first response wins. Raft tolerates duplicates.

use std::{
    collections::{BTreeMap, VecDeque},
    future::poll_fn,
    io,
    sync::{Arc, OnceLock},
    task::Poll,
    time::Duration,
};

use client::{Connection, ConnectionOptions, backoff::Backoff, net::Net};
use futures_util::{FutureExt, future::BoxFuture};
use protocol::{ErrorCode, Request, bug, sync::Mutex};
use tokio::time::{Instant, sleep};

use super::{RuntimeInstant, VoterEndpoint, VoterKey, latency::Latencies};

/// The maximum wait for a response, including all hedges.
pub(super) const CALL_TIME_MAX: Duration = Duration::from_secs(60);
/// The maximum number of open hedges of a request. A further one replaces the oldest.
const HEDGES_MAX: usize = 3;
/// The interval between hedges doubles up to this multiple.
const HEDGE_BACKOFF_MAX: u32 = 4;
/// A node whose port is closed may be restarting, so it gets a warning only after this long.
const RESTART_TIME_MAX: Duration = Duration::from_secs(30);

/// Why a request to a voter failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum CallError {
    #[error(transparent)]
    Client(#[from] client::Error),
    #[error("no response within {0:?}")]
    TimedOut(Duration),
    #[error("the voter responded with {0}")]
    Refused(ErrorCode),
    #[error("the node at its address is another voter, or of another cluster or quorum ({0})")]
    WrongPeer(ErrorCode),
    #[error("the voter responded with an unknown RaftAppend result")]
    UnknownVerdict,
}

impl CallError {
    /// Whether a restart of the voter causes this error.
    fn may_be_restart(&self) -> bool {
        match self {
            Self::Client(client::Error::Connect { source, .. }) => {
                // A listener that closes resets the connections in its backlog.
                matches!(
                    source.kind(),
                    io::ErrorKind::ConnectionRefused | io::ErrorKind::ConnectionReset
                )
            }
            Self::Client(error @ client::Error::Disconnected { .. }) => {
                !error.is_security_failure()
            }
            _ => false,
        }
    }
}

/// A connection to a voter, and thus to one incarnation of its process.
#[derive(Debug)]
pub(super) struct Link {
    connection: Connection,
    /// When that process, as a newcomer, first rejected this leader.
    pub refused_at: OnceLock<RuntimeInstant>,
}

/// The links of one node. Elections, heartbeats and replication share them, so that a vote needs no name lookup.
#[derive(Debug)]
pub(super) struct Links {
    pub net: Arc<dyn Net>,
    latencies: Arc<Mutex<Latencies>>,
    open: Mutex<BTreeMap<VoterKey, Arc<Link>>>,
    /// Since when each node is unreachable, until that has been logged as a warning.
    unreachable: Mutex<BTreeMap<VoterKey, Option<Instant>>>,
}

/// A request to one voter.
pub(super) struct Call<'a, R: Request> {
    pub target: VoterKey,
    pub endpoint: &'a VoterEndpoint,
    /// Whether the target votes. An observer's latency says nothing about a quorum's.
    pub is_voter: bool,
    /// Builds the request for the link that carries it.
    pub request: &'a (dyn Fn(&Link) -> R + Sync),
    pub error_of: fn(&R::Response) -> ErrorCode,
    pub hedge_after: Duration,
    /// Whether the response is no longer needed.
    pub is_obsolete: &'a (dyn Fn() -> bool + Sync),
}

type CallResult<R> = Result<(Arc<Link>, <R as Request>::Response), CallError>;

impl Links {
    pub(super) fn new(net: Arc<dyn Net>, latencies: Arc<Mutex<Latencies>>) -> Self {
        Self { net, latencies, open: Mutex::default(), unreachable: Mutex::default() }
    }

    /// Forgets the nodes for which `is_member` does not hold.
    pub(super) fn retain(&self, is_member: impl Fn(&VoterKey) -> bool) {
        self.open.lock().retain(|key, _| is_member(key));
        self.unreachable.lock().retain(|key, _| is_member(key));
    }

    /// Sends a request, and returns the response with the link that carried it.
    pub(super) async fn call<R>(&self, call: Call<'_, R>) -> CallResult<R>
    where
        R: Request + Send + Sync,
        R::Response: Send,
    {
        let started_at = Instant::now();
        let cached = self.open.lock().get(&call.target).cloned();
        let cached = cached.filter(|link| link.connection.ended().is_none());
        let mut attempts: VecDeque<BoxFuture<'_, CallResult<R>>> = VecDeque::new();
        attempts.push_back(self.attempt(&call, cached).boxed());
        let backoff =
            Backoff { first: call.hedge_after, max: call.hedge_after * HEDGE_BACKOFF_MAX };
        let mut waits = 0;
        let result = loop {
            let first_response = poll_fn(|context| {
                let mut polled = attempts.iter_mut().map(|attempt| attempt.poll_unpin(context));
                polled.find(Poll::is_ready).unwrap_or(Poll::Pending)
            });
            tokio::select! {
                biased;
                result = first_response => break result,
                () = sleep(backoff.next(&mut waits)) => {}
            }
            if started_at.elapsed() >= CALL_TIME_MAX || (call.is_obsolete)() {
                break Err(CallError::TimedOut(started_at.elapsed()));
            }
            if attempts.len() > HEDGES_MAX {
                self.log_reachability(&call, Some(&CallError::TimedOut(started_at.elapsed())));
                // Keep the first attempt, because a slow voter responds to it first.
                attempts.remove(1);
            }
            attempts.push_back(self.attempt(&call, None).boxed());
        };
        self.log_reachability(&call, result.as_ref().err());
        match &result {
            Ok((link, _)) => self.open.lock().insert(call.target, Arc::clone(link)),
            Err(_) => self.open.lock().remove(&call.target),
        };
        result
    }

    async fn attempt<R: Request>(
        &self,
        call: &Call<'_, R>,
        cached: Option<Arc<Link>>,
    ) -> CallResult<R> {
        let started_at = Instant::now();
        let link = match cached {
            Some(link) => link,
            None => {
                let connection = connect(&*self.net, call.endpoint, CALL_TIME_MAX).await?;
                Arc::new(Link { connection, refused_at: OnceLock::new() })
            }
        };
        let response = link.connection.call(&(call.request)(&link)).await?;
        // The failure drops the link, so that the next request resolves the address again.
        if let error @ (ErrorCode::InconsistentClusterId
        | ErrorCode::InvalidVoterKey
        | ErrorCode::InconsistentVoterSet) = (call.error_of)(&response)
            && !bug!(RaftKeepsWrongPeer)
        {
            return Err(CallError::WrongPeer(error));
        }
        if call.is_voter {
            self.latencies.lock().responded(call.target, started_at, Instant::now());
        }
        Ok((link, response))
    }

    /// Logs once when a voter becomes unreachable, and once when it is reachable again.
    fn log_reachability<R: Request>(&self, call: &Call<'_, R>, error: Option<&CallError>) {
        let (voter, endpoint) = (call.target.node_id, call.endpoint);
        let role = if call.is_voter { "voter" } else { "observer" };
        let mut unreachable = self.unreachable.lock();
        let Some(error) = error else {
            if unreachable.remove(&call.target).is_some() {
                tracing::info!(%voter, %endpoint, "{role} is reachable again");
            }
            return;
        };
        let is_first = !unreachable.contains_key(&call.target);
        let since = unreachable.entry(call.target).or_insert_with(|| Some(Instant::now()));
        let is_due =
            |since: &mut Instant| !error.may_be_restart() || since.elapsed() >= RESTART_TIME_MAX;
        if since.take_if(is_due).is_some() {
            tracing::warn!(%voter, %endpoint, %error, "{role} is unreachable");
        } else if is_first {
            tracing::info!(%voter, %endpoint, %error, "{role} has stopped or is restarting");
        }
    }
}

/// Connects to a controller. The timeout applies to connecting, and to each request.
pub(crate) async fn connect(
    net: &dyn Net,
    VoterEndpoint { host, port }: &VoterEndpoint,
    timeout: Duration,
) -> Result<Connection, client::Error> {
    let options = ConnectionOptions {
        client_id: Some("ottla-controller".to_owned()),
        connect_timeout: timeout,
        request_timeout: timeout,
        ..ConnectionOptions::default()
    };
    Connection::open(net, host, *port, &options).await
}
