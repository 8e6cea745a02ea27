//! Records client operations as a well-formed history.
//!
//! A thread lives for the whole test, while a Jepsen process lives only as long as one producer and
//! one consumer. The recorder gives a thread a new process after each indeterminate operation. It
//! has no clock: callers pass the time.

use std::collections::BTreeMap;

use crate::check::{COMMIT_REQUEST, Guarantee, INCONCLUSIVE};
use crate::edn::{Edn, Name};
use crate::history::{History, HistoryError, growth};
use crate::op::{Action, Key, Kind, Mop, Offset, Op, Polled, Process};
use crate::share::{self, Delivery};

/// A worker of the test, numbered from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Thread(pub u64);

/// An invoked operation. It collects partial results, which are kept even if the operation fails or
/// is indeterminate.
#[derive(Debug)]
#[must_use = "an operation that is not completed is recorded as indeterminate"]
pub struct Pending {
    thread: Thread,
    process: u64,
    op: Op,
}

impl Pending {
    /// Records the offset of the send at `mop_index`.
    ///
    /// # Panics
    ///
    /// If that micro-operation is not a send.
    pub fn sent(&mut self, mop_index: usize, reported_offset: Offset) {
        let mop = self.op.action.mops_mut().get_mut(mop_index);
        let Some(Mop::Send { offset, .. }) = mop else {
            panic!("micro-operation {mop_index} is not a send")
        };
        *offset = Some(reported_offset);
    }

    /// Records the result of the poll at `mop_index`.
    ///
    /// # Panics
    ///
    /// If that micro-operation is not a poll.
    pub fn polled(&mut self, mop_index: usize, records: Polled) {
        let mop = self.op.action.mops_mut().get_mut(mop_index);
        let Some(Mop::Poll(polled)) = mop else {
            panic!("micro-operation {mop_index} is not a poll")
        };
        *polled = Some(records);
    }

    /// Records the latest offset of a key.
    ///
    /// # Panics
    ///
    /// If the operation is not [`Action::LatestOffsets`].
    pub fn latest(&mut self, key: Key, latest: Offset) {
        let Action::LatestOffsets(offsets) = &mut self.op.action else {
            panic!("expected a latest-offsets operation, got {}", self.op.action.name())
        };
        offsets.insert(key, Some(latest));
    }

    /// Records the value that a read of a register returned; `None` if the register is unset.
    ///
    /// # Panics
    ///
    /// If the operation is not an [`Action::register`].
    pub fn observed(&mut self, value: Option<i64>) {
        self.set_register_value(value.map_or(Edn::Nil, Edn::Int));
    }

    /// Records whether the creation or deletion of a topic changed anything. It did not if the
    /// response was `TOPIC_ALREADY_EXISTS` or `UNKNOWN_TOPIC_OR_PARTITION`.
    ///
    /// # Panics
    ///
    /// If the operation is not an [`Action::register`].
    pub fn applied(&mut self, applied: bool) {
        self.set_register_value(Edn::Bool(applied));
    }

    fn set_register_value(&mut self, result: Edn) {
        if let Action::Other { value: Edn::Vector(pair), .. } = &mut self.op.action
            && let [_, value] = &mut pair[..]
        {
            *value = result;
        } else {
            panic!("expected an operation on a register, got {}", self.op.action.name())
        }
    }

    /// Records the result of a share group member's poll.
    ///
    /// # Panics
    ///
    /// If the operation is not an [`Action::share_poll`].
    pub fn delivered(&mut self, deliveries: &[Delivery]) {
        match &mut self.op.action {
            Action::Other { f, value } if f.as_str() == share::POLL => {
                *value = share::deliveries_to_edn(deliveries);
            }
            other => panic!("expected a share-poll operation, got {}", other.name()),
        }
    }

    /// Records a rebalance that changed the assignment of these keys.
    pub fn rebalanced(&mut self, keys: Vec<Key>) {
        self.op.rebalance_log.push(keys);
    }

    /// Records the poll timeout, in milliseconds.
    pub fn poll_ms(&mut self, poll_ms: i64) {
        self.op.poll_ms = Some(poll_ms);
    }

    /// Records the error of a failed or indeterminate operation.
    pub fn error(&mut self, error: &str) {
        self.op.error = Some(Edn::String(error.to_owned()));
    }
}

/// Builds a history from invocations and completions.
#[derive(Debug)]
pub struct Recorder {
    concurrency: u64,
    ops: Vec<Op>,
    /// Each thread's current process.
    processes: BTreeMap<Thread, u64>,
    /// The index of each thread's open invocation.
    open: BTreeMap<Thread, usize>,
}

