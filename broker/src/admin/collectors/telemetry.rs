//! The amount of client telemetry that this broker holds.

use base::metrics::{count, telemetry::Telemetry};

use crate::admin::{catalog, exposition::Exposition};

pub(super) fn write(telemetry: &Telemetry, page: &mut Exposition) {
    let (clients, reports) = telemetry.reports();
    let samples = reports.iter().map(|report| report.samples.len()).sum();
    page.family(&catalog::TELEMETRY_CLIENTS).value(count(clients));
    page.family(&catalog::TELEMETRY_SAMPLES).value(count(samples));
    page.family(&catalog::TELEMETRY_DROPPED).value(telemetry.dropped_samples.get());
}
