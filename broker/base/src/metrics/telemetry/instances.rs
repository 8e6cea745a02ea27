//! The clients that use telemetry on this broker: when each may send its next request, and its last
//! report. The rules and the error codes are those of Kafka's `ClientMetricsManager`.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use protocol::{ErrorCode, Uuid, api::push_telemetry::PushTelemetryRequest, records::Compression};
use tokio::time::Instant;

use super::{Matched, Report};

/// The limit on known clients. Beyond it, the one that is closest to expiring is forgotten.
const INSTANCES_MAX: usize = 16_384;

/// The limit on the size of all reports, by [`Report::size`].
const REPORT_BYTES_MAX: usize = 32 << 20;

/// A client is forgotten after this many push intervals without a request, but no sooner than
/// [`EXPIRY_MIN`].
const INTERVALS_UNTIL_EXPIRY: u32 = 3;
const EXPIRY_MIN: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Instances {
    by_id: BTreeMap<Uuid, Instance>,
    by_expiry: BTreeSet<(Instant, Uuid)>,
    report_bytes: usize,
}

#[derive(Debug)]
struct Instance {
    subscription_id: i32,
    expires_at: Instant,
    /// The last request of either kind that was not throttled.
    admitted_at: Option<Instant>,
    /// Whether the last such request was a push. The first push after GetTelemetrySubscriptions may
    /// come early, because clients add jitter to it.
    has_pushed: bool,
    /// Whether the client was told to get its subscription again, which it may then do at once.
    must_subscribe: bool,
    is_terminated: bool,
    report: Option<Arc<Report>>,
}

impl Instance {
    fn is_due(&self, matched: &Matched, now: Instant) -> bool {
        self.admitted_at.is_none_or(|at| now >= at + matched.interval())
    }
}

impl Instances {
    /// Admits a GetTelemetrySubscriptions request.
    pub(super) fn subscribe(
        &mut self,
        id: Uuid,
        matched: &Matched,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        let instance = self.renew(id, matched, now);
        if !instance.must_subscribe && !instance.is_due(matched, now) {
            return Err(ErrorCode::ThrottlingQuotaExceeded);
        }
        instance.admitted_at = Some(now);
        (instance.has_pushed, instance.must_subscribe) = (false, false);
        Ok(())
    }

    /// Admits a PushTelemetry request, and returns its codec. The client may have got its
    /// subscription from another broker.
    pub(super) fn admit_push(
        &mut self,
        request: &PushTelemetryRequest,
        matched: &Matched,
        now: Instant,
    ) -> Result<Compression, ErrorCode> {
        if [Uuid::ZERO, Uuid::LOST].contains(&request.client_instance_id) {
            return Err(ErrorCode::InvalidRequest);
        }
        let instance = self.renew(request.client_instance_id, matched, now);
        if instance.is_terminated {
            return Err(ErrorCode::InvalidRequest);
        }
        instance.is_terminated = request.terminating;
        if instance.has_pushed && !request.terminating && !instance.is_due(matched, now) {
            return Err(ErrorCode::ThrottlingQuotaExceeded);
        }
        (instance.admitted_at, instance.has_pushed) = (Some(now), true);
        let compression = match request.subscription_id == matched.id {
            true => u8::try_from(request.compression_type)
                .ok()
                .and_then(Compression::from_id)
                .ok_or(ErrorCode::UnsupportedCompressionType),
            false => Err(ErrorCode::UnknownSubscriptionId),
        };
        instance.must_subscribe = compression.is_err();
        compression
    }

    /// Replaces a client's report. If the new one does not fit, the client has none.
    pub(super) fn store(&mut self, id: Uuid, report: Report) -> bool {
        let Some(instance) = self.by_id.get_mut(&id) else { return false };
        self.report_bytes -= instance.report.take().map_or(0, |report| report.size());
        let fits = self.report_bytes + report.size() <= REPORT_BYTES_MAX;
        if fits {
            self.report_bytes += report.size();
            instance.report = Some(Arc::new(report));
        }
        fits
    }

    /// The number of clients, and their reports.
    pub(super) fn reports(&mut self, now: Instant) -> (usize, Vec<Arc<Report>>) {
        self.expire(now, INSTANCES_MAX);
        (self.by_id.len(), self.by_id.values().filter_map(|it| it.report.clone()).collect())
    }

