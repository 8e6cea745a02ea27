//! The producer snapshot at the first segment of a tiered log. It is the only local record of the
//! producers whose batches are all in the bucket, so the log cannot rebuild it.
//!
//! A replay that needs it and lacks it leaves the producer state incomplete. The log then writes no
//! snapshot, so that the loss is found again after a restart.

use protocol::{Offset, ProducerStateEntry};

use super::{Log, write_snapshot_file};
use crate::{Error, ProducerState};

/// The part of a later producer state that the batches before `offset` have left.
///
/// An entry that mentions a later offset is left out, because the replay of the local batches
/// creates it. From the later state's offset on, that replay finds the same producer epochs, last
/// sequences and open transactions as one from the lost snapshot.
#[derive(Debug)]
struct StateBefore {
    later: Box<dyn ProducerState>,
    offset: Offset,
}

impl ProducerState for StateBefore {
    fn entries(&self) -> Box<dyn Iterator<Item = ProducerStateEntry> + '_> {
        Box::new(self.later.entries().filter(|entry| {
            entry.last_offset < self.offset
                && entry.current_txn_first_offset.is_none_or(|first| first < self.offset)
        }))
    }
}

impl Log {
    /// Whether a replay from the first segment needs the snapshot there. An untiered log may forget
    /// the producers of its deleted records (KIP-360).
    pub(super) fn needs_start_snapshot(&self) -> bool {
        self.config.is_tiered && self.first_base_offset() > Offset(0)
    }

    /// The first segment's base offset, if the log needs the snapshot there, and has found it missing
    /// or damaged.
    #[must_use]
    pub fn missing_start_snapshot(&self) -> Option<Offset> {
        if !self.needs_start_snapshot() {
            return None;
        }
        Some(self.first_base_offset()).filter(|offset| !self.snapshots.contains(offset))
    }

    /// Writes the snapshot at the first segment, durably, from the producer state at that offset or
    /// a later one. Call [`Log::replay_producers`] next. Blocks.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn restore_start_snapshot(&mut self, later: Box<dyn ProducerState>) -> Result<(), Error> {
        let offset = self.first_base_offset();
        let producers = StateBefore { later, offset };

        self.dir.before_write()?;
        write_snapshot_file(&self.dir, self.snapshot_path(offset), &producers)?.sync()?;
        self.dir_changes.changed += 1;
        self.sync_dir_entries()?;

        self.snapshots.insert(offset);
        Ok(())
    }
}
