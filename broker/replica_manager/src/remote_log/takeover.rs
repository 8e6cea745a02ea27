//! A leader's work between a disaster recovery and the takeover of the object store: it reads, and writes nothing.

use metadata::ClusterImage;
use protocol::sometimes;
use replica::TierUpdate;
use tiering::{StoreError, StoreErrorKind};

use super::{Context, loading::Loaded};

const AWAITS_TAKEOVER: &str = "nothing is copied until the recovered cluster takes the object store over; run \
    `ottla cluster recovery take-over`, unless the original cluster still runs";

impl Context {
    pub(super) fn awaits_takeover(&self) -> bool {
        !self.manager.cluster.metadata.image().may_write_store()
    }

    /// Refuses a write before the takeover. Loading a manifest needs one if the bucket has another history.
    pub(super) fn check_has_taken_over(&self) -> Result<(), StoreError> {
        if self.awaits_takeover() {
            return Err(StoreError::new(StoreErrorKind::Denied, AWAITS_TAKEOVER));
        }
        Ok(())
    }

    /// Serves the partition from a manifest of the former life. That life may write later ones, so the caller has to
    /// load the manifest again afterwards.
    pub(super) async fn serve_until_takeover(&self, loaded: Loaded) {
        sometimes!("a recovered leader waits for the takeover of the store");
        let Self { partition, term, .. } = self;
        partition.update_tier(term, TierUpdate::LostMarkers(!loaded.lost_markers.is_empty()));
        partition.update_tier(term, TierUpdate::Loaded(loaded.manifest));
        partition.update_tier(term, TierUpdate::Problem(Some(AWAITS_TAKEOVER.to_owned())));

        // The log continues the manifest, which is all that a leader needs to know before it takes writes.
        self.take_role(TierUpdate::LogIsIntact);
        self.manager.cluster.metadata.watch_until(ClusterImage::may_write_store).await;
    }
}
