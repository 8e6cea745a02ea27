//! Generates valid histories by simulating clients of correct logs, driven by a list of numbers.

use std::collections::BTreeMap;

use jepsen::edn::Edn;
use jepsen::{Action, History, Key, Mop, Offset, Pending, Polled, Record, Recorder, Thread, Value};

const THREADS: [Thread; 4] = [Thread(0), Thread(1), Thread(2), Thread(3)];
const KEYS: [Key; 3] = [Key(1), Key(2), Key(3)];

/// The number of values acknowledged in key 1, from offset 0, before the random steps.
pub(crate) const INITIAL_VALUES: i64 = 5;

/// A valid history, and the end offset of key 1.
#[derive(Debug, Clone)]
pub(crate) struct ValidHistory {
    pub(crate) history: History,
    pub(crate) end: Offset,
}

/// A thread's operation in progress.
enum InFlight {
    /// The sends from index `next` on are not appended yet.
    Sending {
        pending: Pending,
        mops: Vec<(Key, Value)>,
        next: usize,
    },
    Polling {
        pending: Pending,
        polls: usize,
    },
    LatestOffsets {
        pending: Pending,
    },
}

#[derive(Default)]
struct Client {
    in_flight: Option<InFlight>,
    positions: BTreeMap<Key, usize>,
}

struct World {
    recorder: Recorder,
    clients: BTreeMap<Thread, Client>,
    /// `None` is an offset gap.
    logs: BTreeMap<Key, Vec<Option<Value>>>,
    values: i64,
    time: i64,
    choices: usize,
}

/// Runs one step of some thread for each number, then polls everything.
pub(crate) fn run(numbers: &[usize]) -> ValidHistory {
    let mut world = World {
        recorder: Recorder::new(4),
        clients: THREADS.map(|thread| (thread, Client::default())).into(),
        logs: KEYS.map(|key| (key, Vec::new())).into(),
        values: 0,
        time: 0,
        choices: 0,
    };
    for _ in 0..INITIAL_VALUES {
        world.send(THREADS[0], &[KEYS[0]]);
        world.finish_in_flight(THREADS[0]);
    }
    for number in numbers {
        world.choices = *number;
        let thread = THREADS[world.choose(THREADS.len())];
        world.step(thread);
    }
    world.choices = 0;
    THREADS.into_iter().for_each(|thread| world.finish_in_flight(thread));
    THREADS.into_iter().for_each(|thread| world.poll_everything(thread));
    let end = offset(world.logs[&KEYS[0]].len());
    let history = world.recorder.finish(world.time).expect("generated values are unique");
    ValidHistory { history, end }
}

fn offset(index: usize) -> Offset {
    Offset(i64::try_from(index).expect("test logs are short"))
}

impl World {
    /// The next choice in `0..bound`.
    fn choose(&mut self, bound: usize) -> usize {
        let choice = self.choices % bound;
        self.choices /= bound;
        choice
    }

    fn now(&mut self) -> i64 {
        self.time += 10;
        self.time
    }

    fn client(&mut self, thread: Thread) -> &mut Client {
        self.clients.get_mut(&thread).expect("every thread has a client")
    }

    fn step(&mut self, thread: Thread) {
        match self.client(thread).in_flight.take() {
            None => self.invoke_random(thread),
            Some(InFlight::Sending { pending, mops, next }) => {
                self.continue_send(thread, pending, mops, next)
            }
            Some(InFlight::Polling { pending, polls }) => {
                self.complete_poll(thread, pending, polls)
            }
            Some(InFlight::LatestOffsets { pending }) => self.complete_latest_offsets(pending),
        }
    }

    fn invoke_random(&mut self, thread: Thread) {
        match self.choose(10) {
            0..4 => {
                let count = self.choose(3) + 1;
                let keys: Vec<Key> = (0..count).map(|_| KEYS[self.choose(3)]).collect();
                self.send(thread, &keys);
            }
            4..7 => self.poll(thread),
            7 => self.assign(thread),
            8 => self.invoke_latest_offsets(thread),
            _ => {
                let now = self.now();
                self.recorder.nemesis(now, "kill", Edn::Int(1));
                self.recorder.crash(thread, now);
                *self.client(thread) = Client::default();
            }
        }
    }

    fn send(&mut self, thread: Thread, keys: &[Key]) {
        let mops: Vec<_> = keys.iter().copied().zip((self.values..).map(Value)).collect();
        self.values = mops.last().map_or(self.values, |(_, value)| value.0 + 1);
        let sends = mops.iter().map(|(key, value)| Mop::send(*key, *value)).collect();
        let now = self.now();
        let pending = self.recorder.invoke(thread, now, Action::Send(sends));
        self.client(thread).in_flight = Some(InFlight::Sending { pending, mops, next: 0 });
    }

