//! The limits on untrusted schemas, and on the work of one request.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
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

/// A step compares two types, or parses [`BYTES_PER_STEP`] bytes.
const STEPS_MAX: usize = 1 << 20;
pub(crate) const BYTES_PER_STEP: usize = 32;

/// The work of one request so far.
#[derive(Default)]
pub(crate) struct Budget {
    steps: Cell<usize>,
    depth: Cell<usize>,
}

impl Budget {
    pub(crate) fn spend(&self, steps: usize) -> Result {
        self.steps.update(|spent| spent.saturating_add(steps));
        require!(
            self.steps.get() <= STEPS_MAX,
            TooLarge,
            "the schemas take too much work to check"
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
