//! Listeners, connections and frames. Requests go to a [`Handler`]; this layer is independent of
//! the Kafka APIs.

mod address_rates;
mod arrival;
mod attachments;
mod connection;
mod connection_quotas;
mod creation_rate;
mod file_transfer;
mod frame_reader;
mod handler;
mod large_batches;
mod listener;
mod memory_budget;
mod read_reservation;
mod response;
mod response_writer;
mod size_classes;
mod socket_memory;
mod socket_server;

pub use attachments::{Attachments, Part};
pub use frame_reader::Frame;
pub use handler::{
    ConnectionContext, Handled, Handler, Handling, ListenerKind, LoginLimits, Outcome,
    StartedRequest,
};
pub use large_batches::{BatchTurn, LargeBatchMemory, LargeBatches};
pub use listener::Acceptor;
pub use memory_budget::{MemoryBudget, MemoryPermit};
pub use read_reservation::ReadReservation;
pub use response::{AnyResponse, EncodedResponse, ErrorCounts};
pub use size_classes::SizeClass;
pub use socket_memory::SocketMemory;
pub use socket_server::SocketServer;
