//! The metrics of client quotas.

use std::time::Duration;

use base::metrics::Metrics;
use protocol::quota::QuotaKey;

use crate::admin::{catalog, exposition::Exposition};

pub(super) fn write(metrics: &Metrics, page: &mut Exposition) {
    let mut counts = page.family(&catalog::QUOTA_THROTTLED);
    for key in QuotaKey::ALL {
        counts.sample(&[key.name()], metrics.quotas.of(*key).count.get());
    }
    let mut times = page.family(&catalog::QUOTA_THROTTLE_TIME);
    for key in QuotaKey::ALL {
        let time = Duration::from_millis(metrics.quotas.of(*key).millis.get());
        times.sample_seconds(&[key.name()], time);
    }
    page.family(&catalog::QUOTA_MUTED_CONNECTIONS).value(metrics.quotas.muted_connections());
}
