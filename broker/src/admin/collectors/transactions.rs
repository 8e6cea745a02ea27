//! Transaction metrics: the coordinator's counts, and the hanging transactions of led partitions.

use std::{sync::atomic::Ordering, time::Duration};

use crate::{
    admin::{catalog, exposition::Exposition},
    api::Broker,
    coordinators::transaction::TransactionStats,
};

pub(super) fn write(broker: &Broker, stats: &TransactionStats, page: &mut Exposition) {
    page.family(&catalog::TRANSACTIONS_ONGOING).value(stats.ongoing);
    page.family(&catalog::TRANSACTIONS_PREPARED).value(stats.prepared);
    let age = stats.oldest_open.map_or(0, |since| broker.env.clock.now().0.saturating_sub(since.0));
    // The previous coordinator's clock may have been ahead.
    let age = Duration::from_millis(u64::try_from(age).unwrap_or(0));
    page.family(&catalog::OLDEST_TRANSACTION_AGE).seconds(age);
    let mut ended = page.family(&catalog::TRANSACTIONS_ENDED);
    ended.sample(&["commit"], stats.commits);
    ended.sample(&["abort"], stats.aborts);
    page.family(&catalog::TRANSACTION_TIMEOUTS).value(stats.timeouts);
    let hanging = broker.metrics.hanging_transactions.load(Ordering::Relaxed);
    page.family(&catalog::HANGING_TRANSACTIONS).value(hanging);
}
