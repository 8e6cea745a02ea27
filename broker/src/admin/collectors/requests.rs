//! Request and connection metrics. An API has latency series once it has been used, and an error
//! code once it has been returned.

use base::{
    metrics::{ListenerMetrics, Metrics, Phase, RequestKind, Requests, count},
    runtime::watchdog,
};
use protocol::ApiKey;

use crate::admin::{
    catalog,
    exposition::{Exposition, Metric},
};

/// A metric of each listener, and the accessor of its value.
type ListenerMetric = (Metric, fn(&ListenerMetrics) -> u64);

const LISTENERS: [ListenerMetric; 5] = [
    (catalog::CONNECTIONS_OPEN, ListenerMetrics::open),
    (catalog::CONNECTIONS_LIMIT, |listener| count(listener.limit())),
    (catalog::CONNECTIONS_ACCEPTED, |listener| listener.accepted.get()),
    (catalog::CONNECTIONS_REFUSED, |listener| listener.refused.get()),
    (catalog::CONNECTIONS_FAILED, |listener| listener.failed.get()),
];

pub(super) fn write(metrics: &Metrics, page: &mut Exposition) {
    write_counts(&metrics.requests, page);
    write_times(&metrics.requests, page);
    let listeners = metrics.listeners.all();
    for (metric, value) in LISTENERS {
        let mut family = page.family(&metric);
        for listener in &listeners {
            family.sample(&[&listener.name], value(listener));
        }
    }
}

fn write_counts(requests: &Requests, page: &mut Exposition) {
    let mut received = page.family(&catalog::REQUESTS);
    for key in ApiKey::ALL {
        received.sample(&[key.name()], requests.received(*key));
    }
    let mut errors = page.family(&catalog::REQUEST_ERRORS);
    for key in ApiKey::ALL {
        for (error, count) in requests.errors(*key) {
            errors.sample(&[key.name(), &error.to_string()], count);
        }
    }
}

fn write_times(requests: &Requests, page: &mut Exposition) {
    let totals = RequestKind::all().map(|kind| (kind, requests.time(kind, None)));
    let used: Vec<_> = totals.filter(|(_, total)| total.count() > 0).collect();
    let mut totals = page.family(&catalog::REQUEST_DURATION);
    for (kind, total) in &used {
        totals.histogram(&[kind.name()], total);
    }
    let mut phases = page.family(&catalog::REQUEST_PHASE_DURATION);
    for (kind, _) in &used {
        for phase in Phase::ALL {
            phases.histogram(&[kind.name(), phase.name()], &requests.time(*kind, Some(phase)));
        }
    }
    let mut slow = page.family(&catalog::SLOW_REQUESTS);
    for (kind, _) in &used {
        slow.sample(&[kind.name()], requests.slow(*kind));
    }
    page.family(&catalog::BLOCKED_WORKERS).value(watchdog::blocked_workers());
}
