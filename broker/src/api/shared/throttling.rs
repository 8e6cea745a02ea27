//! Charges requests to their client's quotas, and throttles as KIP-219 says: the response is sent at
//! once with `throttle_time_ms`, and the connection starts no further request for that long.
//!
//! The dispatch point calls [`Meter`] for every API. Fetch and the topic APIs also ask before they
//! do their work, and report a delay in their response, which the meter then enforces.

mod fetch;
pub(in crate::api) mod mutations;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use ::metadata::quota::{ClientQuotas, QuotaClient};
use base::{
    cluster::client_ids,
    metrics::{Waits, count},
    network::{AnyResponse, ListenerKind},
    security::{
        Operation, Resource,
        quota::{Allowance, QuotaManager},
    },
};
use futures_util::{FutureExt as _, future::BoxFuture};
use protocol::{ApiKey, bug, quota::QuotaKey, sync::Mutex};
use tokio::time::Instant;

use crate::api::{
    Broker, RequestContext,
    dispatch::{AnyReply, Reply},
};
pub(in crate::api) use fetch::{limit_fetch, limit_fetch_bytes};

/// The delay that a connection's last request has caused, until the connection takes it.
#[derive(Debug, Default)]
pub(in crate::api) struct PendingMute {
    /// Spares unthrottled requests the lock.
    is_set: AtomicBool,
    mute: Mutex<Option<Box<Mute>>>,
}

#[derive(Debug)]
struct Mute {
    client: QuotaClient,
    quotas: Arc<ClientQuotas>,
    end: Instant,
}

impl PendingMute {
    /// A future that completes when the connection may start its next request.
    pub(in crate::api) fn take(
        &self,
        manager: &Arc<QuotaManager>,
    ) -> Option<BoxFuture<'static, ()>> {
        if !self.is_set.load(Ordering::Acquire) {
            return None;
        }
        self.is_set.store(false, Ordering::Release);
        let mute = self.mute.lock().take()?;
        let manager = Arc::clone(manager);
        Some(Box::pin(async move { manager.wait_out(&mute.client, &mute.quotas, mute.end).await }))
    }

    fn set(&self, mute: Mute) {
        *self.mute.lock() = Some(Box::new(mute));
        self.is_set.store(true, Ordering::Release);
    }
}

/// Measures one request.
pub(in crate::api) struct Meter {
    broker: Arc<Broker>,
    context: RequestContext,
    request_bytes: usize,
    started: Instant,
}

impl Meter {
    /// `None` while no quota is set. A controller listener is never muted: its connections carry
    /// heartbeats, and the forwarded requests of many clients.
    pub(in crate::api) fn start(
        broker: &Arc<Broker>,
        context: &RequestContext,
        request_bytes: usize,
    ) -> Option<Box<Self>> {
        (broker.quotas.is_enabled() && context.connection.kind == ListenerKind::Broker).then(|| {
            let (broker, context) = (Arc::clone(broker), context.clone());
            Box::new(Self { broker, context, request_bytes, started: Instant::now() })
        })
    }

    /// Charges the request, writes the delay into its response, and mutes the connection.
    pub(in crate::api) fn finish(
        &self,
        api: ApiKey,
        mut reply: AnyReply,
        waits: Waits,
    ) -> AnyReply {
        if waits.is_follower || self.is_exempt(api) {
            return reply;
        }
        let manager = &self.broker.quotas;
        let (quotas, client) = (Arc::clone(&manager.quotas()), self.context.quota_client());
        let now = Instant::now();
        let charge = |key, amount| {
            let quota = quotas.for_client(&client, key)?;
            manager.record(key, &quota, amount, now);
            match manager.check(key, &quota, now) {
                Allowance::Exceeded(delay) => Some(delay),
                Allowance::Left(_) => None,
            }
        };
        let mut delay = None;
        let attached_bytes = match &reply {
            Reply::WithAttachments(_, attachments) => attachments.added_bytes(),
            _ => 0,
        };
        if let Reply::Now(response) | Reply::WithAttachments(response, _) = &mut reply {
            delay = response.throttle_time().and_then(|millis| from_millis(*millis));
            // The next fetch is delayed for these bytes, and comes back empty: see `limit_fetch`.
            if delay.is_none()
                && let Some(quota) = quotas.for_client(&client, QuotaKey::ConsumerByteRate)
                && let Some(bytes) = response.fetched_bytes(self.context.api_version)
            {
                let bytes = bytes + attached_bytes;
                manager.record(QuotaKey::ConsumerByteRate, &quota, count(bytes), now);
            }
        }
        if api == ApiKey::Produce {
            delay = delay.max(charge(QuotaKey::ProducerByteRate, count(self.request_bytes)));
        }
        // As in Kafka, only the byte rate limits a producer with acks=0.
        if !matches!(reply, Reply::None) {
            let worked = now.saturating_duration_since(self.started).saturating_sub(waits.remote);
            let nanos = u64::try_from(worked.as_nanos()).unwrap_or(u64::MAX);
            delay = delay.max(charge(QuotaKey::RequestPercentage, nanos));
        }
        let Some(delay) = delay else { return reply };
        if !bug!(ThrottledConnectionKeepsReading) {
            self.context.connection_state.mute.set(Mute { client, quotas, end: now + delay });
        }
        with_throttle_time(reply, delay)
    }

    /// Whether the request is part of a login, or comes from another node. Nodes may share their
    /// principal with clients, as all do on a plaintext listener.
    fn is_exempt(&self, api: ApiKey) -> bool {
        let is_from_node = match api {
            ApiKey::Produce | ApiKey::Fetch | ApiKey::ShareFetch => false,
            ApiKey::Envelope | ApiKey::ProbeBroker | ApiKey::QuorumGeneration => true,
            _ => self.context.client_id.as_deref().is_some_and(client_ids::is_of_node),
        };
        is_from_node
            && self.context.may_see(&self.broker, Operation::ClusterAction, Resource::Cluster)
    }
}

impl RequestContext {
    fn quota_client(&self) -> QuotaClient {
        QuotaClient::new(self.principal.name(), self.client_id.as_deref().unwrap_or_default())
    }
}

fn with_throttle_time(reply: AnyReply, delay: Duration) -> AnyReply {
    let set = move |mut response: Box<dyn AnyResponse>| {
        if let Some(millis) = response.throttle_time() {
            *millis = to_millis(delay);
        }
        response
    };
    match reply {
        Reply::Now(response) => Reply::Now(set(response)),
        Reply::WithAttachments(response, attached) => {
            Reply::WithAttachments(set(response), attached)
        }
        Reply::Later(response) => Reply::Later(Box::pin(response.map(set))),
        Reply::None | Reply::Close(_) | Reply::Last(_) => reply,
    }
}

fn to_millis(delay: Duration) -> i32 {
    i32::try_from(delay.as_millis()).unwrap_or(i32::MAX)
}

fn from_millis(millis: i32) -> Option<Duration> {
    u64::try_from(millis).ok().filter(|millis| *millis > 0).map(Duration::from_millis)
}
