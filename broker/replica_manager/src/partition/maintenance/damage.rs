//! Logs a replica's damage, and wakes the tasks that report and repair it. [`replica::Damage`] has the rules.

use std::{ops::Range, sync::Arc};

use base::runtime::log::{debug, error, info, warn};
use metadata::DamagedLog;
use protocol::{ErrorCode, Offset, sometimes};
use replica::Operation;
use storage::Hole;
use tokio::time::sleep;

use crate::partition::{Partition, StateGuard};

impl Partition {
    /// Takes in the findings of opening the log. `missing` is set for a log that is missing.
    /// `must_be_complete` is whether it could lead others without a comparison of the logs.
    pub(crate) fn report_opened(
        &self,
        missing: Option<Range<Offset>>,
        committed_end: Offset,
        must_be_complete: bool,
    ) {
        let (mut state, partition) = (self.state(), &self.name);

        // A broker that stops before it has applied a topic's creation can enter the ELR without a log.
        // A log that was lost with its checkpoints looks the same, so the replica still leaves the ELR.
        let may_be_new =
            missing.as_ref().is_some_and(Range::is_empty) && committed_end == Offset(0);
        let lost_tail = missing.or_else(|| state.log.lost_tail());
        let (is_unconfirmed, end) = (
            lost_tail.is_none() && must_be_complete && state.log.is_end_unconfirmed(),
            state.log.log_end_offset(),
        );
        let lost_tail = lost_tail.or_else(|| is_unconfirmed.then_some(end..end));

        if state.log.has_truncated_for_epoch() {
            warn!(%partition, log_end_offset = %end, "recovery truncated the last batch: its leader epoch is damaged, or a power loss has undone the record of that epoch");
        }
        if let Some(from) = state.log.undecided_from() {
            warn!(%partition, %from, to = %end, "the log has intact batches after a torn write; asking the other replicas");
        }

        state.replica.damage_mut().opened(lost_tail.clone(), committed_end);
        if let Some(Range { start, end }) =
            lost_tail.filter(|_| state.replica.damage().is_unreported())
        {
            if is_unconfirmed {
                warn!(%partition, log_end_offset = %end, "no checkpoint confirms the log's end; it leads only if no replica has more");
            } else if may_be_new {
                warn!(%partition, "the log is missing or was never created; it leads only if no replica has more");
            } else {
                error!(
                    %partition, log_end_offset = %start, synced_end_offset = %end,
                    "the log has lost synced records; it leads only if no replica has more"
                );
                self.metrics.damage_found.increment();
            }
            sometimes!("a log opens without its end");
            self.log_dir.signals().set_unreported(self.key(), true);
            self.report_damage();
        }

        state.report_holes(&[]);
    }

    /// Whether the log has lost its end, and the controller does not know yet.
    pub(crate) fn has_unreported_loss(&self) -> bool {
        self.state().replica.damage().is_unreported()
    }

    /// This replica's part of a ReportLogs request.
    pub(crate) fn damage_report(&self) -> DamagedLog {
        let (state, (topic_id, partition)) = (self.state(), self.key());
        let ranges = state
            .replica
            .damage()
            .report(state.observer.replica_id.broker, &state.damaged_ranges());
        DamagedLog {
            topic_id,
            partition,
            ranges,
            leader_epoch: state.replica.leader_epoch(),
            is_verified: state.replica.damage().is_verified(),
        }
    }

    /// Returns once a lasting failure to write the log is over.
    pub(crate) async fn wait_until_writable(self: &Arc<Self>) {
        let pause = || self.state().replica.damage_mut().write_errors_mut().retry_after();
        while let Some(pause) = pause() {
            sleep(pause).await;
            let probe = self.job(
                Operation::Maintain,
                |state| Ok((Arc::clone(state.log.log_dir()), state.partition.name.clone())),
                |(dir, name)| dir.probe_log(&name),
                |_, result| Ok(result),
            );
            let Ok(result) = probe.await else { return };
            if result.is_ok() {
                info!(partition = %self.name, "the log can be written again");
                self.state().replica.damage_mut().write_errors_mut().recovered();
                self.report_damage();
            }
        }
    }

    /// Records that all other replicas lack a range too.
    pub(crate) fn set_no_copy(&self, offsets: &Range<Offset>) {
        let mut state = self.state();
        // Uncommitted records stay an ordinary hole. The controller moves leadership only for that
        // kind, and followers cannot fetch past it.
        if state.replica.may_be_truncated_from(offsets.start)
            || !state.replica.damage_mut().set_no_copy(offsets)
        {
            return;
        }
        // The operator needs to know all holes of the segment.
        state.log.suspect_offsets(offsets);
        error!(
            partition = %self.name,
            from = %offsets.start,
            to = %offsets.end,
            "no replica has the damaged records; restore a segment, or give them up with \
             `ottla topic discard-damage`"
        );
        self.request_work();
        self.report_damage();
    }

