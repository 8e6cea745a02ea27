//! A controller that comes back votes at once.
//!
//! A leader takes itself for the active controller as long as a quorum has answered it within an election
//! timeout: none of them votes for anybody else meanwhile. But one of them dies, comes back without knowing
//! when it answered last, and votes for another one. Two controllers are active, and the first one tells what
//! was so before the second had changed it.

use protocol::Bug;

use super::{ASKED_FOR_ITS_VOTE, Exhibit, Tier};

pub(super) const EXHIBIT: Exhibit = Exhibit {
    bug: Bug::VoteImmediatelyAfterRestart,
    title: "A controller that comes back votes at once",
    tier: Tier::A,
    hunting_ground: ASKED_FOR_ITS_VOTE,
    properties: &["Q-S1", "M1"],
};
