//! Kafka's Java client and confluent-kafka, behind the adapters of `clients/transactions`, and the
//! ledger of the records that their `read_committed` consumers must return.

use super::site::{TIMEOUT, TOPIC};
use crate::clients::clients_python;
use crate::kafka::Kafka;
use crate::maven::FAST_START_OPTIONS;
use crate::python;
use crate::step::StepContext;
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::process::{ChildStdin, Command, Stdio};
use std::sync::mpsc;
use testkit::{Process, wait};

pub(super) const PARTITIONS: usize = 3;

/// A value is its id of 8 digits, repeated.
const VALUE_BYTES: usize = 10 << 10;

/// The records that a transaction sends to each partition. Two transactions exceed a segment.
const TRANSACTION_RECORDS: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Library {
    Java,
    ConfluentKafka,
}

pub(super) const LIBRARIES: [Library; 2] = [Library::Java, Library::ConfluentKafka];

impl Library {
    /// The adapter's command without its address. Fails with `Missing` without Python.
    fn command(self, context: &StepContext<'_>, kafka: &Kafka) -> Result<Command> {
        let sources = context.project.clients().join("transactions");
        if self == Self::ConfluentKafka {
            let python = clients_python(context.project)?;
            return Ok(python::program(&python, &sources, "with_confluent_kafka.py"));
        }
        let mut java = Command::new("java");
        java.args(FAST_START_OPTIONS).arg("-Dorg.slf4j.simpleLogger.defaultLogLevel=error");
        java.args(["-cp", kafka.class_path()]).arg(sources.join("TransactionAdapter.java"));
        Ok(java)
    }
}

/// The process is killed when this is dropped. `adapter.py` describes its requests.
#[derive(Debug)]
struct Adapter {
    _process: Process,
    input: ChildStdin,
    responses: mpsc::Receiver<String>,
}

impl Adapter {
    fn start(mut command: Command) -> Result<Self> {
        let mut process = Process::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
        let (input, output) = (process.stdin(), BufReader::new(process.stdout()));
        let (sender, responses) = mpsc::sync_channel(1);
        // The thread ends with the process.
        std::thread::spawn(move || {
            output.lines().map_while(Result::ok).all(|line| sender.send(line).is_ok())
        });
        Ok(Self { _process: process, input, responses })
    }

    fn call(&mut self, request: &Value) -> Result<Value> {
        self.input.write_all(format!("{request}\n").as_bytes())?;
        let mut response: Value = self.responses.recv_timeout(TIMEOUT)?.parse()?;
        response.get_mut("ok").map(Value::take).with_context(|| response.to_string())
    }
}

/// The producer of each library, and any consumers.
#[derive(Debug)]
pub(super) struct Clients(Vec<Adapter>);

impl Clients {
    pub(super) fn start(context: &StepContext<'_>, kafka: &Kafka, bootstrap: &str) -> Result<Self> {
        let mut clients = Self(Vec::new());
        for library in LIBRARIES {
            let mut command = library.command(context, kafka)?;
            command.arg(bootstrap).stderr(context.log.output()?);
            clients.0.push(Adapter::start(command)?);
        }
        for library in LIBRARIES {
            let options = json!({"transactional_id": format!("{library:?}")});
            clients.call(library, "producer", "open", options)?;
        }
        Ok(clients)
    }

    fn call(
        &mut self,
        library: Library,
        client: &str,
        op: &str,
        mut fields: Value,
    ) -> Result<Value> {
        (fields["client"], fields["op"]) = (client.into(), op.into());
        let response = self.0[library as usize].call(&fields);
        response.with_context(|| format!("{op} of the {library:?} client {client}"))
    }

    /// Begins a transaction, and sends its records. The ledger gets them if it is to commit.
    pub(super) fn begin(
        &mut self,
        library: Library,
        commits: bool,
        ledger: &mut Ledger,
    ) -> Result<()> {
        let mut records = Vec::new();
        for sent in 0..PARTITIONS * TRANSACTION_RECORDS {
            let partition = sent % PARTITIONS;
            let later_records = ((LIBRARIES.len() - library as usize) * TRANSACTION_RECORDS
                - sent / PARTITIONS
                - 1) as u64;
            ledger.last_id += 1;
            records.push(json!([partition, value(ledger.last_id)]));
            let entry = Entry { id: ledger.last_id, offset: None, later_records };
            ledger.partitions[partition].extend(commits.then_some(entry));
        }
        self.call(library, "producer", "begin", json!({}))?;
        let mut fields = json!({"topic": TOPIC});
        fields["records"] = records.into();
        self.call(library, "producer", "send", fields).map(drop)
    }

    pub(super) fn end(&mut self, library: Library, commits: bool) -> Result<()> {
        self.call(library, "producer", if commits { "commit" } else { "abort" }, json!({}))
            .map(drop)
    }

