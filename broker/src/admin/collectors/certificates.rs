//! The metrics of TLS: handshakes, reloads and the expiry of certificates.

use base::security::{ListenerTls, NodeTls};

use super::{super::exposition::Exposition, catalog};

pub(super) fn write(node: &NodeTls, page: &mut Exposition) {
    let mut family = page.family(&catalog::TLS_CERTIFICATE_EXPIRY);
    for listener in node.all() {
        for ((role, subject), at) in listener.expiries() {
            family.sample(&[&listener.config.name, role, &subject], at);
        }
    }
    let mut write = |metric, value: fn(&ListenerTls) -> u64| {
        let mut family = page.family(metric);
        for listener in node.all() {
            family.sample(&[&listener.config.name], value(listener));
        }
    };
    write(&catalog::TLS_HANDSHAKES, |it| it.handshakes.get());
    write(&catalog::TLS_FAILED_HANDSHAKES, |it| it.failed_handshakes.get());
    write(&catalog::TLS_RELOADS, |it| it.reloads.get());
    write(&catalog::TLS_RELOAD_FAILING, |it| it.reload_failure().is_some().into());
}
