//! The transaction coordinator, with `__transaction_state` as its log.
