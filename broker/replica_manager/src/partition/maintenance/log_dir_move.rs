//! A partition's part in its move to another log directory: the source of each copy step, and the
//! switch. Appends wait for the switch as they do for a roll; reads do not.

use std::time::Duration;

use base::runtime::log::error;
use protocol::{Offset, rarely, sometimes};
use storage::{CopySource, LogCopy, SwitchFailure};
use tokio::time::Instant;

use crate::partition::{Partition, PartitionState};

/// The outcome of [`Partition::switch_log_dir`].
#[derive(Debug)]
pub(crate) enum Switch {
    /// The copy is the log. Appends waited for `pause`.
    Done {
        pause: Duration,
    },
    /// The copy fell behind during the wait for the locks.
    Behind(LogCopy),
    Failed(storage::Error),
    /// The replica is offline or deleted.
    Offline,
}

impl Partition {
    /// Whether the replica and its log directory are in use and have not failed.
    pub(crate) fn is_online(&self) -> bool {
        self.state().is_writable() && !self.log_dir.is_offline()
    }

    /// The log's segments and end offset. `None` if the replica is offline.
    pub(crate) fn copy_source(&self) -> Option<(CopySource, Offset)> {
        let state = self.state();
        state.is_writable().then(|| (state.log.copy_source(), state.log.log_end_offset()))
    }

    /// The offsets that a copy lacks if it has reached `copied_end`.
    pub fn copy_lag(&self, copied_end: Option<Offset>) -> i64 {
        let state = self.state();
        let from = copied_end.unwrap_or(Offset(0)).max(state.log.log_start_offset());
        (state.log.log_end_offset().0 - from.0).max(0)
    }

    /// Holds back new rounds of compaction, as Kafka does: each would make the copy start again.
    pub(crate) fn pause_compaction(&self, is_paused: bool) {
        self.state().is_compaction_paused = is_paused;
    }

    /// Waits for the end of the job that is changing the log's files.
    pub(crate) async fn wait_for_maintenance(&self) {
        drop(self.maintenance_lock.lock().await);
    }

    /// Makes `copy`, in the directory with index `target`, the log, if it lacks at most `bytes_max`.
    /// `relocate` runs before the log can next be deleted or closed. Must not be cancelled.
    pub(crate) async fn switch_log_dir(
        &self,
        copy: LogCopy,
        target: usize,
        bytes_max: u64,
        relocate: impl FnOnce(),
    ) -> Switch {
        let exclusive = self.lock_exclusive().await;
        let started_at = Instant::now();
        let (frozen, high_watermark) = {
            let mut state = self.state();
            if !state.is_writable() {
                return Switch::Offline;
            }
            if !copy.progress(&state.log.copy_source()).is_within(bytes_max)
                || rarely!("a moving log falls behind before its switch")
            {
                return Switch::Behind(copy);
            }
            state.is_switching = true;
            (state.log.begin_switch(), state.replica.high_watermark())
        };
        sometimes!("a log switches to another directory");
        let Some(result) = self.on_pool(move || copy.switch(&frozen, high_watermark)).await else {
            return Switch::Offline;
        };
        let (outcome, former) = {
            let mut state = self.state();
            state.is_switching = false;
            match result {
                Ok(moved) => {
                    let former = state.log.finish_switch(Some(moved));
                    self.log_dir.switch_to(target);
                    state.staged_high_watermark = Offset(-1);
                    // The coordinator's view follows its log.
                    state.consumers.wake_all();
                    (Switch::Done { pause: started_at.elapsed() }, former)
                }
                Err(failure) => {
                    let former = state.log.finish_switch(None);
                    (self.switch_failed(&mut state, failure), former)
                }
            }
        };
        if former.is_some() {
            relocate();
        }
        drop(exclusive);
        self.on_pool(move || drop(former)).await;
        outcome
    }

    fn switch_failed(&self, state: &mut PartitionState, failure: SwitchFailure) -> Switch {
        let SwitchFailure { error, is_undone } = failure;
        if !is_undone {
            error!(
                partition = %self.name,
                %error,
                "the switch to another log directory failed halfway; the replica is offline until \
                 the broker restarts"
            );
        }
        if !is_undone || self.log_dir.is_offline() {
            state.take_offline();
        }
        Switch::Failed(error)
    }

    /// Whether a read only looked for a file in the directory that the log has just left.
    pub(crate) fn has_moved_from(&self, state: &PartitionState, error: &storage::Error) -> bool {
        let storage::Error::Io { path, .. } = error else { return false };
        error.is_not_found() && (state.is_switching || !path.starts_with(self.log_dir.path()))
    }
}
