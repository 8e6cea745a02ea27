//! A leader's work between a disaster recovery and the takeover of the object store: it reads, and writes nothing.

use metadata::ClusterImage;
use protocol::sometimes;
use replica::TierUpdate;

use super::{Context, loading::Loaded};

const AWAITS_TAKEOVER: &str = "nothing is copied until the recovered cluster takes the object store over; run \
    `ottla cluster recovery take-over`, unless the original cluster still runs";

impl Context {
    pub(super) fn awaits_takeover(&self) -> bool {
        !self.manager.cluster.metadata.image().may_write_store()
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
