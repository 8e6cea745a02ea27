//! Listeners, connections and frames. Requests go to a [`Handler`]; this layer is independent of
//! the Kafka APIs.

mod address_rates;
mod attachments;
mod connection;
mod connection_quotas;
mod creation_rate;
mod file_transfer;
mod frame_reader;
mod handler;
mod listener;
mod memory_budget;
mod response;
mod response_writer;
mod socket_server;

pub(crate) use attachments::{Attachments, Part};
pub(crate) use frame_reader::Frame;
pub(crate) use handler::{
    ConnectionContext, Handler, Handling, ListenerKind, LoginLimits, Outcome,
};
pub(crate) use listener::Acceptor;
pub(crate) use memory_budget::{MemoryBudget, MemoryPermit};
pub(crate) use response::{EncodedResponse, ErrorCounts};
pub(crate) use socket_server::SocketServer;