    /// Appends the next value or completes the send. A send can fail only before its first append.
    fn continue_send(
        &mut self,
        thread: Thread,
        mut pending: Pending,
        mops: Vec<(Key, Value)>,
        next: usize,
    ) {
        let now = self.now();
        match (self.choose(8), mops.get(next)) {
            (0, _) if next == 0 => self.recorder.fail(pending, now),
            (1, _) => {
                self.recorder.info(pending, now);
                *self.client(thread) = Client::default();
            }
            (_, None) => self.recorder.ok(pending, now),
            (_, Some(&(key, value))) => {
                if self.choose(5) == 4 {
                    self.logs.get_mut(&key).unwrap().push(None);
                }
                let log = self.logs.get_mut(&key).unwrap();
                let offset = offset(log.len());
                log.push(Some(value));
                // The client may never learn the offset.
                if self.choose(6) < 5 {
                    pending.sent(next, offset);
                }
                let in_flight = InFlight::Sending { pending, mops, next: next + 1 };
                self.client(thread).in_flight = Some(in_flight);
            }
        }
    }

    fn poll(&mut self, thread: Thread) {
        let polls = self.choose(2) + 1;
        let now = self.now();
        let action = Action::Poll(vec![Mop::Poll(None); polls]);
        let pending = self.recorder.invoke(thread, now, action);
        self.client(thread).in_flight = Some(InFlight::Polling { pending, polls });
    }

    /// Completes a poll. A poll that is not ok still returns records, which are polled again later.
    fn complete_poll(&mut self, thread: Thread, mut pending: Pending, polls: usize) {
        let before = self.clients[&thread].positions.clone();
        for index in 0..polls {
            let records_max = self.choose(4);
            let records = self.read_records(thread, records_max);
            pending.polled(index, records);
        }
        let now = self.now();
        match self.choose(6) {
            0 => {
                self.recorder.fail(pending, now);
                self.client(thread).positions = before;
            }
            1 => {
                self.recorder.info(pending, now);
                *self.client(thread) = Client::default();
            }
            _ => self.recorder.ok(pending, now),
        }
    }

    /// Reads up to `records_max` records of each assigned key, from the thread's positions.
    fn read_records(&mut self, thread: Thread, records_max: usize) -> Polled {
        let Self { clients, logs, .. } = self;
        let mut polled = Polled::new();
        for (key, position) in &mut clients.get_mut(&thread).unwrap().positions {
            let records = polled.entry(*key).or_default();
            while let Some(entry) = logs[key].get(*position).filter(|_| records.len() < records_max)
            {
                let offset = offset(*position);
                records.extend(entry.map(|value| Record { offset, value }));
                *position += 1;
            }
        }
        polled
    }

    fn assign(&mut self, thread: Thread) {
        let chosen = self.choose(8);
        let keys: Vec<Key> =
            KEYS.into_iter().filter(|key| chosen & (1 << (key.0 - 1)) > 0).collect();
        let seek_to_beginning = self.choose(4) == 3;
        let now = self.now();
        let assign = Action::Assign { keys: keys.clone(), seek_to_beginning };
        let pending = self.recorder.invoke(thread, now, assign);
        self.recorder.ok(pending, now);
        let old = std::mem::take(&mut self.client(thread).positions);
        let position = |key| if seek_to_beginning { 0 } else { *old.get(&key).unwrap_or(&0) };
        let positions = keys.into_iter().map(|key| (key, position(key))).collect();
        self.client(thread).positions = positions;
    }

    fn invoke_latest_offsets(&mut self, thread: Thread) {
        let now = self.now();
        let unknown_offsets = KEYS.map(|key| (key, None)).into();
        let pending = self.recorder.invoke(thread, now, Action::LatestOffsets(unknown_offsets));
        self.client(thread).in_flight = Some(InFlight::LatestOffsets { pending });
    }

    fn complete_latest_offsets(&mut self, mut pending: Pending) {
        for (key, log) in &self.logs {
            pending.latest(*key, offset(log.len()));
        }
        let now = self.now();
        self.recorder.ok(pending, now);
    }

    /// Completes the thread's operation in progress successfully.
    fn finish_in_flight(&mut self, thread: Thread) {
        while self.clients[&thread].in_flight.is_some() {
            // This value selects no failure, no indeterminate outcome and no gap.
            self.choices = 2;
            self.step(thread);
        }
    }

    fn poll_everything(&mut self, thread: Thread) {
        let now = self.now();
        self.recorder.crash(thread, now);
        let assign = Action::Assign { keys: KEYS.to_vec(), seek_to_beginning: true };
        let pending = self.recorder.invoke(thread, now, assign);
        self.recorder.ok(pending, now);
        self.client(thread).positions = KEYS.map(|key| (key, 0)).into();
        loop {
            let now = self.now();
            let action = Action::Poll(vec![Mop::Poll(None)]);
            let mut pending = self.recorder.invoke(thread, now, action);
            let records = self.read_records(thread, 7);
            let done = records.values().all(Vec::is_empty);
            pending.polled(0, records);
            self.recorder.ok(pending, now);
            if done {
                return;
            }
        }
    }
}
