//! Properties of every message: it matches an independent implementation, and its decoding is
//! bounded.

mod bounded_decode;
mod consumer_protocol;
mod every_message;
pub(crate) mod generate;
mod header;
mod oracle;
mod stored;
