//! The metric of backups, which run outside the broker and report their success to it.

use std::sync::atomic::Ordering;

use base::metrics::Metrics;

use crate::admin::{catalog, exposition::Exposition};

pub(super) fn write(metrics: &Metrics, page: &mut Exposition) {
    let mut last_success = page.family(&catalog::BACKUP_LAST_SUCCESS);
    let taken_at_ms = metrics.last_backup_ms.load(Ordering::Relaxed);
    if taken_at_ms > 0 {
        last_success.value(taken_at_ms / 1000);
    }
}