impl Recorder {
    /// Creates a recorder for threads `0..concurrency`.
    ///
    /// # Panics
    ///
    /// If `concurrency` is 0.
    #[must_use]
    pub fn new(concurrency: u64) -> Self {
        assert!(concurrency > 0, "concurrency must be at least 1");
        Self {
            concurrency,
            ops: Vec::new(),
            processes: (0..concurrency).map(|id| (Thread(id), id)).collect(),
            open: BTreeMap::new(),
        }
    }

    /// Records an invocation. If the thread still has an open operation, as after its client was
    /// killed, that one becomes indeterminate and the thread continues as a new process.
    ///
    /// # Panics
    ///
    /// If there is no such thread.
    pub fn invoke(&mut self, thread: Thread, time: i64, action: Action) -> Pending {
        if self.open.contains_key(&thread) {
            self.abandon(thread, time);
        }
        let process = *self.processes.get(&thread).expect("threads are numbered below concurrency");
        let index = self.push(time, Kind::Invoke, Process::Client(process), action);
        self.open.insert(thread, index);
        Pending { thread, process, op: self.ops[index].clone() }
    }

    /// Completes an operation that took effect.
    pub fn ok(&mut self, pending: Pending, time: i64) {
        self.complete(pending, time, Kind::Ok);
    }

    /// Completes an operation that definitely did not take effect. Once a request was sent, only a
    /// definite error response proves that.
    pub fn fail(&mut self, pending: Pending, time: i64) {
        self.complete(pending, time, Kind::Fail);
    }

    /// Completes an indeterminate operation. The thread becomes a new process, so the caller must
    /// replace its clients.
    pub fn info(&mut self, pending: Pending, time: i64) {
        self.complete(pending, time, Kind::Info);
    }

    /// Records a crash: the thread's clients are torn down and will be replaced.
    pub fn crash(&mut self, thread: Thread, time: i64) {
        let pending = self.invoke(thread, time, Action::Crash);
        self.info(pending, time);
    }

    /// Records a nemesis operation.
    ///
    /// # Panics
    ///
    /// If `f` is not a valid [`Name`].
    pub fn nemesis(&mut self, time: i64, f: &str, value: Edn) {
        let f = Name::new(f).expect("a nemesis function name must be a valid keyword");
        self.push(time, Kind::Info, Process::Nemesis, Action::Other { f, value });
    }

    /// Records that the test did not finish, as after an interruption or incomplete final reads.
    /// [`check`](crate::check) then never finds the history valid.
    pub fn inconclusive(&mut self, time: i64, reason: &str) {
        self.nemesis(time, INCONCLUSIVE, Edn::String(reason.to_owned()));
    }

    /// Declares that one consumer group consumes these keys with a guarantee, which
    /// [`check`](crate::check) then verifies.
    pub fn guarantee(&mut self, time: i64, guarantee: Guarantee, keys: &[Key]) {
        let keys = keys.iter().map(|key| Edn::Int(key.0)).collect();
        self.nemesis(time, guarantee.name(), Edn::Vector(keys));
    }

    /// Declares that one share group consumes these keys from the earliest offset, and gives each
    /// record at most `delivery_limit` attempts.
    pub fn share_group(&mut self, time: i64, keys: &[Key], delivery_limit: u16) {
        let group = share::Group { keys: keys.to_vec(), delivery_limit };
        self.nemesis(time, share::DECLARATION, group.to_edn());
    }

    /// Records that an open transaction is about to request its commit. [`check`](crate::check)
    /// then finds reads before that request, and writes that the transactional id did not fence.
    pub fn request_commit(&mut self, pending: &Pending, time: i64, transactional_id: &str) {
        let process = Edn::Int(pending.process.cast_signed());
        let value = Edn::Vector(vec![process, Edn::String(transactional_id.to_owned())]);
        self.nemesis(time, COMMIT_REQUEST, value);
    }

    /// Returns the history. Operations that are still open become indeterminate.
    ///
    /// # Errors
    ///
    /// [`HistoryError::SentTwice`] when the clients sent a value twice.
    pub fn finish(mut self, time: i64) -> Result<History, HistoryError> {
        while let Some((&thread, _)) = self.open.first_key_value() {
            self.abandon(thread, time);
        }
        History::new(self.ops)
    }

    fn push(&mut self, time: i64, kind: Kind, process: Process, action: Action) -> usize {
        let index = self.ops.len();
        self.ops.reserve(growth(&self.ops));
        self.ops.push(Op::new(index, time, kind, process, action));
        index
    }

    /// Completes an operation, unless its process was retired, which has completed it as
    /// indeterminate.
    fn complete(&mut self, pending: Pending, time: i64, kind: Kind) {
        let Pending { thread, process, mut op } = pending;
        if self.processes.get(&thread) != Some(&process) {
            return;
        }
        self.open.remove(&thread);
        (op.index, op.time, op.kind) = (self.ops.len(), time, kind);
        self.ops.reserve(growth(&self.ops));
        self.ops.push(op);
        if kind == Kind::Info {
            self.retire(thread);
        }
    }

