//! Brokers and the controller as pure functions, whose steps are computed once.
//!
//! Millions of cluster states combine far fewer states of their processes. A cluster state therefore
//! holds only pointers, and most of its steps are table lookups.

use std::{
    fmt::{self, Debug},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash, Hasher},
    ops::Deref,
    rc::Rc,
};

use rustc_hash::{FxHashMap, FxHashSet};

use crate::message::Message;

/// A hash that stands for a value. Two of 100 million values collide with a probability of 0.03 %.
pub(crate) fn fingerprint(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

/// An immutable value that is compared by the fingerprint of its `Debug` text, so that production
/// types need no `Hash`.
#[derive(Clone)]
pub(crate) struct Shared<T>(Rc<(u64, T)>);

impl<T: Debug> Shared<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(Rc::new((fingerprint(format!("{value:?}")), value)))
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0.1
    }
}

impl<T> PartialEq for Shared<T> {
    fn eq(&self, other: &Self) -> bool {
        self.0.0 == other.0.0
    }
}

impl<T> Eq for Shared<T> {}

impl<T> Hash for Shared<T> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(self.0.0);
    }
}

impl<T> Debug for Shared<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0.0)
    }
}

/// A deterministic state machine. Its `Debug` text must show its whole state.
pub(crate) trait Process: Clone + Debug {
    type Event: Eq + Hash;

    /// Returns the message to send, if there is one.
    fn handle(&mut self, event: &Self::Event) -> Option<Message>;
}

/// A process's next state, and the message that it sent.
type Step<P> = (Shared<P>, Option<Shared<Message>>);

/// The steps that processes of one type have taken.
pub(crate) struct Steps<P: Process> {
    known: FxHashMap<(Shared<P>, P::Event), Step<P>>,
    /// Equal states share their memory.
    states: FxHashSet<Shared<P>>,
}

impl<P: Process> Default for Steps<P> {
    fn default() -> Self {
        Self { known: FxHashMap::default(), states: FxHashSet::default() }
    }
}

impl<P: Process> Steps<P> {
    /// Replaces `process` by its state after the event, and returns the message that it sent.
    pub(crate) fn take(
        &mut self,
        process: &mut Shared<P>,
        event: P::Event,
    ) -> Option<Shared<Message>> {
        let compute = |(before, event): &(Shared<P>, P::Event)| {
            let mut after = P::clone(before);
            let sent = after.handle(event).map(Shared::new);
            let after = Shared::new(after);
            self.states.insert(after.clone());
            (self.states.get(&after).cloned().unwrap_or(after), sent)
        };
        let (after, sent) = self.known.entry((process.clone(), event)).or_insert_with_key(compute);
        process.clone_from(after);
        sent.clone()
    }
}
