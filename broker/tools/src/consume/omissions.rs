//! Warnings about the records that `ottla consume` does not print: those that are gone, and those behind an open
//! transaction.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use client::PositionReset;
use protocol::{Offset, TopicPartition};

use super::printing::Printing;

/// How long the output stands still before an open transaction is named. Most end much sooner.
const QUIET_WAIT_MAX: Duration = Duration::from_secs(10);

/// Names each partition's open transaction once.
#[derive(Debug)]
pub(super) struct Omissions {
    quiet_wait: Duration,
    reported: BTreeSet<TopicPartition>,
}

impl Omissions {
    /// `idle_max` is the time without a record after which the command ends.
    pub(super) fn new(idle_max: Option<Duration>) -> Self {
        let quiet_wait = idle_max.map_or(QUIET_WAIT_MAX, |max| max.min(QUIET_WAIT_MAX));
        Self { quiet_wait, reported: BTreeSet::new() }
    }

    /// Names the open transactions, once no record has arrived for a while.
    pub(super) fn report_wait<'a>(
        &mut self,
        idle: Duration,
        held_back: impl Iterator<Item = (&'a TopicPartition, Range<Offset>)>,
        printing: &mut Printing,
    ) {
        if idle >= self.quiet_wait {
            for (partition, offsets) in held_back {
                self.report_held_back(partition, offsets, printing);
            }
        }
    }

    pub(super) fn report_held_back(
        &mut self,
        partition: &TopicPartition,
        offsets: Range<Offset>,
        printing: &mut Printing,
    ) {
        if self.reported.insert(partition.clone()) {
            printing.warn(format_args!(
                "{partition}: an open transaction holds back offsets {} to {}; \
                 --isolation-level read_uncommitted shows them",
                offsets.start,
                offsets.end.plus(-1)
            ));
        }
    }
}

/// Says where the command continues. None of its reset policies jumps to the end.
pub(super) fn report_resets(resets: Vec<PositionReset>, printing: &mut Printing) {
    for PositionReset { partition, cause } in resets {
        printing.warn(format_args!("{partition}: {cause}; continuing at the oldest record"));
    }
}
