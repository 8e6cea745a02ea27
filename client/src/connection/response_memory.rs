//! Lets a node count the large responses of its own connections towards a memory budget. Not public API.

use std::{fmt::Debug, sync::Arc};

use bytes::Bytes;
use futures_util::future::BoxFuture;

use super::Connection;

/// A budget for the responses that several connections receive.
#[doc(hidden)]
pub trait ResponseMemory: Debug + Send + Sync {
    /// Called with a response's size, before its body is read. The connection waits for the future,
    /// and drops its output with the last reference to the response. `None` if it need not count.
    fn reserve(&self, bytes: usize) -> Option<BoxFuture<'static, Box<dyn Send>>>;
}

impl Connection {
    /// Makes the responses to later requests wait for `memory`. Only the first call has an effect.
    #[doc(hidden)]
    pub fn count_responses_towards(&self, memory: Arc<dyn ResponseMemory>) {
        self.shared.state.response_memory.get_or_init(|| memory);
    }
}

/// A response that keeps its reservation until all slices of it are dropped.
pub(super) fn holding(frame: Bytes, reservation: Box<dyn Send>) -> Bytes {
    Bytes::from_owner(ReservedFrame { frame, _reservation: reservation })
}

struct ReservedFrame {
    frame: Bytes,
    _reservation: Box<dyn Send>,
}

impl AsRef<[u8]> for ReservedFrame {
    fn as_ref(&self) -> &[u8] {
        &self.frame
    }
}
