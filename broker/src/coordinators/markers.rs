//! Transaction markers on their way from a transaction coordinator to the partitions.
//!
//! The [`MarkerSender`] runs on the coordinator's broker, and the [`MarkerWriter`] on each partition
//! leader. WriteTxnMarkers connects the two, unless they are the same broker.

mod acknowledged;
mod sender;
mod writer;

pub(crate) use sender::MarkerSender;
pub(crate) use writer::MarkerWriter;
