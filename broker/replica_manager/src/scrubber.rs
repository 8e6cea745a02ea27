//! The background scrub: verifies every segment of a log directory on its device, at a limited rate.
//!
//! Each segment's last verification is stored with its checksums, so a restart continues the scrub.

use std::{sync::Arc, time::Duration};

use base::config::ScrubConfig;
use client::env::Clock;
use protocol::{Offset, Timestamp};
use tokio::time::sleep;

use super::{Partitions, log_dirs::LogDirHandle, partition::Partition};

/// The longest pause between two searches for segments that are due. A search locks every partition.
const PAUSE_MAX: Duration = Duration::from_mins(5);

/// The same before the first search, which finds the logs that have no checksums yet.
const FIRST_PAUSE_MAX: Duration = Duration::from_secs(30);

/// The pause after each segment, which limits the rate of small ones.
const SEGMENT_PAUSE: Duration = Duration::from_millis(10);

#[derive(Clone, Debug)]
pub(crate) struct Scrubber {
    pub(crate) config: ScrubConfig,
    pub(crate) dir: Arc<LogDirHandle>,
    pub(crate) partitions: Arc<Partitions>,
    pub(crate) clock: Arc<dyn Clock>,
}

impl Scrubber {
    /// Never returns.
    pub(crate) async fn run(self) {
        let mut pause_max = FIRST_PAUSE_MAX;
        loop {
            sleep((self.config.interval / 10).min(pause_max)).await;
            pause_max = PAUSE_MAX;
            for partition in self.partitions.all() {
                self.scrub(&partition).await;
            }
        }
    }

    async fn scrub(&self, partition: &Arc<Partition>) {
        // A segment is due after half of the interval, which leaves the other half for the backlog.
        let age_ms = i64::try_from((self.config.interval / 2).as_millis()).unwrap_or(i64::MAX);
        let since = Timestamp(self.clock.now().0.saturating_sub(age_ms).max(0));
        let mut from = Offset(0);
        while Arc::ptr_eq(partition.log_dir(), &self.dir)
            && let Some(base_offset) = partition.segment_to_scrub(from, since)
        {
            let rate = Some(self.config.bytes_per_second);
            // A failure is logged, and the segment stays due.
            let _failed =
                partition.scrub(base_offset, Offset(0)..Offset(0), rate, &*self.clock).await;
            from = base_offset.plus(1);
            sleep(SEGMENT_PAUSE).await;
        }
        if from > Offset(0) {
            partition.write_checksums().await;
        }
    }
}
