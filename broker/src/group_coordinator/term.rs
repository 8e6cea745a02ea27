//! One broker's term as the coordinator of a partition's groups: from when it knows all that earlier
//! ones have written, to when it leads the partition no longer.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::BytesMut;
use coordinator::{Answer, Effects, Groups, Now, Response, Ticket, Write};
use protocol::{
    ErrorCode, LeaderEpoch, Offset, bug,
    group_record::GroupRecord,
    records::{BatchBuilder, BatchOptions},
};
use tokio::sync::oneshot;

use super::{committed_offsets::Appended, uncommitted::Uncommitted, view::View};
use crate::partition::Partition;

/// How many groups, or pages of a group's offsets, are searched for what has expired before others have their turn.
const SEARCHES_AT_ONCE_MAX: usize = 16;

/// The groups, and who waits for what.
#[derive(Debug)]
pub(crate) struct Term {
    partition: Arc<Partition>,
    view: Arc<View>,
    leader_epoch: LeaderEpoch,
    groups: Groups,
    uncommitted: Uncommitted,
    /// What was appended, isn't in the view yet, and is waited for.
    writes: VecDeque<Appending>,
    commit_timeout: Duration,
    /// Where the log ends.
    end: Offset,
    /// Up to where the view has it.
    applied: Offset,
    clients: BTreeMap<Ticket, oneshot::Sender<Response>>,
    last_ticket: Ticket,
    fault: Option<store::Error>,
}

/// A write on its way to the replicas.
#[derive(Debug)]
struct Appending {
    write: Write,
    /// Where the log ended with it.
    end: Offset,
    /// When those who wait for it are told that it takes too long. Later writes have more time.
    times_out_at: Duration,
}

impl Term {
    /// Begins: the groups are as the log has them up to there, and nobody else writes to it.
    pub(super) fn new(
        partition: Arc<Partition>,
        view: Arc<View>,
        leader_epoch: LeaderEpoch,
        groups: Groups,
        end: Offset,
        commit_timeout: Duration,
    ) -> Self {
        Self {
            partition,
            view,
            leader_epoch,
            groups,
            uncommitted: Uncommitted::default(),
            writes: VecDeque::new(),
            commit_timeout,
            end,
            applied: end,
            clients: BTreeMap::new(),
            last_ticket: Ticket(0),
            fault: None,
        }
    }

    /// The one in which the broker leads the partition.
    pub(super) fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    /// The groups, for questions that change nothing and wait for nothing.
    pub(crate) fn groups(&mut self) -> &mut Groups {
        &mut self.groups
    }

    /// What is committed: below the high watermark, whatever else was appended.
    pub(crate) fn view(&self) -> &Arc<View> {
        &self.view
    }

    /// When there is something to do, counted as [`Now::elapsed`] is.
    pub(super) fn deadline(&self) -> Duration {
        let timeout = self.writes.front().map(|appending| appending.times_out_at);
        let deadline = self.groups.deadline();
        match self.fault {
            Some(_) => Duration::ZERO,
            None => timeout.map_or(deadline, |timeout| timeout.min(deadline)),
        }
    }

