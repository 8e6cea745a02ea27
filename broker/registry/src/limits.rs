//! The limits on untrusted schemas, and on the work of one request.

use std::{
    cell::Cell,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};

use crate::error::{Result, require};

/// The size of a schema together with all that it refers to.
pub const SCHEMA_BYTES_MAX: usize = 1 << 20;

/// The size limit of a request's body, and of a batch of `_schemas`. Both hold a schema as an escaped string.
pub const BODY_BYTES_MAX: usize = 4 * SCHEMA_BYTES_MAX;

/// The size of a version's metadata and rules, which each later version inherits.
pub(crate) const METADATA_BYTES_MAX: usize = 256 << 10;

/// The size of a body without its schema. Unlike that string, the rest is parsed into a much larger tree.
pub(crate) const FIELDS_BYTES_MAX: usize = 2 * METADATA_BYTES_MAX;

/// The number of schemas that one refers to, directly or through others.
pub const REFERENCES_MAX: usize = 100;

/// The size of a subject, and of a full name in a schema.
pub(crate) const NAME_BYTES_MAX: usize = 512;

/// The nesting of a text, and of types that refer to each other. It bounds the stack.
const DEPTH_MAX: usize = 128;

/// The work on one schema, or on one pair of schemas. A step compares two types, or parses [`BYTES_PER_STEP`] bytes.
const STEPS_MAX: usize = 1 << 20;
pub(crate) const BYTES_PER_STEP: usize = 32;

/// The work of one request on all versions of a subject. A version with 1,000 columns takes about 30,000 steps.
const REQUEST_STEPS_MAX: usize = 256 * STEPS_MAX;

/// The work of a request that delays no other noticeably.
const BRIEF_STEPS_MAX: usize = STEPS_MAX / 8;

/// The work of one decision. The caller keeps a clone, to cancel it from another thread.
#[derive(Clone, Debug, Default)]
pub struct Work(Arc<Progress>);

#[derive(Debug, Default)]
struct Progress {
    steps: AtomicUsize,
    is_brief: bool,
    is_cancelled: AtomicBool,
}

impl Work {
    /// Enough for an ordinary request. If it [is exhausted](Self::is_exhausted), the decision means nothing, and the
    /// caller decides again with the default.
    pub fn brief() -> Self {
        Self(Arc::new(Progress { is_brief: true, ..Progress::default() }))
    }

    /// Makes the decision fail at its next step.
    pub fn cancel(&self) {
        self.0.is_cancelled.store(true, Ordering::Relaxed);
    }

    pub fn is_exhausted(&self) -> bool {
        let steps_max = if self.0.is_brief { BRIEF_STEPS_MAX } else { REQUEST_STEPS_MAX };
        self.0.steps.load(Ordering::Relaxed) > steps_max
    }

    /// Once it has failed, it fails for any number of steps, also for none.
    pub(crate) fn spend(&self, steps: usize) -> Result {
        let is_cancelled = self.0.is_cancelled.load(Ordering::Relaxed);
        require!(!is_cancelled, Timeout, "the request was cancelled");

        self.0.steps.fetch_add(steps, Ordering::Relaxed);
        require!(
            !self.is_exhausted(),
            TooLarge,
            "the versions together take too much work for one request"
        );
        Ok(())
    }
}

/// The work so far on one schema or one pair, as a part of its request's [`Work`].
#[derive(Default)]
pub(crate) struct Budget {
    work: Work,
    steps: Cell<usize>,
    depth: Cell<usize>,
}

impl Budget {
    pub(crate) fn new(work: &Work) -> Self {
        Self { work: work.clone(), steps: Cell::new(0), depth: Cell::new(0) }
    }

    /// Fails with `Timeout` if the request is cancelled, and with `TooLarge` at a limit. Neither is a verdict, so
    /// callers must pass both on.
    pub(crate) fn spend(&self, steps: usize) -> Result {
        self.steps.update(|spent| spent.saturating_add(steps));
        require!(
            self.steps.get() <= STEPS_MAX,
            TooLarge,
            "the schemas take too much work to check"
        );
        self.work.spend(steps)
    }

    pub(crate) fn nested<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<T> {
        // Printing indents the text of each level again.
        self.spend(1 + self.depth.get().pow(2) / 128)?;
        require!(
            self.depth.get() < DEPTH_MAX,
            TooLarge,
            "the schema is nested more than {DEPTH_MAX} levels deep"
        );
        self.depth.update(|depth| depth + 1);
        let result = work();
        self.depth.update(|depth| depth - 1);
        result
    }
}
