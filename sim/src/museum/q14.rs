//! A controller that lost its disk votes at once.
//!
//! Two controllers of three have a change, and it's committed. One of them loses its disk, and gets a new one; the
//! other one is away for a moment. The third never heard of the change, and nor has the one that forgot it: together
//! they are a quorum, and go on as if nothing had been decided. KIP-853 has such a voter be another one, which the
//! quorum has to let in first.

use protocol::Bug;

use super::{Exhibit, FORGETFUL, Tier};

pub(super) const EXHIBIT: Exhibit = Exhibit {
    bug: Bug::WipedVoterVotes,
    title: "A controller that lost its disk votes at once",
    tier: Tier::A,
    hunting_ground: FORGETFUL,
    properties: &["Q-S2", "Q-S3", "M2"],
};