    /// Looks up a client and delays its expiry. It starts anew if its subscription has changed.
    fn renew(&mut self, id: Uuid, matched: &Matched, now: Instant) -> &mut Instance {
        let known = self.remove(id);
        let known = known.filter(|it| it.subscription_id == matched.id && it.expires_at > now);
        self.expire(now, INSTANCES_MAX - 1);
        let expires_at = now + EXPIRY_MIN.max(matched.interval() * INTERVALS_UNTIL_EXPIRY);
        let instance = match known {
            Some(known) => Instance { expires_at, ..known },
            None => Instance {
                subscription_id: matched.id,
                expires_at,
                admitted_at: None,
                has_pushed: false,
                must_subscribe: false,
                is_terminated: false,
                report: None,
            },
        };
        self.report_bytes += instance.report.as_ref().map_or(0, |report| report.size());
        self.by_expiry.insert((expires_at, id));
        self.by_id.entry(id).or_insert(instance)
    }

    /// Forgets the clients that have expired, and further ones until at most `count_max` remain.
    fn expire(&mut self, now: Instant, count_max: usize) {
        while let Some(&(expires_at, id)) = self.by_expiry.first()
            && (expires_at <= now || self.by_id.len() > count_max)
        {
            self.remove(id);
        }
    }

    fn remove(&mut self, id: Uuid) -> Option<Instance> {
        let instance = self.by_id.remove(&id)?;
        self.by_expiry.remove(&(instance.expires_at, id));
        self.report_bytes -= instance.report.as_ref().map_or(0, |report| report.size());
        Some(instance)
    }
}

#[cfg(test)]
mod tests {
    use ErrorCode::{
        InvalidRequest, ThrottlingQuotaExceeded, UnknownSubscriptionId, UnsupportedCompressionType,
    };

    use super::*;

    const ID: Uuid = Uuid([7; 16]);
    const SECOND: Duration = Duration::from_secs(1);

    fn matched(id: i32) -> Matched {
        Matched { id, metrics: BTreeSet::new(), interval_ms: 1000 }
    }

    fn push(subscription_id: i32) -> PushTelemetryRequest {
        PushTelemetryRequest { client_instance_id: ID, subscription_id, ..Default::default() }
    }

    #[test]
    fn requests_keep_the_interval_except_the_first_and_the_last_push() {
        let (mut instances, one, now) = (Instances::default(), matched(1), Instant::now());
        assert_eq!(instances.subscribe(ID, &one, now), Ok(()));
        assert_eq!(instances.subscribe(ID, &one, now), Err(ThrottlingQuotaExceeded));
        let mut send = |request, after| instances.admit_push(&request, &one, now + after).err();
        assert_eq!(send(push(1), SECOND / 2), None);
        assert_eq!(send(push(1), SECOND), Some(ThrottlingQuotaExceeded));
        assert_eq!(send(push(1), SECOND * 3 / 2), None);
        assert_eq!(send(PushTelemetryRequest { terminating: true, ..push(1) }, SECOND * 2), None);
        assert_eq!(send(push(1), SECOND * 9), Some(InvalidRequest));
        assert_eq!(send(PushTelemetryRequest::default(), SECOND * 9), Some(InvalidRequest));
    }

    #[test]
    fn client_may_subscribe_again_at_once_after_an_error_that_asks_for_it() {
        let (mut instances, two, now) = (Instances::default(), matched(2), Instant::now());
        assert_eq!(instances.admit_push(&push(1), &matched(1), now), Ok(Compression::None));
        assert_eq!(instances.admit_push(&push(1), &two, now), Err(UnknownSubscriptionId));
        assert_eq!(instances.subscribe(ID, &two, now), Ok(()));
        let unknown_codec = PushTelemetryRequest { compression_type: 5, ..push(2) };
        assert_eq!(
            instances.admit_push(&unknown_codec, &two, now),
            Err(UnsupportedCompressionType)
        );
        assert_eq!(instances.subscribe(ID, &two, now), Ok(()));
    }

    #[test]
    fn clients_and_reports_are_limited_and_expire() {
        let (mut instances, one, now) = (Instances::default(), matched(1), Instant::now());
        let id = |number: usize| Uuid((number as u128).to_be_bytes());
        for number in 0..=INSTANCES_MAX {
            instances.subscribe(id(number), &one, now).unwrap();
        }
        let half = || Report::of_size(REPORT_BYTES_MAX / 2);
        let stored = [0, 1, 2, 3, 1].map(|number| instances.store(id(number), half()));
        assert_eq!(stored, [false, true, true, false, true]);
        let (count, reports) = instances.reports(now);
        assert_eq!((count, reports.len()), (INSTANCES_MAX, 2));
        assert_eq!(instances.reports(now + EXPIRY_MIN).0, 0);
        assert_eq!(instances.report_bytes, 0);
    }
}
