//! The limits on untrusted schemas and records.

/// The size of a schema together with all that it refers to.
pub(crate) const SCHEMA_BYTES_MAX: usize = 1 << 20;

/// The number of schemas that one refers to, directly or through others.
pub(crate) const REFERENCES_MAX: usize = 100;

/// The nesting of a schema's text, and of a value. It bounds recursion, and thus the stack.
pub(crate) const DEPTH_MAX: usize = 64;

/// The size of a key or value that is decoded, and of a JSON document that is encoded.
pub(crate) const INPUT_BYTES_MAX: usize = 8 << 20;

/// The size of the result. A few bytes of Avro can describe billions of nulls.
pub(crate) const OUTPUT_BYTES_MAX: usize = 32 << 20;