    /// Has the groups answer a request, now or later.
    pub(super) fn ask(
        &mut self,
        now: Now,
        request: impl FnOnce(&mut Groups, Ticket, &Appended<'_>) -> Effects,
    ) -> oneshot::Receiver<Response> {
        let (client, answer) = oneshot::channel();
        self.last_ticket.0 += 1;
        let ticket = self.last_ticket;
        self.clients.insert(ticket, client);
        let offsets = Appended::new(&self.view, &self.uncommitted);
        let effects = request(&mut self.groups, ticket, &offsets);
        match offsets.finish() {
            Ok(()) => self.settle(effects, now),
            // What was decided may be wrong. The term ends with that.
            Err(fault) => self.fault = Some(fault),
        }
        answer
    }

    /// The view has everything up to there.
    pub(super) fn applied(&mut self, end: Offset, now: Now) {
        self.applied = end;
        self.uncommitted.applied(end);
        self.settle(Effects::default(), now);
    }

    /// Does all that is due.
    pub(super) fn time_passed(&mut self, now: Now) -> Result<(), store::Error> {
        if let Some(fault) = self.fault.take() {
            return Err(fault);
        }
        while self.writes.front().is_some_and(|first| first.times_out_at <= now.elapsed)
            && let Some(late) = self.writes.pop_front()
        {
            let effects = self.groups.timed_out(late.write, now);
            self.settle(effects, now);
        }
        // Members first. What is found to have expired then is little at a time: others have their turn in between.
        let mut searches = 0;
        while self.groups.deadline() <= now.elapsed && searches < SEARCHES_AT_ONCE_MAX {
            searches += usize::from(!self.groups.is_member_due(now.elapsed));
            let offsets = Appended::new(&self.view, &self.uncommitted);
            let effects = self.groups.time_passed(&offsets, now);
            offsets.finish()?;
            self.settle(effects, now);
        }
        Ok(())
    }

    /// Ends: whoever waits has to look for another coordinator.
    pub(super) fn end(mut self) {
        let writes = std::mem::take(&mut self.writes).into_iter().map(|appending| appending.write);
        for answer in self.groups.resign(writes) {
            reply(&mut self.clients, answer);
        }
    }

    /// Sends, appends, and does what follows from that.
    fn settle(&mut self, effects: Effects, now: Now) {
        let mut next = Some(effects);
        while let Some(Effects { answers, write }) = next {
            for answer in answers {
                reply(&mut self.clients, answer);
            }
            let refused = write.and_then(|write| self.append(write, now));
            next = refused.or_else(|| self.next_committed(now));
        }
    }

    /// Appends records. Returns what follows if the log doesn't take them.
    fn append(&mut self, write: Write, now: Now) -> Option<Effects> {
        if !write.records.is_empty() {
            let bytes_max = self.partition.batch_bytes_max();
            let appended = match write.is_divisible {
                true => parts(&write.records, bytes_max / 2)
                    .try_for_each(|part| self.append_batch(part, bytes_max, now)),
                false => self.append_batch(&write.records, bytes_max, now),
            };
            match appended {
                Ok(()) => self.groups.appended(&write),
                Err(error) => return Some(self.groups.refused(write, error, now)),
            }
        }
        let times_out_at = now.elapsed + self.commit_timeout;
        self.writes.push_back(Appending { write, end: self.end, times_out_at });
        None
    }

    fn append_batch(
        &mut self,
        records: &[GroupRecord],
        bytes_max: usize,
        now: Now,
    ) -> Result<(), ErrorCode> {
        let batch = batch_of(records, now, bytes_max)?;
        self.end = self.partition.append_in_epoch(self.leader_epoch, batch, now.timestamp)?;
        self.uncommitted.appended(records, self.end);
        Ok(())
    }

    /// What follows from the first write that is committed by now.
    fn next_committed(&mut self, now: Now) -> Option<Effects> {
        let first = self.writes.front()?;
        if first.end > self.applied && !bug!(OffsetCommitAckBeforeReplication) {
            return None;
        }
        let Appending { write, .. } = self.writes.pop_front()?;
        Some(self.groups.committed(write, now))
    }
}

fn reply(clients: &mut BTreeMap<Ticket, oneshot::Sender<Response>>, answer: Answer) {
    let client = clients.remove(&answer.ticket).expect("everybody is answered once");
    // Who has gone doesn't hear it.
    let _heard = client.send(answer.response);
}

/// Records in their order, in parts of about so many bytes.
fn parts(records: &[GroupRecord], bytes: usize) -> impl Iterator<Item = &[GroupRecord]> {
    let mut rest = records;
    std::iter::from_fn(move || {
        let mut size = 0;
        let mut fits = |record: &GroupRecord| {
            let (key, value) = record.to_bytes();
            size += key.len() + value.map_or(0, |value| value.len());
            size <= bytes
        };
        // One alone is a part in any case.
        let count = rest.iter().take_while(|record| fits(record)).count().max(1).min(rest.len());
        let part = rest.split_off(..count)?;
        (!part.is_empty()).then_some(part)
    })
}

/// Errors: MESSAGE_TOO_LARGE, before it takes much more memory than that. A short request may name one long group for
/// each of many partitions.
fn batch_of(records: &[GroupRecord], now: Now, bytes_max: usize) -> Result<BytesMut, ErrorCode> {
    let mut batch = BatchBuilder::new();
    for record in records {
        if batch.size_in_bytes() > bytes_max {
            return Err(ErrorCode::MessageTooLarge);
        }
        let (key, value) = record.to_bytes();
        batch.append(now.timestamp, Some(&key), value.as_deref(), &[]);
    }
    Ok(BytesMut::from(batch.finish(&BatchOptions::default())))
}
