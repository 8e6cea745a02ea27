//! The end of a recovery that has found intact batches after a torn write. The replica takes no role until other
//! replicas have filled the hole, or the batches are set aside. See [`storage::Log::undecided_from`].

use std::sync::Arc;

use client::env::Clock;
use protocol::{Offset, Timestamp};
use replica::DropReason;
use storage::Hole;

use crate::partition::Partition;

impl Partition {
    pub(crate) fn is_undecided(&self, hole: &Hole) -> bool {
        self.state().log.undecided_holes().any(|it| it.end == hole.offsets.end)
    }

    /// Whether the partition has a leader, which this replica is to follow or to be.
    pub(crate) fn has_pending_role(&self) -> bool {
        self.state().replica.pending().is_some_and(|it| it.leader.0 >= 0)
    }

    /// Truncates the log at the first undecided hole that ends after `offset`.
    pub(crate) async fn give_up_tail(self: &Arc<Self>, offset: Offset, now: Timestamp) {
        let hole = self.state().log.undecided_holes().find(|it| it.end > offset);
        if let Some(hole) = hole {
            let _logged = self.truncate(DropReason::TornWrite(hole.start), None, now).await;
        }
    }

    /// Lets the replica take its role, once no undecided hole is left. Returns false until then.
    pub(crate) async fn finish_recovery(self: &Arc<Self>, clock: &dyn Clock) -> bool {
        {
            let mut state = self.state();
            let Some(from) = state.log.undecided_from().filter(|_| state.replica.is_online())
            else {
                return true;
            };
            if state.log.undecided_holes().next().is_some() {
                return false;
            }
            let first = state.log.segment_base_offsets().take_while(|it| *it <= from).last();
            state.log.verify_txn_indexes_in(&(first.unwrap_or_default()..Offset(i64::MAX)));
        }
        let is_checked = self.run_due_checks(clock).await && Arc::clone(self).sync_now().await;
        let mut guard = self.state();
        let state = &mut *guard;
        if !is_checked || !state.replica.is_online() || state.log.undecided_holes().next().is_some()
        {
            return false;
        }
        state.log.tail_decided();
        state.replica.damage_mut().set_undecided(false);
        state.observer.emit_opened(&state.replica);
        guard.update_role();
        // An election may wait for this log.
        self.report_damage();
        true
    }
}
