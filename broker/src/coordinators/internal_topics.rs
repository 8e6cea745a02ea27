//! The transaction coordinator's topic, and the feature level that enables transactions.

use metadata::{ClusterImage, Feature};

/// The topic that holds the state of transactional ids.
pub(crate) const TRANSACTIONS_TOPIC: &str = "__transaction_state";

/// The finalized `transaction.version`. At 0 transactions are refused, because the cluster may have
/// nodes that do not apply markers.
pub(crate) fn transaction_version(image: &ClusterImage) -> i16 {
    image.features().level(Feature::TRANSACTION_VERSION.name)
}
