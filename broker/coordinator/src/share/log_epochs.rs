//! The leader epochs of the log to which a share-partition's state refers. After a lost tail or an
//! unclean election, new records reuse offsets that the group may have finished. The state is then
//! truncated like a follower's log (KIP-101, KIP-279).

use std::cmp::Reverse;

use protocol::{
    LeaderEpoch, Offset,
    api::{fetch::EpochEndOffset, read_share_group_state::LogEpoch},
    share_record::ShareSnapshotValue,
};

/// The epochs of a log of which only the latest epoch is known.
pub(super) fn up_to(epoch: LeaderEpoch) -> Vec<LogEpoch> {
    Vec::from_iter(
        (epoch >= LeaderEpoch(0)).then_some(LogEpoch { epoch, start_offset: Offset(i64::MAX) }),
    )
}

/// The epochs to store after a write. A late write has older ones. A write without any makes the
/// stored ones obsolete.
pub(super) fn after_write(stored: Vec<LogEpoch>, written: &[LogEpoch]) -> Vec<LogEpoch> {
    let rank = |epochs: &[LogEpoch]| epochs.last().map(|it| (it.epoch, Reverse(it.start_offset)));
    if written.is_empty() || rank(written) > rank(&stored) { written.to_vec() } else { stored }
}

/// The first offset whose state refers to a record that the leader's log lacks, if there is one.
/// `end_of` responds like OffsetForLeaderEpoch.
///
/// # Errors
/// Those of `end_of`.
pub fn truncation_offset<E>(
    state: &ShareSnapshotValue,
    end_of: impl Fn(LeaderEpoch) -> Result<EpochEndOffset, E>,
) -> Result<Option<Offset>, E> {
    let last = state.state_batches.last();
    let state_end =
        last.map_or(state.start_offset, |it| Offset(it.last_offset.0.saturating_add(1)));
    let mut common_end = state_end;
    for LogEpoch { epoch, start_offset } in state.log_epochs.iter().rev() {
        let found = end_of(*epoch)?;
        if found.epoch < LeaderEpoch(0) {
            continue;
        }
        common_end = common_end.min(found.end_offset);
        if found.epoch == *epoch {
            break;
        }
        common_end = common_end.min(*start_offset);
    }
    Ok((common_end < state_end).then_some(common_end))
}
