//! Transaction markers on their way from a transaction coordinator to the partitions.
//!
//! The [`MarkerSender`] runs on the coordinator's broker, and the [`MarkerWriter`] on each partition
//! leader. WriteTxnMarkers connects the two, unless they are the same broker. A deleted topic
//! takes no marker: the controller records the outcome, and the leader writes it after an undelete.

mod acknowledged;
mod outcomes;
mod restored;
mod sender;
mod writer;

pub(crate) use restored::OpenTransaction;
pub(crate) use sender::{EndedTransaction, MarkerSender};
pub(crate) use writer::MarkerWriter;
