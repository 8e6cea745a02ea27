//! Reads the old cluster's lists of its topics.

use base::remote_storage::Bucket;
use tiering::{StoreErrorKind, UploadDirectory, UploadKind, restore::Inventory, unseal};
use tracing::warn;

use super::{Error, store_failure, unless_store_fails};

/// The most times that the lists are looked for. A running cluster may replace one between the listing and the read.
const ATTEMPTS_MAX: usize = 3;

/// Adds the lists of all lives to the inventory, which chooses among them. A life has one, unless it was rolled back.
pub(super) async fn read(
    bucket: &Bucket,
    cluster_id: &str,
    inventory: &mut Inventory,
) -> Result<(), Error> {
    let prefix = UploadKind::Topics.prefix(cluster_id);
    for _ in 0..ATTEMPTS_MAX {
        let mut found = Vec::new();
        let visit = |key: &str| found.extend(UploadDirectory::parse(key));
        bucket.visit_keys(&prefix, visit).await.map_err(store_failure)?;

        let mut is_replaced = false;
        for (directory, id) in found {
            match bucket.get(&directory.key(id), None, |bytes| unseal(&bytes)).await {
                Err(error) if error.kind == StoreErrorKind::NotFound => is_replaced = true,
                read => match unless_store_fails(read)? {
                    Ok(upload) => inventory.add_topics(id, upload),
                    Err(error) => warn!(%error, "a list of topics is unreadable"),
                },
            }
        }
        if !is_replaced {
            break;
        }
    }
    Ok(())
}
