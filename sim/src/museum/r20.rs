//! A follower hears of the high watermark only with its next records.
//!
//! A producer's last record is acknowledged, and no more come. The followers' fetches wait at the leader, and know
//! nothing of it for half a second. Meanwhile all but one of the replicas fail. That one leads, but with too few in sync
//! it commits nothing: what was acknowledged, and maybe read, is hidden from consumers until another one is back.

use protocol::Bug;

use super::{Exhibit, LEFT_ALONE, Tier};

pub(super) const EXHIBIT: Exhibit = Exhibit {
    bug: Bug::ParkedFetchMissesHighWatermark,
    title: "A follower hears of the high watermark only with its next records",
    tier: Tier::Canary,
    hunting_ground: LEFT_ALONE,
    properties: &["V3"],
};
