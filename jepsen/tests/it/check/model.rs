//! A model of a cluster under six workloads and periodic faults, optionally with a bug.

use std::collections::BTreeMap;

use jepsen::edn::Edn;
use jepsen::{
    Action, Guarantee, History, Key, Kind, Mop, Offset, Pending, Polled, Record, Recorder,
    RegisterOp, Thread, Value,
};

/// Thread `t` runs workload `t % WORKLOADS`, in the order of `jepsen::Workload`.
const WORKLOADS: u64 = 6;
const THREADS: u64 = 4 * WORKLOADS;
const KEYS_PER_WORKLOAD: i64 = 4;
const POLLED_MAX: usize = 100;
const FAULTS: [&str; 3] = ["kill", "partition", "pause"];

/// The effect of each fault's start on the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bug {
    /// The logs lose their last records.
    TruncatesLogs,
    /// The registers return to their values at the previous fault.
    RevertsRegisters,
}

#[derive(Clone)]
enum Request {
    Mops(Vec<Mop>),
    Register(RegisterOp, Key, Option<i64>),
}

struct Model {
    recorder: Recorder,
    random: u64,
    now: i64,
    is_faulty: bool,
    values: i64,
    logs: BTreeMap<Key, Vec<Value>>,
    /// By consumer and key. The consumer is a thread, or `None` for a group.
    positions: BTreeMap<(Option<Thread>, Key), usize>,
    registers: BTreeMap<Key, i64>,
}

/// A history of `operations` writes and reads, and the final reads.
pub(crate) fn history(seed: u64, operations: usize, bug: Option<Bug>) -> History {
    let mut model = Model {
        recorder: Recorder::new(THREADS),
        random: seed,
        now: 0,
        is_faulty: false,
        values: 0,
        logs: BTreeMap::new(),
        positions: BTreeMap::new(),
        registers: BTreeMap::new(),
    };
    model.recorder.guarantee(0, Guarantee::AtLeastOnce, &keys(1));
    model.recorder.guarantee(0, Guarantee::ExactlyOnce, &keys(2));
    let mut running = BTreeMap::new();
    for thread in (0..THREADS).map(Thread) {
        model.connect(thread);
        running.insert((model.latency(), thread), model.invoke(thread));
    }
    let (mut earlier_registers, mut faults) = (BTreeMap::new(), FAULTS.into_iter().cycle());
    let (period, mut fault) = ((operations / 12).max(20), "");
    for done in 0..operations {
        let Some(((now, thread), (pending, request))) = running.pop_first() else { break };
        model.now = now;
        if done % period == period / 2 {
            fault = faults.next().unwrap_or_default();
            let node = Edn::String(format!("node {}", 1 + model.below(3)));
            model.recorder.nemesis(now, &format!("start-{fault}"), node);
            model.is_faulty = true;
            match bug {
                Some(Bug::TruncatesLogs) => {
                    model
                        .logs
                        .values_mut()
                        .for_each(|log| log.truncate(log.len().saturating_sub(2)));
                }
                Some(Bug::RevertsRegisters) => {
                    std::mem::swap(&mut model.registers, &mut earlier_registers);
                }
                None => {}
            }
        } else if done % period == period / 2 + period / 10 {
            model.recorder.nemesis(now, &format!("stop-{fault}"), Edn::Nil);
            model.is_faulty = false;
        }
        model.complete(thread, pending, request);
        if done + running.len() + 1 < operations {
            running.insert((now + model.latency(), thread), model.invoke(thread));
        }
    }
    model.read_everything();
    model.recorder.finish(model.now).expect("values are unique")
}

fn keys(workload: u64) -> Vec<Key> {
    let first = workload.cast_signed() * KEYS_PER_WORKLOAD;
    (first..first + KEYS_PER_WORKLOAD).map(Key).collect()
}

fn offset(index: usize) -> Offset {
    Offset(i64::try_from(index).expect("logs are short"))
}

