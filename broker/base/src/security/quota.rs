//! Client quotas: this node's accounting of each budget, and the delay for exceeding one.
//!
//! The quotas and their precedence are [`ClientQuotas`]. The callers decide what to charge, and how
//! to apply a delay. While no quota is set, they read one flag and nothing else.

mod budgets;
mod sampled_rate;

use std::{
    collections::BTreeMap,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use arc_swap::{ArcSwap, Guard};
use metadata::quota::{AppliedQuota, ClientQuotas, QuotaClient};
use protocol::{quota::QuotaKey, sync::Mutex};
use tokio::{
    sync::Notify,
    time::{Instant, sleep_until},
};

use crate::{config::QuotaSettings, metrics::Metrics, runtime::TokenBucket, runtime::log::info};
use budgets::Budgets;
pub use sampled_rate::Allowance;
use sampled_rate::SampledRate;

/// The longest delay for one request. It limits how long the connection of a vanished client stays.
const THROTTLE_TIME_MAX: Duration = Duration::from_secs(600);

/// The minimum time between two log lines about one kind of quota.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// `request_percentage` is accounted in nanoseconds, of which one percent is this many per second.
const NANOS_PER_PERCENT: f64 = 1e7;

#[derive(Debug)]
pub struct QuotaManager {
    settings: QuotaSettings,
    metrics: Arc<Metrics>,
    is_enabled: AtomicBool,
    quotas: ArcSwap<ClientQuotas>,
    changed: Notify,
    /// Indexed by key. The entry of `controller_mutation_rate` stays empty.
    rates: [Mutex<Budgets<SampledRate>>; QuotaKey::ALL.len()],
    mutations: Mutex<Budgets<TokenBucket>>,
    logged_at: Mutex<BTreeMap<QuotaKey, Instant>>,
}

impl QuotaManager {
    pub fn new(settings: QuotaSettings, metrics: Arc<Metrics>) -> Self {
        let rate_bytes = SampledRate::heap_bytes_max(settings.client_window);
        Self {
            settings,
            metrics,
            is_enabled: AtomicBool::new(false),
            quotas: ArcSwap::default(),
            changed: Notify::new(),
            rates: std::array::from_fn(|_| Mutex::new(Budgets::new(rate_bytes))),
            mutations: Mutex::new(Budgets::new(0)),
            logged_at: Mutex::default(),
        }
    }

    /// Whether any quota is set.
    pub fn is_enabled(&self) -> bool {
        self.is_enabled.load(Ordering::Acquire)
    }

    pub fn quotas(&self) -> Guard<Arc<ClientQuotas>> {
        self.quotas.load()
    }

    /// Applies the quotas of a new image.
    pub fn set_quotas(&self, quotas: &Arc<ClientQuotas>) {
        if Arc::ptr_eq(&self.quotas.load_full(), quotas) {
            return;
        }
        self.quotas.store(Arc::clone(quotas));
        self.is_enabled.store(!quotas.is_empty(), Ordering::Release);
        for unused in QuotaKey::ALL {
            if !quotas.iter().any(|(_, key, _)| key == *unused) {
                self.rates[*unused as usize].lock().clear();
            }
        }
        self.changed.notify_waiters();
    }

    /// Adds to the usage of a budget, in bytes, nanoseconds or connections.
    pub fn record(&self, key: QuotaKey, quota: &AppliedQuota, amount: u64, now: Instant) {
        let mut rates = self.rates[key as usize].lock();
        rates.get(&quota.budget).record(self.settings.client_window, amount, now);
    }

    /// Compares the usage of a budget with its limit. An excess counts as throttling.
    pub fn check(&self, key: QuotaKey, quota: &AppliedQuota, now: Instant) -> Allowance {
        let window = self.settings.client_window;
        // As in Kafka, a pause of the whole node must not become a long delay for its clients.
        let (limit, delay_max) = match key {
            QuotaKey::RequestPercentage => (quota.limit * NANOS_PER_PERCENT, window.sample_time),
            QuotaKey::ConnectionCreationRate => (quota.limit, window.sample_time),
            _ => (quota.limit, THROTTLE_TIME_MAX),
        };
        let allowance =
            self.rates[key as usize].lock().get(&quota.budget).allowance(window, limit, now);
        let Allowance::Exceeded(delay) = allowance else { return allowance };
        let delay = delay.min(delay_max);
        self.report(key, quota, delay, now);
        Allowance::Exceeded(delay)
    }

    /// Charges the partitions that one operation creates or deletes, and returns whether it did. A
    /// strict charge is refused while the budget is in debt.
    pub fn charge_mutation(
        &self,
        quota: &AppliedQuota,
        partitions: u32,
        is_strict: bool,
        now: Instant,
    ) -> bool {
        let mut buckets = self.mutations.lock();
        let bucket = buckets.get(&quota.budget);
        let debt = bucket.refill(quota.limit, now).delay(self.settings.controller_window.length());
        if is_strict && !debt.is_zero() {
            return false;
        }
        bucket.spend(f64::from(partitions));
        true
    }

    /// Returns the charge of an operation that failed.
    pub fn refund_mutation(&self, quota: &AppliedQuota, partitions: u32, now: Instant) {
        self.mutations
            .lock()
            .get(&quota.budget)
            .refill(quota.limit, now)
            .spend(-f64::from(partitions));
    }

    /// The time until a budget's debt of partitions is repaid. A debt counts as throttling.
    pub fn mutation_delay(&self, quota: &AppliedQuota, now: Instant) -> Duration {
        let window = self.settings.controller_window;
        let debt = self
            .mutations
            .lock()
            .get(&quota.budget)
            .refill(quota.limit, now)
            .delay(window.length());
        let debt = (!debt.is_zero()).then(|| to_delay(debt.as_secs_f64()));
        if let Some(delay) = debt {
            self.report(QuotaKey::ControllerMutationRate, quota, delay, now);
        }
        debt.unwrap_or_default()
    }

    /// Waits until a client's delay ends, or until its quotas differ from those in `before`.
    pub async fn wait_out(&self, client: &QuotaClient, before: &ClientQuotas, end: Instant) {
        let _muted = self.metrics.quotas.mute();
        loop {
            let mut changed = pin!(self.changed.notified());
            changed.as_mut().enable();
            let differs = |key: &QuotaKey| {
                self.quotas().for_client(client, *key) != before.for_client(client, *key)
            };
            if QuotaKey::ALL.iter().any(differs) {
                return;
            }
            tokio::select! {
                biased;
                () = sleep_until(end) => return,
                () = changed => {}
            }
        }
    }

    /// The metrics name no client, so the log names a sample of them.
    fn report(&self, key: QuotaKey, quota: &AppliedQuota, delay: Duration, now: Instant) {
        self.metrics.quotas.record(key, delay);
        let mut logged_at = self.logged_at.lock();
        if logged_at.get(&key).is_some_and(|at| now.saturating_duration_since(*at) < LOG_INTERVAL) {
            return;
        }
        logged_at.insert(key, now);
        drop(logged_at);
        info!(
            client = %quota.budget,
            quota = key.name(),
            limit = quota.limit,
            set_on = %quota.entity,
            throttle_ms = delay.as_millis(),
            "client throttled"
        );
    }
}

/// A delay in whole milliseconds, the unit of `throttle_time_ms`, and never zero.
fn to_delay(seconds: f64) -> Duration {
    let delay = Duration::try_from_secs_f64(seconds).unwrap_or(THROTTLE_TIME_MAX);
    let millis = delay.min(THROTTLE_TIME_MAX).as_nanos().div_ceil(1_000_000).max(1);
    Duration::from_millis(u64::try_from(millis).expect("limited above"))
}
