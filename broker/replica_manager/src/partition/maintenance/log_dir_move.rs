//! A partition's part in its move to another log directory: the source of each copy step, and the
//! switch. Appends wait for the switch as they do for a roll; reads do not.

use std::time::Duration;

use base::runtime::log::error;
use protocol::{Offset, rarely, sometimes};
use replica::{Operation, Refusal};
use storage::{CopySource, Log, LogCopy, SwitchFailure};
use tokio::time::Instant;

use crate::partition::{Partition, PartitionState, jobs::drop_on_pool};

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
        self.state().replica.is_online() && !self.log_dir.is_offline()
    }

    /// The log's segments and end offset. `None` if the replica is offline.
    pub(crate) fn copy_source(&self) -> Option<(CopySource, Offset)> {
        let state = self.state();
        state.replica.admit(Operation::Maintain).ok()?;
        Some((state.log.copy_source(), state.log.log_end_offset()))
    }

    /// The offsets that a copy lacks if it has reached `copied_end`.
    pub fn copy_lag(&self, copied_end: Option<Offset>) -> i64 {
        let state = self.state();
        let from = copied_end.unwrap_or(Offset(0)).max(state.log.log_start_offset());
        (state.log.log_end_offset().0 - from.0).max(0)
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
        let _locks = self.lock_for(Operation::Switch).await;
        let (started_at, mut copy) = (Instant::now(), Some(copy));
        let switch = self.run_job(
            Operation::Switch,
            |state| {
                let caught_up = copy.take_if(|it| {
                    it.progress(&state.log.copy_source()).is_within(bytes_max)
                        && !rarely!("a moving log falls behind before its switch")
                });
                let copy = caught_up.ok_or(Refusal::Obsolete)?;
                sometimes!("a log switches to another directory");
                Ok((copy, state.log.begin_switch(), state.replica.high_watermark()))
            },
            |(copy, frozen, high_watermark)| copy.switch(&frozen, high_watermark),
            |state, result| Ok(self.finish_switch(state, result, target)),
        );
        match (switch.await, copy) {
            (Ok(Ok(())), _) => {
                relocate();
                Switch::Done { pause: started_at.elapsed() }
            }
            (Ok(Err(error)), _) => Switch::Failed(error),
            (Err(Refusal::Obsolete), Some(copy)) => Switch::Behind(copy),
            (Err(_), _) => Switch::Offline,
        }
    }

    fn finish_switch(
        &self,
        state: &mut PartitionState,
        result: Result<Log, SwitchFailure>,
        target: usize,
    ) -> Result<(), storage::Error> {
        let moved = result.map_err(|SwitchFailure { error, is_undone }| {
            drop(state.log.finish_switch(None));
            if !is_undone {
                error!(
                    partition = %self.name, %error,
                    "the switch to another log directory failed halfway; the replica is offline \
                     until the broker restarts"
                );
            }
            if !is_undone || self.log_dir.is_offline() {
                state.take_offline();
            }
            error
        })?;
        drop_on_pool(state.log.finish_switch(Some(moved)));
        self.log_dir.switch_to(target);
        state.staged_high_watermark = Offset(-1);
        // The coordinator's view follows its log.
        state.consumers.wake_all();
        Ok(())
    }
}
