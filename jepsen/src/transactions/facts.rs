//! Indexes a history for the checkers, and reports the events that make it malformed.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use super::history::{
    Event, EventIndex, Group, History, Outcome, Reader, Source, TransactionNumber,
};
use super::transaction::Transaction;
use super::verdict::{Anomaly, Report};
use crate::op::{Key, Offset, Record, Value};

/// The send of a value, and what became of it.
pub(super) struct Write {
    pub event: EventIndex,
    pub key: Key,
    pub value: Value,
    /// An index into [`Facts::transactions`]; `None` for a plain send.
    pub transaction: Option<usize>,
    pub source: Option<Source>,
    pub acknowledged: Option<EventIndex>,
    pub first_read: Option<EventIndex>,
    /// Its offset in the final read.
    pub final_offset: Option<Offset>,
}

/// A value that a poll or final read returned, or that a send names as its source.
pub(super) struct Read {
    pub event: EventIndex,
    pub key: Key,
    pub value: Value,
    /// The reader, as an index into [`Facts::transactions`].
    pub transaction: Option<usize>,
    /// An index into [`Facts::writes`]; `None` if the value had not been sent.
    pub write: Option<usize>,
}

pub(super) struct FinalRead {
    pub event: EventIndex,
    /// Sorted by offset, even if the read was not.
    pub records: Vec<Record>,
}

#[derive(Default)]
pub(super) struct Facts<'h> {
    pub events: &'h [Event],
    pub transactions: Vec<Transaction<'h>>,
    pub writes: Vec<Write>,
    pub reads: Vec<Read>,
    pub final_reads: BTreeMap<Key, FinalRead>,
    pub final_offsets: BTreeMap<(Group, Key), (EventIndex, Option<Offset>)>,
    pub pipelines: BTreeMap<(Group, Key), EventIndex>,
    by_number: BTreeMap<TransactionNumber, usize>,
    by_value: BTreeMap<(Key, Value), usize>,
}

impl<'h> Facts<'h> {
    pub(super) fn of(history: &'h History, report: &mut Report<'_>) -> Self {
        let events = history.events();
        let mut facts = Self { events, ..Self::default() };
        // Evidence is judged by the outcomes of its transactions, so it comes last.
        let (evidence, steps): (Vec<_>, Vec<_>) = events
            .iter()
            .enumerate()
            .partition(|(_, event)| matches!(event, Event::LateEnd { .. }));
        for (index, event) in steps.into_iter().chain(evidence) {
            if let Err(reason) = facts.apply(index, event) {
                report.add(Anomaly::Malformed, reason.to_owned(), [index]);
            }
        }
        facts.check_complete(report);
        facts
    }

    pub(super) fn write_of(&self, key: Key, value: Value) -> Option<&Write> {
        self.by_value.get(&(key, value)).map(|&write| &self.writes[write])
    }

