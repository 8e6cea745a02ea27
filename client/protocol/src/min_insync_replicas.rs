//! The effective minimum ISR, shared by the controller and the broker.

/// The ISR size that a partition needs to advance its high watermark: `min.insync.replicas`, capped
/// at the replication factor, and at least 1.
///
/// Without the cap, a topic with fewer replicas than `min.insync.replicas` could never commit a
/// record (KIP-966).
#[must_use]
pub fn effective_min_insync_replicas(
    min_insync_replicas: usize,
    replication_factor: usize,
) -> usize {
    min_insync_replicas.min(replication_factor).max(1)
}
