//! A reference model of a share-partition, with one entry for each record.

use std::{ops::Range, time::Duration};

use protocol::api::share_fetch::{ACKNOWLEDGE_RELEASE, ACKNOWLEDGE_RENEW};
use tokio::time::Instant;

use crate::workload::queue::{QueueSettings, UNFINISHED_MAX};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Available,
    Acquired { member: usize, until: Instant },
    BackingOff { until: Instant },
    Finished,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Record {
    state: State,
    deliveries: i16,
}

#[derive(Clone, Debug)]
pub(super) struct Model {
    settings: QueueSettings,
    records: Vec<Record>,
    batches: Vec<Range<usize>>,
}

impl Model {
    pub(super) fn new(settings: QueueSettings) -> Self {
        Self { settings, records: Vec::new(), batches: Vec::new() }
    }

    pub(super) fn append(&mut self, count: usize) {
        let offsets = self.records.len()..self.records.len() + count;
        self.records.resize(offsets.end, Record { state: State::Available, deliveries: 0 });
        self.batches.push(offsets);
    }

    /// The offsets that a fetch gets, with their delivery counts.
    pub(super) fn acquire(
        &mut self,
        member: usize,
        mut records_max: usize,
        mut is_exact: bool,
    ) -> Vec<(usize, i16)> {
        let (mut acquired, until) =
            (Vec::<(usize, i16)>::new(), Instant::now() + self.settings.lock);
        for batch in self.batches.clone() {
            if acquired.len() >= records_max {
                break;
            }
            // Both limits are rounded up to the end of a batch, unless they are exact.
            let had_room = self.has_room();
            for offset in batch.clone() {
                let Record { state: State::Available, deliveries } = self.records[offset] else {
                    continue;
                };
                let first = acquired.first().map_or(deliveries, |(_, count)| count - 1);
                if acquired.is_empty() && deliveries >= self.suspect_from() {
                    (records_max, is_exact) =
                        (records_max.min(self.isolated_size(offset, batch.len())), true);
                }
                if (first != deliveries && first.max(deliveries) >= self.suspect_from())
                    || (is_exact && acquired.len() >= records_max)
                    || (deliveries == 0 && !if is_exact { self.has_room() } else { had_room })
                {
                    return acquired;
                }
                let state = State::Acquired { member, until };
                self.records[offset] = Record { state, deliveries: deliveries + 1 };
                acquired.push((offset, deliveries + 1));
            }
        }
        acquired
    }

    fn has_room(&self) -> bool {
        let unfinished =
            self.records.iter().filter(|it| it.deliveries > 0 && it.state != State::Finished);
        unfinished.count() < UNFINISHED_MAX as usize
    }

    /// From this many failed deliveries on, records are delivered apart from others.
    fn suspect_from(&self) -> i16 {
        (self.settings.delivery_limit + 1) / 2
    }

    /// Half as many with each attempt, and one in the last.
    fn isolated_size(&self, offset: usize, batch_size: usize) -> usize {
        let record = self.records[offset];
        let together = self.records[offset..].iter().take_while(|it| **it == record).count();
        match self.settings.delivery_limit - record.deliveries {
            1 => 1,
            _ => (together.max(batch_size) >> (record.deliveries - self.suspect_from() + 1)).max(1),
        }
    }

    pub(super) fn held_by(&self, holder: usize) -> Vec<usize> {
        let is_held =
            |it: &Record| matches!(it.state, State::Acquired { member, .. } if member == holder);
        (0..self.records.len()).filter(|offset| is_held(&self.records[*offset])).collect()
    }

    pub(super) fn acknowledge(&mut self, member: usize, offset: usize, kind: i8) {
        self.records[offset].state = match kind {
            ACKNOWLEDGE_RELEASE => self.failed(offset, Instant::now()),
            ACKNOWLEDGE_RENEW => {
                State::Acquired { member, until: Instant::now() + self.settings.lock }
            }
            _ => State::Finished,
        };
    }

    fn failed(&self, offset: usize, at: Instant) -> State {
        match self.records[offset].deliveries {
            deliveries if deliveries >= self.settings.delivery_limit => State::Finished,
            _ if self.settings.backoff.is_zero() => State::Available,
            deliveries => {
                State::BackingOff { until: at + self.settings.backoff * (1 << (deliveries - 1)) }
            }
        }
    }

    /// Ends the first lock or back-off, if it is due within `time`. Returns its end.
    pub(super) fn expire_within(&mut self, time: Duration) -> Option<Instant> {
        let ends = self.records.iter().enumerate().filter_map(|(offset, it)| match it.state {
            State::Acquired { until, .. } | State::BackingOff { until } => Some((until, offset)),
            State::Available | State::Finished => None,
        });
        let (end, offset) = ends.min().filter(|(end, _)| *end < Instant::now() + time)?;
        self.records[offset].state = match self.records[offset].state {
            State::Acquired { .. } => self.failed(offset, end),
            _ => State::Available,
        };
        Some(end)
    }
}
