//! A model of Kafka's transactions and of three producers, which generates valid histories.
//!
//! Two producers send and poll at random. The third is a pipeline from [`INPUT`] to [`OUTPUT`].
//! Their steps interleave, and they crash at any point.

use std::collections::VecDeque;

use jepsen::transactions::{Event, History, Outcome, Protocol, Reader, Source, TransactionNumber};
use jepsen::{Key, Offset, Process, Record, Value};

use super::notation::GROUP;

const INPUT: usize = 0;
const OUTPUT: usize = 2;
const KEYS: usize = 3;
const PRODUCERS: usize = 3;
const PIPELINE: usize = 2;

/// Runs one step for each choice. In protocol 1, some EndTxn requests arrive a second time, late.
pub(super) fn run(choices: &[u32], protocol: Protocol) -> History {
    let mut kafka = Kafka::default();
    kafka.history.push(Event::Pipeline { group: GROUP, key: key(INPUT) });
    let mut producers: Vec<_> = (0..PRODUCERS).map(|id| Producer::new(id, id, protocol)).collect();
    for &choice in choices {
        let mut choice = Choice(choice as usize);
        match choice.below(PRODUCERS + 1) {
            PRODUCERS if choice.below(2) == 0 => {
                let (index, value) = (choice.below(KEYS), kafka.next_value());
                kafka.history.push(Event::PlainSend { key: key(index), value });
                kafka.append(index, value, None, true);
            }
            PRODUCERS => {
                let (index, from) = (choice.below(KEYS), choice.below(16));
                kafka.poll(Reader::Process(Process::Client(u64::MAX)), index, from, 8);
            }
            id => producers[id].step(&mut kafka, &mut choice),
        }
    }
    for producer in &mut producers {
        producer.crash(&mut kafka, &mut Choice(choices.len()));
    }
    for index in 0..KEYS {
        let records = kafka.read_committed(index, 0, usize::MAX);
        kafka.history.push(Event::FinalRead { key: key(index), records });
    }
    let offset = kafka.group_offset;
    kafka.history.push(Event::FinalOffset { group: GROUP, key: key(INPUT), offset });
    kafka.history
}

fn key(index: usize) -> Key {
    Key(index.try_into().unwrap())
}

fn offset(index: usize) -> Offset {
    Offset(index.try_into().unwrap())
}

/// A number from which several small decisions are taken.
struct Choice(usize);

impl Choice {
    fn below(&mut self, bound: usize) -> usize {
        let decision = self.0 % bound;
        self.0 /= bound;
        decision
    }
}

/// A transaction as the coordinator sees it. A late EndTxn splits a producer's into two.
#[derive(Default)]
struct Part {
    committed: Option<bool>,
    has_records: bool,
    group_offset: Option<Offset>,
}

#[derive(Default)]
struct Kafka {
    history: History,
    /// Each value with its part. Markers are left out: aborted records make enough gaps.
    logs: [Vec<(Value, Option<usize>)>; KEYS],
    parts: Vec<Part>,
    group_offset: Option<Offset>,
}

impl Kafka {
    fn next_value(&self) -> Value {
        Value(self.history.events().len().try_into().unwrap())
    }

    fn open(&mut self) -> usize {
        self.parts.push(Part::default());
        self.parts.len() - 1
    }

    fn is_empty(&self, part: usize) -> bool {
        !self.parts[part].has_records && self.parts[part].group_offset.is_none()
    }

    fn decide(&mut self, part: usize, committed: bool) {
        self.parts[part].committed = Some(committed);
        if committed {
            self.group_offset = self.parts[part].group_offset.or(self.group_offset);
        }
    }

    fn append(&mut self, index: usize, value: Value, part: Option<usize>, report_offset: bool) {
        let offset = report_offset.then(|| offset(self.logs[index].len()));
        self.logs[index].push((value, part));
        if let Some(part) = part {
            self.parts[part].has_records = true;
        }
        self.history.push(Event::Acknowledge { key: key(index), value, offset });
    }

    fn read_committed(&self, index: usize, from: usize, limit: usize) -> Vec<Record> {
        let entries = self.logs[index].iter().enumerate();
        let stable = entries.map_while(|(position, &(value, part))| {
            let committed = part.map_or(Some(true), |part| self.parts[part].committed)?;
            Some(committed.then(|| Record { offset: offset(position), value }))
        });
        stable.skip(from).flatten().take(limit).collect()
    }

    fn poll(&mut self, reader: Reader, index: usize, from: usize, limit: usize) -> Vec<Record> {
        let records = self.read_committed(index, from, limit);
        let (key, from) = (key(index), Some(offset(from)));
        self.history.push(Event::Poll { reader, key, from, records: records.clone() });
        records
    }
}

enum Step {
    Poll(usize),
    Send(usize, Option<Source>),
    SendOffset(Offset),
    RequestCommit,
    End { commit: bool },
}

struct Running {
    transaction: TransactionNumber,
    part: usize,
    steps: VecDeque<Step>,
    commit_requested: bool,
    /// The decision of the latest late EndTxn.
    late: Option<bool>,
}

