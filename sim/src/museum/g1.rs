//! A zombie takes back what its group has read.
//!
//! A member is frozen for longer than its session. The group gives its partitions to another one, which
//! reads on and commits. Then the first one goes on, knows nothing of all that, and commits how far it
//! had come. Who asks for the group's offset next reads everything since once more. A commit has to name
//! the member and its generation, and the coordinator to refuse those of the past.

use protocol::Bug;

use super::{Exhibit, GROUP_SWARM, Tier};

pub(super) const EXHIBIT: Exhibit = Exhibit {
    bug: Bug::OffsetCommitSkipsFencing,
    title: "A zombie takes back what its group has read",
    tier: Tier::A,
    hunting_ground: GROUP_SWARM,
    properties: &["G2", "G3"],
};