    fn abandon(&mut self, thread: Thread, time: i64) {
        let Some(invocation) = self.open.remove(&thread) else { return };
        let mut op = self.ops[invocation].clone();
        (op.index, op.time, op.kind) = (self.ops.len(), time, Kind::Info);
        self.ops.reserve(growth(&self.ops));
        self.ops.push(op);
        self.retire(thread);
    }

    /// Gives the thread a new process: a process never continues after an indeterminate operation.
    fn retire(&mut self, thread: Thread) {
        let process = self.processes.get_mut(&thread).expect("the thread is registered");
        *process += self.concurrency;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::{Record, Value};

    const SEND: Mop = Mop::Send { key: Key(1), value: Value(7), offset: None };

    fn lines(recorder: Recorder) -> Vec<String> {
        recorder.finish(99).unwrap().ops().iter().map(ToString::to_string).collect()
    }

    #[test]
    fn completion_includes_partial_results() {
        let mut recorder = Recorder::new(2);
        let mut send = recorder.invoke(Thread(0), 5, Action::Send(vec![SEND]));
        let mut poll = recorder.invoke(Thread(1), 6, Action::Poll(vec![Mop::Poll(None)]));
        send.sent(0, Offset(3));
        recorder.ok(send, 8);
        poll.polled(0, [(Key(1), vec![Record { offset: Offset(3), value: Value(7) }])].into());
        poll.rebalanced(vec![Key(1), Key(2)]);
        poll.error("timed out");
        recorder.fail(poll, 9);
        assert_eq!(
            lines(recorder),
            [
                "{:index 0, :time 5, :type :invoke, :process 0, :f :send, :value [[:send 1 7]]}",
                "{:index 1, :time 6, :type :invoke, :process 1, :f :poll, :value [[:poll]]}",
                "{:index 2, :time 8, :type :ok, :process 0, :f :send, :value [[:send 1 [3 7]]]}",
                "{:index 3, :time 9, :type :fail, :process 1, :f :poll, \
                 :value [[:poll {1 [[3 7]]}]], :rebalance-log [{:keys [1 2]}], \
                 :error \"timed out\"}",
            ]
        );
    }

    #[test]
    fn indeterminate_operation_retires_the_process() {
        let mut recorder = Recorder::new(3);
        let send = recorder.invoke(Thread(1), 0, Action::Send(vec![SEND]));
        recorder.info(send, 1);
        recorder.crash(Thread(1), 2);
        let assign = Action::Assign { keys: vec![Key(1)], seek_to_beginning: true };
        let assign = recorder.invoke(Thread(1), 3, assign);
        recorder.ok(assign, 4);
        recorder.nemesis(5, "kill", Edn::Int(2));
        let history = recorder.finish(6).unwrap();
        let processes: Vec<Process> = history.ops().iter().map(|op| op.process).collect();
        let expected = [1, 1, 4, 4, 7, 7].map(Process::Client);
        assert_eq!((&processes[..6], processes[6]), (&expected[..], Process::Nemesis));
    }

    #[test]
    fn killed_client_is_indeterminate_and_its_late_completion_is_ignored() {
        let mut recorder = Recorder::new(1);
        let late = recorder.invoke(Thread(0), 0, Action::Send(vec![SEND]));
        let subscribe = recorder.invoke(Thread(0), 1, Action::Subscribe(vec![Key(1)]));
        recorder.ok(late, 2);
        recorder.ok(subscribe, 3);
        let _ = recorder.invoke(Thread(0), 4, Action::Poll(vec![Mop::Poll(None)]));
        let history = recorder.finish(5).unwrap();
        let actual: Vec<_> = history.ops().iter().map(|op| (op.kind, op.process)).collect();
        let (first, second) = (Process::Client(0), Process::Client(1));
        let expected = [
            (Kind::Invoke, first),
            (Kind::Info, first),
            (Kind::Invoke, second),
            (Kind::Ok, second),
            (Kind::Invoke, second),
            (Kind::Info, second),
        ];
        assert_eq!(actual, expected);
    }

    #[test]
    fn value_sent_twice_is_rejected() {
        let mut recorder = Recorder::new(2);
        let _ = recorder.invoke(Thread(0), 0, Action::Send(vec![SEND]));
        let _ = recorder.invoke(Thread(1), 0, Action::Send(vec![SEND]));
        let expected = HistoryError::SentTwice { key: Key(1), value: Value(7), index: 1 };
        assert_eq!(recorder.finish(1), Err(expected));
    }
}