struct Producer {
    id: usize,
    process: usize,
    protocol: Protocol,
    running: Option<Running>,
    /// The EndTxn of this process's previous transaction.
    previous: Option<(TransactionNumber, bool)>,
    /// The pipeline's position. It is fetched again after an abort or a crash.
    position: Option<Offset>,
}

impl Producer {
    fn new(id: usize, process: usize, protocol: Protocol) -> Self {
        Self { id, process, protocol, running: None, previous: None, position: None }
    }

    fn step(&mut self, kafka: &mut Kafka, choice: &mut Choice) {
        let Some(running) = &mut self.running else { return self.begin(kafka, choice) };
        let (transaction, part) = (running.transaction, running.part);
        match (choice.below(20), self.previous) {
            (0, _) => return self.crash(kafka, choice),
            (1..4, Some((meant_for, committed)))
                if self.protocol == Protocol::V1 && !kafka.is_empty(part) =>
            {
                kafka.decide(part, committed);
                kafka.history.push(Event::LateEnd { transaction, meant_for, committed });
                (running.part, running.late) = (kafka.open(), Some(committed));
                return;
            }
            _ => {}
        }
        match running.steps.pop_front().unwrap() {
            Step::Poll(index) => {
                let from = kafka.logs[index].len().saturating_sub(choice.below(12));
                kafka.poll(Reader::Transaction(transaction), index, from, 8);
            }
            Step::Send(index, source) => {
                let value = kafka.next_value();
                kafka.history.push(Event::Send { transaction, key: key(index), value, source });
                kafka.append(index, value, Some(part), choice.below(4) > 0);
            }
            Step::SendOffset(offset) => {
                let key = key(INPUT);
                kafka.history.push(Event::SendOffset { transaction, group: GROUP, key, offset });
                kafka.parts[part].group_offset = Some(offset);
            }
            Step::RequestCommit => {
                kafka.history.push(Event::RequestCommit { transaction });
                running.commit_requested = true;
            }
            // INVALID_TXN_STATE: the coordinator has ended the transaction the other way.
            Step::End { commit } if kafka.is_empty(part) && running.late == Some(!commit) => {
                self.crash(kafka, choice);
            }
            Step::End { commit } => {
                kafka.decide(part, commit);
                let outcome = if commit { Outcome::Committed } else { Outcome::Aborted };
                kafka.history.push(Event::End { transaction, outcome });
                (self.running, self.previous) = (None, Some((transaction, commit)));
                self.position = self.position.filter(|_| commit);
            }
        }
    }

    fn begin(&mut self, kafka: &mut Kafka, choice: &mut Choice) {
        let process = Process::Client(self.process as u64);
        let transaction = kafka.history.begin(process, &self.id.to_string(), self.protocol);
        let mut steps = if self.id == PIPELINE {
            self.transform(kafka, transaction, choice)
        } else {
            let steps = (0..=choice.below(5)).map(|_| match choice.below(4) {
                0 => Step::Poll(choice.below(KEYS)),
                _ => Step::Send(choice.below(KEYS), None),
            });
            steps.collect()
        };
        let commit = choice.below(4) > 0;
        steps.extend(commit.then_some(Step::RequestCommit));
        steps.push_back(Step::End { commit });
        let part = kafka.open();
        self.running =
            Some(Running { transaction, part, steps, commit_requested: false, late: None });
    }

    /// Polls the input, and returns the sends of its output and offset.
    fn transform(
        &mut self,
        kafka: &mut Kafka,
        transaction: TransactionNumber,
        choice: &mut Choice,
    ) -> VecDeque<Step> {
        if let (None, Some(offset)) = (self.position, kafka.group_offset) {
            kafka.history.push(Event::FetchOffset { group: GROUP, key: key(INPUT), offset });
            self.position = Some(offset);
        }
        let from = self.position.map_or(0, |position| position.0.try_into().unwrap());
        let records = kafka.poll(Reader::Transaction(transaction), INPUT, from, 3);
        let source = |record: &Record| Some(Source::new(GROUP, key(INPUT), record.value));
        let mut steps: VecDeque<_> =
            records.iter().map(|record| Step::Send(OUTPUT, source(record))).collect();
        if let Some(last) = records.last() {
            let next = Offset(last.offset.0 + 1);
            steps.insert(choice.below(steps.len() + 1), Step::SendOffset(next));
            self.position = Some(next);
        }
        steps
    }

    /// A requested commit may have reached the coordinator. Any other transaction is aborted.
    fn crash(&mut self, kafka: &mut Kafka, choice: &mut Choice) {
        if let Some(Running { transaction, part, commit_requested, .. }) = self.running {
            kafka.decide(part, commit_requested && choice.below(2) == 0);
            if choice.below(2) == 0 {
                kafka.history.push(Event::End { transaction, outcome: Outcome::Unknown });
            }
        }
        *self = Self::new(self.id, self.process + PRODUCERS, self.protocol);
    }
}
