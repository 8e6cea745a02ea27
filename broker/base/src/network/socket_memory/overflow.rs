//! Tells a connection's reader that its peer may be silent only because the kernel dropped packets.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

/// Whether a receive buffer has exceeded its limit, with no byte accepted since.
///
/// Such a buffer drops packets that its window had allowed, usually after a shrink. Their sender
/// doubles its retransmission interval until the buffer is read, and then still waits for its timer.
#[derive(Clone, Debug, Default)]
pub(in crate::network) struct ReceiveOverflow(Arc<AtomicBool>);

impl ReceiveOverflow {
    pub(in crate::network) fn set(&self, has_overflowed: bool) {
        self.0.store(has_overflowed, Ordering::Relaxed);
    }

    pub(in crate::network) fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}
