//! The key layout of the controller's store.
//!
//! ```text
//! format              written by `ottla format`: cluster id, voter key and initial voters
//! raft/automatic      present if the node formatted itself, so it may or may not be an initial voter
//! raft/founders       the initial voters pinned during the quorum bootstrap
//! raft/unfilled       present while a newcomer lacks committed entries
//! raft/vote           the last vote
//! raft/committed      the last entry known to be committed
//! raft/purged         the last purged entry
//! raft/snapshot       the image at one entry of the log
//! raft/superseded     present once a disaster recovery is known to have replaced this quorum
//! raft/log/<index>    log entries; the index is eight bytes, big-endian, so keys sort by index
//! ```

use std::ops::Range;

pub(crate) const FORMAT: &[u8] = b"format";
pub(crate) const AUTOMATIC: &[u8] = b"raft/automatic";
pub(crate) const INITIAL_VOTERS: &[u8] = b"raft/founders";
pub(crate) const CATCHING_UP: &[u8] = b"raft/unfilled";
pub(crate) const VOTE: &[u8] = b"raft/vote";
pub(crate) const COMMITTED: &[u8] = b"raft/committed";
pub(crate) const PURGED: &[u8] = b"raft/purged";
pub(crate) const SNAPSHOT: &[u8] = b"raft/snapshot";
pub(crate) const SUPERSEDED: &[u8] = b"raft/superseded";

/// Every key. All of them start with a letter.
pub(crate) const ALL: Range<&[u8]> = b"\x00"..b"\x7f";

const LOG: &[u8] = b"raft/log/";
/// Sorts after every entry key, because `0` is the byte after `/`.
const LOG_END: &[u8] = b"raft/log0";

/// The key of an entry.
pub(crate) fn log(index: u64) -> Vec<u8> {
    [LOG, &index.to_be_bytes()].concat()
}

/// The index in the key of an entry.
pub(crate) fn log_index(key: &[u8]) -> u64 {
    let index = key.last_chunk().expect("the key of an entry ends in its index");
    u64::from_be_bytes(*index)
}

/// The key range of the entries with these indexes.
pub(crate) fn log_range(indexes: Range<u64>) -> Range<Vec<u8>> {
    log(indexes.start)..log(indexes.end)
}

/// The keys of all entries from an index on.
pub(crate) fn log_from(index: u64) -> Range<Vec<u8>> {
    log(index)..LOG_END.to_vec()
}

/// Borrows a key range for [`store::Store::scan`].
pub(crate) fn borrowed(range: &Range<Vec<u8>>) -> Range<&[u8]> {
    &range.start..&range.end
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_keys_sort_by_index() {
        let indexes = [0, 1, 255, 256, 65_536, u64::MAX];
        let keys: Vec<_> = indexes.iter().map(|index| log(*index)).collect();
        assert!(keys.is_sorted());
        assert!(keys.iter().map(|key| log_index(key)).eq(indexes));
        let all = log_from(0);
        assert!(keys.iter().all(|key| all.contains(key)));
        let others = [INITIAL_VOTERS, VOTE, COMMITTED, PURGED, SNAPSHOT];
        assert!(others.iter().all(|key| !all.contains(&key.to_vec())));
    }
}