    /// Joins a group, which must start at the positions `next` of the ledger.
    pub(super) fn subscribe(
        &mut self,
        library: Library,
        group: &'static str,
        next: Positions,
    ) -> Result<Consumer> {
        let options = json!({"group": group, "topic": TOPIC, "isolation": "read_committed"});
        self.call(library, group, "open", options)?;
        Ok(Consumer { library, group, next })
    }

    /// Polls once, and compares the records with the ledger.
    pub(super) fn poll(&mut self, consumer: &mut Consumer, ledger: &mut Ledger) -> Result<()> {
        let Consumer { library, group, next } = consumer;
        let records = self.call(*library, group, "poll", json!({}))?;
        for (partition, offset, value) in
            serde_json::from_value::<Vec<(usize, u64, String)>>(records)?
        {
            let checked = ledger.check(partition, next[partition], offset, &value);
            checked.with_context(|| {
                format!("{group} read offset {offset} of partition {partition}")
            })?;
            next[partition] += 1;
        }
        Ok(())
    }

    /// Polls until the consumer has returned all committed records.
    pub(super) fn read_to_end(
        &mut self,
        consumer: &mut Consumer,
        ledger: &mut Ledger,
    ) -> Result<()> {
        let (group, ends) = (consumer.group, ledger.ends());
        let has_all = || self.poll(consumer, ledger).map(|()| consumer.next == ends);
        let waited = wait::until(format_args!("{group} has {ends:?} records"), TIMEOUT, has_all);
        waited.with_context(|| format!("{group} has {:?} records", consumer.next))
    }

    pub(super) fn close(&mut self, consumer: &Consumer) -> Result<()> {
        self.call(consumer.library, consumer.group, "close", json!({})).map(drop)
    }
}

/// An index into the ledger for each partition.
pub(super) type Positions = [usize; PARTITIONS];

#[derive(Debug)]
pub(super) struct Consumer {
    library: Library,
    group: &'static str,
    pub(super) next: Positions,
}

#[derive(Debug)]
struct Entry {
    id: u64,
    /// The offset at which the first consumer has read it.
    offset: Option<u64>,
    /// The records that follow it in its round and partition.
    later_records: u64,
}

/// The committed records of each partition, in order.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    partitions: [Vec<Entry>; PARTITIONS],
    last_id: u64,
}

impl Ledger {
    pub(super) fn ends(&self) -> Positions {
        self.partitions.each_ref().map(Vec::len)
    }

    pub(super) fn records(&self) -> usize {
        self.ends().iter().sum()
    }

    pub(super) fn bytes(&self) -> u64 {
        (self.records() * VALUE_BYTES) as u64
    }

    /// The positions of the first records from these offsets on. All records must have been read.
    pub(super) fn positions(&self, offset: impl Fn(usize) -> u64) -> Positions {
        std::array::from_fn(|at| {
            self.partitions[at].partition_point(|it| it.offset < Some(offset(at)))
        })
    }

    /// Keeps the transactions that a restore up to these offsets commits, and returns the new ends. A round's markers follow
    /// its records, and are too small to start a segment. So a transaction is kept if the log continues after its round's
    /// records.
    pub(super) fn truncate(&mut self, end: impl Fn(usize) -> u64) -> Positions {
        for (at, entries) in self.partitions.iter_mut().enumerate() {
            entries.retain(|it| {
                it.offset.is_some_and(|offset| offset + it.later_records + 1 < end(at))
            });
        }
        self.ends()
    }

    fn check(&mut self, partition: usize, position: usize, offset: u64, read: &str) -> Result<()> {
        let start = read.get(..8).unwrap_or(read);
        let entry = self.partitions[partition].get_mut(position);
        let entry =
            entry.with_context(|| format!("it has {start}.., after the last committed record"))?;
        ensure!(read == value(entry.id), "it has {start}.., not the record {}", entry.id);
        let first = *entry.offset.get_or_insert(offset);
        ensure!(first == offset, "the record {} was at offset {first} before", entry.id);
        Ok(())
    }
}

fn value(id: u64) -> String {
    format!("{id:08}").repeat(VALUE_BYTES / 8)
}

#[cfg(test)]
mod tests {
    use super::{Entry, Ledger, value};

    #[test]
    fn ledger_refuses_a_wrong_moved_or_surplus_record() {
        let mut ledger = Ledger::default();
        ledger.partitions[1].push(Entry { id: 7, offset: None, later_records: 0 });
        ledger.check(1, 0, 40, &value(7)).unwrap();
        assert!(ledger.check(1, 0, 40, &value(8)).is_err());
        assert!(ledger.check(1, 0, 41, &value(7)).is_err());
        assert!(ledger.check(1, 1, 41, &value(7)).is_err());
        assert_eq!([40, 41].map(|offset| ledger.positions(|_| offset)), [[0; 3], [0, 1, 0]]);
    }
}
