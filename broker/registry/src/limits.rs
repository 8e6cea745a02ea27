//! The limits on untrusted schemas, and on the work of one request.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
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

/// The number of schemas that one refers to, directly or through others.
pub const REFERENCES_MAX: usize = 100;

/// The size of a subject, and of a full name in a schema.
pub(crate) const NAME_BYTES_MAX: usize = 512;

/// The nesting of a text, and of types that refer to each other. It bounds the stack.
const DEPTH_MAX: usize = 128;

/// The work on one schema, or on one pair of schemas. A step compares two types, or parses [`BYTES_PER_STEP`] bytes.
const STEPS_MAX: usize = 1 << 20;
pub(crate) const BYTES_PER_STEP: usize = 32;

/// The work of one request on all versions of a subject.
const REQUEST_STEPS_MAX: usize = 64 * STEPS_MAX;

/// The work of one decision. The caller keeps a clone, to cancel it from another thread.
#[derive(Clone, Debug, Default)]
pub struct Work(Arc<Progress>);

#[derive(Debug, Default)]
struct Progress {
    steps: AtomicUsize,
    is_cancelled: AtomicBool,
}

impl Work {
    /// Makes the decision fail at its next step.
    pub fn cancel(&self) {
        self.0.is_cancelled.store(true, Ordering::Relaxed);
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
        let progress = &self.work.0;
        require!(
            !progress.is_cancelled.load(Ordering::Relaxed),
            Timeout,
            "the request was cancelled"
        );

        self.steps.update(|spent| spent.saturating_add(steps));
        require!(
            self.steps.get() <= STEPS_MAX,
            TooLarge,
            "the schemas take too much work to check"
        );

        let total = progress.steps.fetch_add(steps, Ordering::Relaxed) + steps;
        require!(
            total <= REQUEST_STEPS_MAX,
            TooLarge,
            "the versions of the subject together take too much work to check; delete old ones"
        );
        Ok(())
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

/// The pairs of types that are compatible, or are being compared. The latter count as compatible, which ends a recursion.
#[derive(Default)]
pub(crate) struct Compared {
    pairs: RefCell<BTreeSet<[usize; 2]>>,
    in_order: RefCell<Vec<[usize; 2]>>,
}

impl Compared {
    pub(crate) fn once(&self, pair: [usize; 2], compare: impl FnOnce() -> Result) -> Result {
        if !self.pairs.borrow_mut().insert(pair) {
            return Ok(());
        }
        let position = self.in_order.borrow().len();
        self.in_order.borrow_mut().push(pair);
        compare().inspect_err(|_| {
            // The later results may have relied on this pair.
            for pair in self.in_order.borrow_mut().drain(position..) {
                self.pairs.borrow_mut().remove(&pair);
            }
        })
    }
}