    /// Allows the repair to leave out the records in `offsets` that no replica has.
    ///
    /// Errors: OFFSET_OUT_OF_RANGE if the log has no hole there.
    pub fn discard_damage(&self, offsets: Range<Offset>) -> Result<(), ErrorCode> {
        let mut state = self.state();
        let holes = state.damaged_ranges();
        let has_any = state.replica.damage_mut().discard(&offsets, holes);
        has_any.then(|| self.request_work()).ok_or(ErrorCode::OffsetOutOfRange)
    }

    /// Whether the operator has given up a range.
    pub(crate) fn is_discarded(&self, offsets: &Range<Offset>) -> bool {
        self.state().replica.damage().is_discarded(offsets)
    }
}

impl StateGuard<'_> {
    pub(crate) fn holes(&self) -> Vec<Range<Offset>> {
        self.decided_holes().map(|it| it.offsets).collect()
    }

    /// The holes, of which the last also covers those that the log does not list.
    fn damaged_ranges(&self) -> Vec<Range<Offset>> {
        let mut holes = self.holes();
        if self.log.undecided_from().is_none()
            && let Some((last, end)) = holes.last_mut().zip(self.log.unlisted_holes_end())
        {
            last.end = end;
        }
        holes
    }

    /// A torn write is no damage.
    fn decided_holes(&self) -> impl Iterator<Item = Hole> {
        self.log
            .holes()
            .filter(|it| self.log.undecided_from().is_none_or(|from| it.offsets.end <= from))
    }

    /// Logs the holes that are not `known`, and has all reported and repaired.
    pub(crate) fn report_holes(&self, known: &[Range<Offset>]) {
        let Partition { name, metrics, .. } = self.partition;
        for Hole { offsets, reason, .. } in
            self.decided_holes().filter(|it| !known.contains(&it.offsets))
        {
            error!(partition = %name, from = %offsets.start, to = %offsets.end, reason, "the log is damaged");
            metrics.damage_found.increment();
        }
        if self.log.needs_repair() {
            self.partition.report_damage();
            self.partition.request_work();
        }
    }

    pub(crate) fn holes_changed(&mut self) {
        let holes = self.damaged_ranges();
        self.replica.damage_mut().holes_changed(&holes);
        self.partition.report_damage();
    }

    /// See [`replica::Replica::receive_metadata`].
    pub(crate) fn receive_metadata(&mut self, listed: &metadata::Partition) {
        let (partition, was_unreported) = (self.partition, self.replica.damage().is_unreported());
        if let Some(unchecked) = self.replica.receive_metadata(listed) {
            unchecked.iter().for_each(|offsets| self.log.suspect_offsets(offsets));
            // The partition was not hosted yet when opening it found damage.
            if !unchecked.is_empty()
                || self.log.needs_repair()
                || self.log.has_suspects()
                || self.log.missing_start_snapshot().is_some()
                || self.replica.damage().is_undecided()
            {
                partition.request_work();
            }
        }
        if was_unreported
            || listed.damage.iter().any(|it| it.broker == self.observer.replica_id.broker)
        {
            partition.report_damage();
        }
        if was_unreported && !self.replica.damage().is_unreported() {
            partition.log_dir.signals().set_unreported(partition.key(), false);
        }
    }

    /// See [`replica::Replica::end_lost_tail`].
    pub(crate) fn check_lost_tail(&mut self) {
        let (partition, committed) = (&self.partition.name, self.leader_high_watermark);
        let Some(lost) = self.replica.end_lost_tail(committed) else { return };
        if self.replica.leader().is_err() {
            info!(%partition, "fetched the lost records again");
            self.partition.metrics.repairs.increment();
        } else if !lost.is_empty() {
            error!(
                name: base::runtime::log_levels::DATA_LOSS,
                %partition, from = %lost.start, to = %lost.end,
                "leading without the records that the log has lost: no available replica has them"
            );
        }
        self.partition.report_damage();
    }

    /// Has the segment of a damaged file checked. Returns the error code for the reader, or `None` if
    /// the error is of another kind. The code is retriable as long as a repair may succeed.
    pub(crate) fn handle_damage(&mut self, error: &storage::Error) -> Option<ErrorCode> {
        if !self.log.suspect(error) {
            return None;
        }
        // The check that follows logs the damage once.
        debug!(partition = %self.partition.name, error = %error, "a file of the log is damaged");
        if self.log.has_suspects() {
            self.partition.request_work();
        }
        let storage::Error::Corrupt { path, .. } = error else {
            return Some(ErrorCode::KafkaStorageError);
        };
        sometimes!("a read finds a corrupt batch");
        let has_peers = self.replica.assignment().is_some_and(|it| it.replicas.len() > 1);
        let is_final = path.extension().is_some_and(|it| it == "log")
            && (self.replica.damage().has_no_copy() || (!has_peers && !error.is_gap()));
        Some(if is_final { ErrorCode::CorruptMessage } else { ErrorCode::KafkaStorageError })
    }
}