    pub(super) fn writer(&self, write: &Write) -> Option<&Transaction<'h>> {
        write.transaction.map(|transaction| &self.transactions[transaction])
    }

    pub(super) fn writes_of(&self, transaction: &Transaction<'_>) -> impl Iterator<Item = &Write> {
        transaction.writes.iter().map(|&write| &self.writes[write])
    }

    /// The final read that lacks a value. `None` if it has the value, or if there is no such read.
    pub(super) fn missing_from(&self, write: &Write) -> Option<EventIndex> {
        let read = self.final_reads.get(&write.key)?;
        write.final_offset.is_none().then_some(read.event)
    }

    fn apply(&mut self, index: EventIndex, event: &'h Event) -> Result<(), &'static str> {
        match *event {
            Event::Begin { transaction: number, process, ref transactional_id, protocol } => {
                let position = self.transactions.len();
                insert_new(&mut self.by_number, number, position, "the transaction began before")?;
                self.transactions.push(Transaction {
                    number,
                    process,
                    transactional_id,
                    protocol,
                    begin: index,
                    commit_request: None,
                    end: None,
                    writes: Vec::new(),
                    offsets: BTreeMap::new(),
                    first_read: None,
                    late_commit: None,
                    late_abort: None,
                });
            }
            Event::Send { transaction, key, value, source } => {
                let transaction = Some(self.still_sending(transaction)?);
                self.add_write(index, key, value, transaction, source)?;
                if let Some(source) = source {
                    self.add_read(index, source.key, source.value, transaction);
                }
            }
            Event::PlainSend { key, value } => self.add_write(index, key, value, None, None)?,
            Event::Acknowledge { key, value, .. } => {
                let &write = self.by_value.get(&(key, value)).ok_or("the value was not sent")?;
                self.writes[write].acknowledged.get_or_insert(index);
            }
            Event::SendOffset { transaction, group, key, offset } => {
                let transaction = self.still_sending(transaction)?;
                let offsets = &mut self.transactions[transaction].offsets;
                offsets.entry((group, key)).or_default().push((index, offset));
            }
            Event::RequestCommit { transaction } => {
                let transaction = self.still_open(transaction)?;
                self.transactions[transaction].commit_request.get_or_insert(index);
            }
            Event::End { transaction, outcome } => {
                let transaction = self.still_open(transaction)?;
                let transaction = &mut self.transactions[transaction];
                if outcome == Outcome::Committed && transaction.commit_request.is_none() {
                    return Err("the transaction requested no commit");
                }
                transaction.end = Some((index, outcome));
            }
            Event::Poll { reader, key, ref records, .. } => {
                let transaction = match reader {
                    Reader::Transaction(transaction) => Some(self.still_open(transaction)?),
                    Reader::Process(_) => None,
                };
                for record in records {
                    self.add_read(index, key, record.value, transaction);
                }
            }
            Event::FetchOffset { .. } => {}
            Event::Pipeline { group, key } => {
                self.pipelines.entry((group, key)).or_insert(index);
            }
            Event::FinalRead { key, ref records } => self.add_final_read(index, key, records)?,
            Event::FinalOffset { group, key, offset } => {
                let repeated = "the group already has a final offset of the key";
                insert_new(&mut self.final_offsets, (group, key), (index, offset), repeated)?;
            }
            Event::LateEnd { transaction, meant_for, committed } => {
                let (ended, meant_for) = (self.begun(transaction)?, self.begun(meant_for)?);
                self.transactions[ended]
                    .check_late_end(&self.transactions[meant_for], committed)?;
                let ended = &mut self.transactions[ended];
                let late = if committed { &mut ended.late_commit } else { &mut ended.late_abort };
                late.get_or_insert(index);
            }
        }
        Ok(())
    }

    fn begun(&self, number: TransactionNumber) -> Result<usize, &'static str> {
        self.by_number.get(&number).copied().ok_or("the transaction has not begun")
    }

    fn still_open(&self, number: TransactionNumber) -> Result<usize, &'static str> {
        let transaction = self.begun(number)?;
        match self.transactions[transaction].end {
            None => Ok(transaction),
            Some(_) => Err("the transaction has ended"),
        }
    }

    fn still_sending(&self, number: TransactionNumber) -> Result<usize, &'static str> {
        let transaction = self.still_open(number)?;
        match self.transactions[transaction].commit_request {
            None => Ok(transaction),
            Some(_) => Err("the transaction has requested its commit"),
        }
    }

    fn add_write(
        &mut self,
        event: EventIndex,
        key: Key,
        value: Value,
        transaction: Option<usize>,
        source: Option<Source>,
    ) -> Result<(), &'static str> {
        let write = self.writes.len();
        insert_new(&mut self.by_value, (key, value), write, "the value was sent before")?;
        self.writes.push(Write {
            event,
            key,
            value,
            transaction,
            source,
            acknowledged: None,
            first_read: None,
            final_offset: None,
        });
        if let Some(transaction) = transaction {
            self.transactions[transaction].writes.push(write);
        }
        Ok(())
    }

    /// Returns the write of the value, if it has been sent.
    fn add_read(
        &mut self,
        event: EventIndex,
        key: Key,
        value: Value,
        transaction: Option<usize>,
    ) -> Option<&mut Write> {
        let write = self.by_value.get(&(key, value)).copied();
        self.reads.push(Read { event, key, value, transaction, write });
        let write = &mut self.writes[write?];
        write.first_read.get_or_insert(event);
        if let Some(writer) = write.transaction {
            self.transactions[writer].first_read.get_or_insert(event);
        }
        Some(write)
    }

    fn add_final_read(
        &mut self,
        event: EventIndex,
        key: Key,
        records: &[Record],
    ) -> Result<(), &'static str> {
        let mut sorted = records.to_vec();
        sorted.sort_by_key(|record| record.offset);
        let read = FinalRead { event, records: sorted };
        insert_new(&mut self.final_reads, key, read, "the key already has a final read")?;
        for record in records {
            if let Some(write) = self.add_read(event, key, record.value, None) {
                write.final_offset.get_or_insert(record.offset);
            }
        }
        Ok(())
    }

    /// Reports the missing events without which a checker would pass for lack of evidence.
    fn check_complete(&self, report: &mut Report<'_>) {
        if self.transactions.is_empty() {
            report.add(Anomaly::EmptyHistory, "no transaction began".to_owned(), []);
        }
        // Each missing event, with the first one that needs it.
        let (mut reads, mut offsets, mut pipelines) =
            (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        for write in &self.writes {
            if !self.final_reads.contains_key(&write.key) {
                reads.entry(write.key).or_insert(write.event);
            }
            if let Some(Source { group, key, .. }) = write.source
                && !self.pipelines.contains_key(&(group, key))
            {
                pipelines.entry((group, key)).or_insert(write.event);
            }
        }
        for (index, event) in self.events.iter().enumerate() {
            if let Event::SendOffset { group, key, .. } | Event::Pipeline { group, key } = *event
                && !self.final_offsets.contains_key(&(group, key))
            {
                offsets.entry((group, key)).or_insert(index);
            }
        }
        for (key, event) in reads {
            report.add(Anomaly::Malformed, format!("key {key} has no final read"), [event]);
        }
        for ((group, key), event) in offsets {
            let description = format!("group {group} has no final offset of key {key}");
            report.add(Anomaly::Malformed, description, [event]);
        }
        for ((group, key), event) in pipelines {
            let description = format!("group {group} declared no pipeline from key {key}");
            report.add(Anomaly::Malformed, description, [event]);
        }
    }
}

/// Inserts a value, or fails with `repeated` and keeps the old one.
fn insert_new<K: Ord, V>(
    map: &mut BTreeMap<K, V>,
    key: K,
    value: V,
    repeated: &'static str,
) -> Result<(), &'static str> {
    let Entry::Vacant(entry) = map.entry(key) else { return Err(repeated) };
    entry.insert(value);
    Ok(())
}