impl Model {
    /// A number below `bound`, from Knuth's linear congruential generator.
    fn below(&mut self, bound: i64) -> i64 {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.random >> 33).cast_signed() % bound
    }

    fn latency(&mut self) -> i64 {
        let factor = if self.is_faulty { 5 } else { 1 } * if self.below(30) == 0 { 8 } else { 1 };
        factor * (2_000_000 + self.below(8_000_000))
    }

    fn connect(&mut self, thread: Thread) {
        let action = match thread.0 % WORKLOADS {
            0 => Action::Assign { keys: keys(0), seek_to_beginning: false },
            workload @ (1 | 2) => Action::Subscribe(keys(workload)),
            _ => return,
        };
        let pending = self.recorder.invoke(thread, self.now, action);
        self.recorder.ok(pending, self.now);
    }

    fn key(&mut self, workload: u64) -> Key {
        Key(workload.cast_signed() * KEYS_PER_WORKLOAD + self.below(KEYS_PER_WORKLOAD))
    }

    fn value(&mut self) -> i64 {
        self.values += 1;
        self.values
    }

    fn mop(&mut self, workload: u64) -> Mop {
        match self.below(2) {
            0 => Mop::send(self.key(workload), Value(self.value())),
            _ => Mop::Poll(None),
        }
    }

    fn invoke(&mut self, thread: Thread) -> (Pending, Request) {
        let workload = thread.0 % WORKLOADS;
        let (key, value) = (self.key(workload), Some(self.value()));
        let request = match (workload, self.below(4)) {
            (0 | 1, _) => Request::Mops(vec![self.mop(workload)]),
            (2, last) => Request::Mops((0..=last).map(|_| self.mop(workload)).collect()),
            (3, 0 | 1) => Request::Register(RegisterOp::CommitOffset, key, value),
            (3, _) => Request::Register(RegisterOp::FetchOffset, key, None),
            (4, 0 | 1) => Request::Register(RegisterOp::AlterConfig, key, value),
            (4, 2) => Request::Register(RegisterOp::DescribeConfig, key, None),
            (4, _) => Request::Register(RegisterOp::ReadConfig, key, None),
            (_, 0 | 1) => Request::Register(RegisterOp::CreateTopic, key, None),
            _ => Request::Register(RegisterOp::DeleteTopic, key, None),
        };
        let action = match request.clone() {
            Request::Mops(mops) if workload == 2 => Action::Txn(mops),
            Request::Mops(mops) if mops[0] == Mop::Poll(None) => Action::Poll(mops),
            Request::Mops(mops) => Action::Send(mops),
            Request::Register(op, key, value) => Action::register(op, key, value),
        };
        (self.recorder.invoke(thread, self.now, action), request)
    }

    fn complete(&mut self, thread: Thread, mut pending: Pending, request: Request) {
        let (kind, takes_effect) = match self.below(10) {
            0 | 1 if self.is_faulty => (Kind::Fail, false),
            2 if self.is_faulty => (Kind::Info, self.below(2) == 0),
            _ => (Kind::Ok, true),
        };
        match request {
            _ if !takes_effect => pending.error("REQUEST_TIMED_OUT"),
            Request::Mops(mops) => self.apply_mops(thread, &mut pending, &mops, kind),
            Request::Register(_, key, Some(value)) => _ = self.registers.insert(key, value),
            Request::Register(RegisterOp::CreateTopic, key, _) => {
                pending.applied(self.registers.insert(key, 1).is_none());
            }
            Request::Register(RegisterOp::DeleteTopic, key, _) => {
                pending.applied(self.registers.remove(&key).is_some());
            }
            Request::Register(_, key, None) => pending.observed(self.registers.get(&key).copied()),
        }
        match kind {
            Kind::Ok => self.recorder.ok(pending, self.now),
            Kind::Fail => self.recorder.fail(pending, self.now),
            _ => {
                self.recorder.info(pending, self.now);
                self.connect(thread);
            }
        }
    }

    /// Applies the polls first, so that a transaction does not see its own records.
    fn apply_mops(&mut self, thread: Thread, pending: &mut Pending, mops: &[Mop], kind: Kind) {
        let workload = thread.0 % WORKLOADS;
        for at in (0..mops.len()).filter(|at| mops[*at] == Mop::Poll(None)) {
            pending.polled(at, self.poll((workload == 0).then_some(thread), &keys(workload)));
        }
        for (at, mop) in mops.iter().enumerate() {
            if let Mop::Send { key, value, .. } = *mop {
                let log = self.logs.entry(key).or_default();
                if kind == Kind::Ok {
                    pending.sent(at, offset(log.len()));
                }
                log.push(value);
            }
        }
    }

    fn poll(&mut self, consumer: Option<Thread>, keys: &[Key]) -> Polled {
        let mut polled = Polled::new();
        for key in keys {
            let log = self.logs.entry(*key).or_default();
            let position = self.positions.entry((consumer, *key)).or_default();
            let record = |index: usize| Record { offset: offset(index), value: log[index] };
            let records: Vec<_> = (*position..log.len()).take(POLLED_MAX).map(record).collect();
            *position += records.len();
            if !records.is_empty() {
                polled.insert(*key, records);
            }
        }
        polled
    }

    fn read_everything(&mut self) {
        let (thread, keys) = (Thread(0), [keys(0), keys(1), keys(2)].concat());
        self.positions.clear();
        self.recorder.crash(thread, self.now);
        let assign = Action::Assign { keys: keys.clone(), seek_to_beginning: true };
        let assign = self.recorder.invoke(thread, self.now, assign);
        self.recorder.ok(assign, self.now);
        loop {
            let polled = self.poll(Some(thread), &keys);
            if polled.is_empty() {
                return;
            }
            let mut poll =
                self.recorder.invoke(thread, self.now, Action::Poll(vec![Mop::Poll(None)]));
            poll.polled(0, polled);
            self.now += 2_000_000;
            self.recorder.ok(poll, self.now);
        }
    }
}
