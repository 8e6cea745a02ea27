//! The limits on the work of decoding or encoding one record.

use prost_reflect::MessageDescriptor;

use crate::{
    failure::{Failure, too_deep},
    limits::DEPTH_MAX,
};

/// The fields that a record has. Each needs some memory, but may take only two bytes.
const FIELDS_MAX: usize = 1 << 21;

/// The fields that the messages of a record declare. An absent one takes time, but no bytes.
const DECLARED_FIELDS_MAX: usize = 1 << 24;

/// The work on one record so far.
#[derive(Debug, Default)]
pub(super) struct Budget {
    /// The nesting of the JSON.
    depth: usize,
    fields: usize,
    declared_fields: usize,
}

impl Budget {
    pub(super) fn enter(&mut self) -> Result<(), Failure> {
        self.depth += 1;
        if self.depth > DEPTH_MAX { Err(too_deep().into()) } else { Ok(()) }
    }

    pub(super) fn leave(&mut self) {
        self.depth -= 1;
    }

    pub(super) fn count_field(&mut self) -> Result<(), Failure> {
        self.fields += 1;
        check(self.fields, FIELDS_MAX, "fields")
    }

    pub(super) fn count_message(&mut self, message: &MessageDescriptor) -> Result<(), Failure> {
        self.declared_fields += message.fields().len();
        check(self.declared_fields, DECLARED_FIELDS_MAX, "fields, with the absent ones")
    }
}

fn check(count: usize, limit: usize, unit: &str) -> Result<(), Failure> {
    if count > limit {
        Err(format!("the record has more than {limit} {unit}").into())
    } else {
        Ok(())
    }
}
