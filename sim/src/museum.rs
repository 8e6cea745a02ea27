//! The museum: bugs that others had, each of them planted in our code behind a switch. The simulator
//! has to find every one: it's the simulator's own test. Their stories are told one by one below.

use protocol::Bug;

use crate::scenario::{CLUSTER_SWARMS, GROUP_SWARMS};

/// Where bugs are looked for that anybody may meet who writes and reads.
const CLUSTER_SWARM: &str = CLUSTER_SWARMS[0].name;

/// Where those are that only consumer groups meet.
const GROUP_SWARM: &str = GROUP_SWARMS[0].name;

/// The one that shows a coordinator that was deposed.
const DEPOSED: &str = "a_deposed_coordinator_neither_commits_nor_tells_what_was_so_once";

/// The one in which a controller comes back while another one asks it for its vote.
const ASKED_FOR_ITS_VOTE: &str = "a_voter_that_comes_back_makes_nobody_active_beside_its_leader";

/// The one in which a controller loses its disk.
const FORGETFUL: &str = "a_controller_that_lost_its_disk_makes_nobody_active_who_lacks_what_it_had";

/// The one in which a broker hears late of every change.
const LATE_NEWS: &str = "a_configuration_that_was_changed_through_one_broker_is_told_by_all";

/// The one in which somebody reads on at a leader that was deposed.
const DENIED: &str = "a_leader_that_was_deposed_denies_nothing_that_its_successor_has";

/// The one in which a leader's request comes once more after it was refused.
const REFUSED: &str = "a_replica_that_was_refused_is_not_let_in_by_the_same_request";

/// The one in which a follower is left alone soon after the last record.
const LEFT_ALONE: &str = "a_follower_that_is_left_alone_shows_what_was_acknowledged_just_before";

/// The one whose members have nothing to fear but each other.
const OWNERS: &str = "a_partition_has_one_owner_at_a_time_among_members_that_are_well";

/// The scenario that loses ConsumerGroupHeartbeat responses.
const LOST_HEARTBEATS: &str = "lost_heartbeat_responses_fence_no_member";

/// The one whose new coordinator knows less than it has.
const TRAILING: &str = "a_new_coordinator_tells_nothing_before_it_knows_everything";

/// The one in which a group has nothing to commit for long.
const QUIET: &str = "the_offsets_of_a_group_with_members_do_not_expire";

/// The one whose heir knows of a compacted log what its batches tell.
const COMPACTED: &str = "a_compacted_log_still_tells_where_every_epoch_began";

/// The one whose node is started again after a failed sync.
const STARTED_AGAIN: &str = "the_next_process_builds_on_nothing_that_a_failed_fsync_has_lost";

/// A bug on show.
#[derive(Clone, Copy, Debug)]
pub struct Exhibit {
    /// Its switch.
    pub bug: Bug,
    /// What it does, in a few words.
    pub title: &'static str,
    /// How soon it must be found.
    pub tier: Tier,
    /// The scenario that it's looked for in, unless somebody asks for another one.
    pub hunting_ground: &'static str,
    /// What it breaks: the properties that are expected to notice it, the likeliest first.
    pub properties: &'static [&'static str],
}

/// How soon a bug must be found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
    /// Almost at once.
    Canary,
    /// Soon.
    A,
    /// With some patience.
    B,
}

impl Tier {
    /// How many seeds it may take.
    #[must_use]
    pub fn seeds_max(self) -> u64 {
        match self {
            Self::Canary => 5,
            Self::A => 50,
            Self::B => 500,
        }
    }

    /// What it's called.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Canary => "canary",
            Self::A => "A",
            Self::B => "B",
        }
    }
}

impl Exhibit {
    /// The bug's short code, or its name if it has no code.
    #[must_use]
    pub fn id(&self) -> String {
        self.bug.code().map_or_else(|| self.name(), str::to_owned)
    }

    /// The bug's name.
    #[must_use]
    pub fn name(&self) -> String {
        format!("{:?}", self.bug)
    }
}

macro_rules! exhibits {
    ($($module:ident,)+) => {
        $(mod $module;)+

        /// All of them.
        pub const ALL: &[Exhibit] = &[$($module::EXHIBIT,)+];
    };
}

exhibits! {
    r1, r2, r3, r4, r5, r6, r7, r8, r9, r10, r12, r16, r17, r18, r19, r20, q1, q2, q8, q10, q11,
    q12, q13, q14, q15, s1, s2, s3, s5, s7, s8, s9, s10, t3, t4, g1, g2, g3, g4, g5, g6, g8,
    epoch_advances_between_revocations, retried_heartbeat_advances_epoch,
}

/// The bug with that name or code.
#[must_use]
pub fn find(id: &str) -> Option<&'static Exhibit> {
    ALL.iter().find(|bug| [bug.name(), bug.id()].iter().any(|it| it.eq_ignore_ascii_case(id)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario;

    #[test]
    fn every_bug_that_can_be_planted_is_on_show_once() {
        let shown: Vec<Bug> = ALL.iter().map(|exhibit| exhibit.bug).collect();
        assert_eq!(shown, Bug::ALL);
    }

    #[test]
    fn every_hunting_ground_is_a_scenario() {
        for exhibit in ALL {
            assert!(scenario::pick(Some(exhibit.hunting_ground), 0).is_ok(), "{exhibit:?}");
        }
    }

    #[test]
    fn a_bug_is_found_by_its_id() {
        assert_eq!(find("r1").map(|exhibit| exhibit.bug), Some(Bug::TruncateToHighWatermark));
        assert!(find("R0").is_none());
    }
}
