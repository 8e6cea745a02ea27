//! The faults that wait for clients' next requests of an API.

use std::{fmt, sync::Arc, time::Duration};

use anyhow::{Result, bail, ensure};
use protocol::{ApiKey, ErrorCode, RequestHeader, sync::Mutex};
use serde_json::{Value, json};

use super::{actions::Refusal, error_responses};

/// The limit on the faults that wait at one time.
const FAULTS_MAX: usize = 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// The broker handles the request, and the connection closes instead of the response.
    Lose,
    /// The broker handles the request, and the response comes this much later.
    Delay(Duration),
    /// The broker never sees the request.
    Fail(ErrorCode),
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct RequestFault {
    pub(super) api: ApiKey,
    pub(super) effect: Effect,
    /// The number of requests that it has yet to hit.
    pub(super) count: u64,
    /// The only client that it hits.
    pub(super) client_id: Option<String>,
}

impl RequestFault {
    fn matches(&self, header: &RequestHeader) -> bool {
        self.count > 0
            && self.api as i16 == header.api_key
            && (self.client_id.is_none() || self.client_id == header.client_id)
    }
}

impl fmt::Display for RequestFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (api, count) = (self.api.name(), self.count);
        match self.effect {
            Effect::Lose => write!(f, "lose the next {count} {api} responses"),
            Effect::Delay(time) => write!(f, "delay the next {count} {api} responses by {time:?}"),
            Effect::Fail(error) => write!(f, "fail the next {count} {api} requests with {error}"),
        }?;
        self.client_id.as_ref().map_or(Ok(()), |id| write!(f, " of client {id:?}"))
    }
}

/// A request gets the oldest fault that matches it.
#[derive(Debug, Default)]
pub(super) struct RequestFaults(Mutex<Vec<Arc<Mutex<RequestFault>>>>);

/// One request of a fault's count. It is given back unless [`Self::complete`] is called.
#[derive(Debug)]
pub(super) struct Hit {
    pub(super) effect: Effect,
    fault: Option<Arc<Mutex<RequestFault>>>,
}

impl Hit {
    pub(super) fn complete(mut self) -> Effect {
        self.fault = None;
        self.effect
    }
}

impl Drop for Hit {
    fn drop(&mut self) {
        if let Some(fault) = &self.fault {
            fault.lock().count += 1;
        }
    }
}

impl RequestFaults {
    pub(super) fn add(&self, fault: RequestFault) -> Result<()> {
        if matches!(fault.effect, Effect::Fail(_)) && !error_responses::APIS.contains(&fault.api) {
            let apis = Vec::from_iter(error_responses::APIS.iter().map(|api| api.name()));
            bail!(Refusal::Invalid(format!("fail works with these APIs: {}", apis.join(", "))));
        }
        let mut faults = self.0.lock();
        faults.retain(|fault| Arc::strong_count(fault) > 1 || fault.lock().count > 0);
        let full = format!("{FAULTS_MAX} faults are waiting already");
        ensure!(faults.len() < FAULTS_MAX, Refusal::Conflict(full));
        faults.push(Arc::new(Mutex::new(fault)));
        Ok(())
    }

    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }

    pub(super) fn has_match(&self, header: &RequestHeader) -> bool {
        self.0.lock().iter().any(|fault| fault.lock().matches(header))
    }

    /// Counts a request against its fault, if it has one.
    pub(super) fn take(&self, header: &RequestHeader) -> Option<Hit> {
        let faults = self.0.lock();
        let shared = faults.iter().find(|fault| fault.lock().matches(header))?;
        let mut fault = shared.lock();
        fault.count -= 1;
        Some(Hit { effect: fault.effect, fault: Some(Arc::clone(shared)) })
    }

    pub(super) fn status(&self) -> Value {
        let status = |fault: &RequestFault| {
            let effect = match fault.effect {
                Effect::Lose => "lose",
                Effect::Delay(_) => "delay",
                Effect::Fail(_) => "fail",
            };
            json!({"api": fault.api.name(), "effect": effect, "remaining": fault.count})
        };
        self.0
            .lock()
            .iter()
            .map(|it| it.lock())
            .filter(|it| it.count > 0)
            .map(|it| status(&it))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use protocol::CorrelationId;

    use super::*;

    fn header(api: ApiKey, client_id: &str) -> RequestHeader {
        let (correlation_id, client_id) = (CorrelationId(0), Some(client_id.to_owned()));
        RequestHeader { api_key: api as i16, api_version: 0, correlation_id, client_id }
    }

    #[test]
    fn faults_apply_in_order_and_only_to_their_api_and_client() {
        let (faults, api) = (RequestFaults::default(), ApiKey::Produce);
        let delay = Effect::Delay(Duration::ZERO);
        for (effect, count, client_id) in
            [(Effect::Lose, 2, Some("a".to_owned())), (delay, 1, None)]
        {
            faults.add(RequestFault { api, effect, count, client_id }).unwrap();
        }
        assert!(faults.take(&header(ApiKey::Fetch, "a")).is_none());
        // A hit that has not reached its client does not count.
        drop(faults.take(&header(api, "a")));
        let taken = ["a", "b", "b", "a", "a"]
            .map(|client| faults.take(&header(api, client)).map(Hit::complete));
        assert_eq!(taken, [Some(Effect::Lose), Some(delay), None, Some(Effect::Lose), None]);
        assert_eq!(faults.status(), json!([]));
    }

    #[test]
    fn failure_of_an_api_without_an_error_response_is_refused() {
        let (api, effect) = (ApiKey::DescribeAcls, Effect::Fail(ErrorCode::RequestTimedOut));
        let added =
            RequestFaults::default().add(RequestFault { api, effect, count: 1, client_id: None });
        assert!(added.unwrap_err().to_string().contains("Produce, Fetch, "));
    }
}
