//! The checks of transactions that Jepsen's checker cannot make: fencing, which needs the times of
//! InitProducerId, and compacted topics.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use bytes::Bytes;
use client::ConsumerRecord;
use protocol::Offset;

use crate::history::transactions::TransactionLog;

/// Checks that no commit succeeded that was requested after a later instance had initialised the
/// same transactional id. The checker shows that a commit that was refused had no effect.
pub(crate) fn check_fencing(log: &TransactionLog) -> Result<()> {
    for (attempt, session) in log.committed() {
        let successor = log.sessions.iter().find(|other| {
            other.transactional_id == session.transactional_id
                && other.init_sent_at > session.init_answered_at
                && Some(other.init_answered_at) < attempt.commit_requested_at
        });
        ensure!(successor.is_none(), "{attempt:?} of {session:?} committed after {successor:?}");
    }
    Ok(())
}

/// Checks the final read of a compacted partition: it has only committed records, and for each
/// committed write that record or a later one of its key.
pub(crate) fn check_compacted(
    writes: &[(Bytes, Offset)],
    read: &[ConsumerRecord],
    is_committed: impl Fn(Offset) -> bool,
) -> Result<()> {
    let mut latest = BTreeMap::new();
    for ConsumerRecord { key, offset, .. } in read {
        ensure!(is_committed(*offset), "the record at offset {offset} was aborted, but is read");
        latest.insert(key.as_ref(), *offset);
    }
    for (key, offset) in writes.iter().filter(|(_, offset)| is_committed(*offset)) {
        let found = latest.get(&Some(key));
        ensure!(
            found >= Some(offset),
            "key {key:?} was committed at offset {offset}, but its last record is at {found:?}"
        );
    }
    Ok(())
}
