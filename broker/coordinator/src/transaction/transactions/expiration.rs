//! Removes ids that have been idle for `transactional.id.expiration.ms`.
//!
//! The search reads one page of the stored records at a time, and has at most one batch of
//! tombstones in flight (KAFKA-13099).

use std::time::Duration;

use protocol::{TransactionalId, limit, records::HEADER_SIZE, variation::Limit};

use super::Transactions;
use crate::{
    Now,
    transaction::{
        Effects, StoredTransactions, TransactionConfig, TransactionRecord, Write,
        config::next_check, effects::WriteKind, entry::Entry, record::idle_record_bytes,
    },
};

/// How many ids are read at a time.
const PAGE_IDS_MAX: Limit = limit!(256, 1..=4);

/// The pause between two pages, which leaves the coordinator to its requests.
const PAGE_INTERVAL: Duration = Duration::from_millis(1);

/// The progress of the search.
#[derive(Debug)]
pub(super) struct Expiration {
    /// The last id of the previous page.
    after: Option<TransactionalId>,
    next_page_at: Duration,
    is_writing: bool,
}

impl Expiration {
    /// A search that starts at the next check.
    pub(super) fn new(config: &TransactionConfig, now: Now) -> Self {
        let next_page_at = next_check(now.elapsed, config.id_expiration_check_interval);
        Self { after: None, next_page_at, is_writing: false }
    }

    pub(super) fn deadline(&self) -> Duration {
        if self.is_writing { Duration::MAX } else { self.next_page_at }
    }

    pub(super) fn write_committed(&mut self, now: Now) {
        self.is_writing = false;
        self.next_page_at = self.next_page_at.max(now.elapsed + PAGE_INTERVAL);
    }
}

impl<S: StoredTransactions> Transactions<S> {
    pub(super) fn expire_page(&mut self, now: Now) -> Result<Effects, S::Error> {
        let config = self.settings.config;
        let (mut expired, mut bytes, mut last) = (Vec::new(), HEADER_SIZE, None);
        let mut next = Expiration::new(&config, now);
        for (count, stored) in self.stored.all(self.expiration.after.as_ref()).enumerate() {
            let (id, metadata) = stored?;
            bytes += idle_record_bytes(&id);
            if count == PAGE_IDS_MAX.get() || (count > 0 && bytes > self.settings.batch_bytes_max) {
                (next.after, next.next_page_at) = (last, now.elapsed + PAGE_INTERVAL);
                break;
            }
            let idle_ms = u128::try_from(now.expiry_time.0.saturating_sub(metadata.updated_at.0));
            // An id that is not in memory has neither an open transaction nor a newer record.
            if idle_ms.is_ok_and(|idle_ms| idle_ms >= config.id_expiration.as_millis())
                && !self.entries.contains_key(&id)
            {
                expired.push((id.clone(), metadata));
            }
            last = Some(id);
        }
        self.expiration = Expiration { is_writing: !expired.is_empty(), ..next };
        let mut records = Vec::with_capacity(expired.len());
        for (id, metadata) in expired {
            self.put(id.clone(), Entry::expiring(metadata));
            records.push(TransactionRecord { id, metadata: None });
        }
        let write = Write::new(WriteKind::Expiration, records, Vec::new());
        Ok(Effects { write: self.expiration.is_writing.then_some(write), ..Effects::default() })
    }
}
