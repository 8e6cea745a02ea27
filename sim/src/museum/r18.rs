//! A leader that was deposed says that what its successor has isn't there.
//!
//! A leader is cut off from everybody but some clients, and others go on without it. One of its clients is told
//! to read on where a group left off: behind records that this leader never got. It answers that there is no
//! such offset. So the client begins anew, at the first record or at the last, as its settings say, and reads
//! everything twice or skips what it never saw.

use protocol::Bug;

use super::{DENIED, Exhibit, Tier};

pub(super) const EXHIBIT: Exhibit = Exhibit {
    bug: Bug::DeposedLeaderReportsOutOfRange,
    title: "A deposed leader denies what its successor has",
    tier: Tier::A,
    hunting_ground: DENIED,
    properties: &["G3"],
};
