//! The metrics of SASL logins, for each listener that uses SASL.

use base::{
    metrics::count,
    security::{Authenticator, ListenerAuthenticator},
};

use crate::admin::{
    catalog,
    exposition::{Exposition, Metric},
};

/// A metric, and the accessor of its value if the listener has one.
type ListenerMetric = (Metric, fn(&ListenerAuthenticator) -> Option<u64>);

const LISTENERS: [ListenerMetric; 6] = [
    (catalog::SASL_FAILED_LOGINS, |it| Some(it.metrics.failed_logins.get())),
    (catalog::SASL_REAUTHENTICATIONS, |it| Some(it.metrics.reauthentications.get())),
    (catalog::SASL_FAILED_REAUTHENTICATIONS, |it| Some(it.metrics.failed_reauthentications.get())),
    (catalog::SASL_EXPIRED_SESSIONS, |it| Some(it.metrics.expired_sessions.get())),
    (catalog::JWKS_KEYS, |it| {
        it.jwks.as_ref().map(|jwks| count(jwks.keys().map_or(0, |keys| keys.len())))
    }),
    (catalog::JWKS_FAILED_FETCHES, |it| it.jwks.as_ref().map(|jwks| jwks.failed_fetches.get())),
];

pub(super) fn write(authenticator: &Authenticator, page: &mut Exposition) {
    let mut logins = page.family(&catalog::SASL_LOGINS);
    for (name, listener) in authenticator.listeners() {
        for (mechanism, counter) in &listener.metrics.logins {
            logins.sample(&[name, mechanism.name()], counter.get());
        }
    }
    for (metric, value) in LISTENERS {
        let mut family = page.family(&metric);
        for (name, listener) in authenticator.listeners() {
            if let Some(value) = value(listener) {
                family.sample(&[name], value);
            }
        }
    }
}
