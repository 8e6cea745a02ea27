//! The interface to the committed records of all transactional ids, which the caller stores.

use protocol::TransactionalId;

use super::TransactionMetadata;

/// The latest committed record of each transactional id. It must include a write by the time the
/// write is reported as committed.
pub trait StoredTransactions {
    /// A failed read. The state machine must be discarded after it.
    type Error;

    /// The state of one id.
    ///
    /// # Errors
    /// The read failed.
    fn get(&self, id: &TransactionalId) -> Result<Option<TransactionMetadata>, Self::Error>;

    /// The ids that follow `after`, in any fixed order.
    fn all(
        &self,
        after: Option<&TransactionalId>,
    ) -> impl Iterator<Item = Result<(TransactionalId, TransactionMetadata), Self::Error>>;

    /// Like [`Self::all`], for the ids with an open transaction. Its cost must not depend on the
    /// number of idle ids.
    fn open(
        &self,
        after: Option<&TransactionalId>,
    ) -> impl Iterator<Item = Result<(TransactionalId, TransactionMetadata), Self::Error>>;
}
