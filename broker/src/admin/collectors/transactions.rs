//! Transaction metrics: the coordinator's counts, and the hanging transactions of led partitions.

use std::sync::atomic::Ordering;

use crate::{
    admin::{catalog, exposition::Exposition},
    api::Broker,
};

pub(super) fn write(broker: &Broker, page: &mut Exposition) {
    let stats = broker.transactions.stats();
    page.family(&catalog::TRANSACTIONS_ONGOING).value(stats.ongoing);
    page.family(&catalog::TRANSACTIONS_PREPARED).value(stats.prepared);
    let mut ended = page.family(&catalog::TRANSACTIONS_ENDED);
    ended.sample(&["commit"], stats.commits);
    ended.sample(&["abort"], stats.aborts);
    page.family(&catalog::TRANSACTION_TIMEOUTS).value(stats.timeouts);
    let hanging = broker.metrics.hanging_transactions.load(Ordering::Relaxed);
    page.family(&catalog::HANGING_TRANSACTIONS).value(hanging);
}
