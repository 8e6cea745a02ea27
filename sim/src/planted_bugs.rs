//! Known classes of bugs, planted in our code behind switches. The simulator must detect each one
//! within a limited number of seeds, which tests the simulator itself. Each file describes one bug.

use protocol::Bug;

use crate::{
    property,
    scenario::{CLUSTER_SWARMS, GROUP_SWARMS, PIPELINE_SWARMS, TRANSACTION_SWARMS},
};

/// The scenario for bugs that any producer or consumer can hit.
const CLUSTER_SWARM: &str = CLUSTER_SWARMS[0].name;

/// The scenario for bugs that only consumer groups hit.
const GROUP_SWARM: &str = GROUP_SWARMS[0].name;

/// The scenario for bugs in transactions.
const TRANSACTION_SWARM: &str = TRANSACTION_SWARMS[0].name;

/// The scenario for bugs in the offsets of transactions.
const PIPELINE_SWARM: &str = PIPELINE_SWARMS[0].name;

/// A planted bug, and how the simulator is expected to detect it.
#[derive(Clone, Copy, Debug)]
pub struct PlantedBug {
    /// The switch that enables it.
    pub bug: Bug,
    /// A one-line description.
    pub title: &'static str,
    /// The limit on the seeds needed to detect it.
    pub tier: Tier,
    /// The name of the scenario that runs with this bug by default.
    #[deprecated(note = "use `scenario()`")]
    pub hunting_ground: &'static str,
    /// The ids of the [properties](property) that are expected to detect it, the likeliest first.
    pub properties: &'static [&'static str],
}

/// The fields of a [`PlantedBug`] under their current names. A released field can have no alias.
struct Definition {
    bug: Bug,
    title: &'static str,
    tier: Tier,
    scenario: &'static str,
    properties: &'static [&'static str],
}

/// A limit on the number of seeds needed to detect a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
    /// Nearly every seed detects the bug.
    Canary,
    /// The bug needs a common combination of faults.
    A,
    /// The bug needs a rare combination of faults.
    B,
}

impl Tier {
    /// The number of seeds within which the bug must be detected.
    #[must_use]
    pub fn seeds_max(self) -> u64 {
        match self {
            Self::Canary => 5,
            Self::A => 50,
            Self::B => 500,
        }
    }

    /// The tier's name in `sim bugs`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Canary => "canary",
            Self::A => "A",
            Self::B => "B",
        }
    }
}

impl PlantedBug {
    #[allow(deprecated)]
    const fn new(Definition { bug, title, tier, scenario, properties }: Definition) -> Self {
        Self { bug, title, tier, hunting_ground: scenario, properties }
    }

    /// The name of the scenario that runs with this bug by default.
    #[must_use]
    #[allow(deprecated)]
    pub const fn scenario(&self) -> &'static str {
        self.hunting_ground
    }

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

    /// The names of [`Self::properties`].
    #[must_use]
    pub fn property_names(&self) -> Vec<&'static str> {
        self.properties.iter().copied().map(property::name).collect()
    }
}

macro_rules! planted_bugs {
    ($($module:ident,)+) => {
        $(mod $module;)+

        /// All planted bugs, in the order of [`Bug::ALL`].
        pub const ALL: &[PlantedBug] = &[$(PlantedBug::new($module::BUG),)+];
    };
}

planted_bugs! {
    truncate_to_high_watermark,
    shrink_isr_before_commit,
    high_watermark_ignores_pending_isr,
    last_replica_commits_alone,
    stale_broker_epoch_joins_isr,
    unknown_epoch_ends_at_later_epoch,
    fetch_skips_epoch_check,
    follower_serves_beyond_high_watermark,
    expand_isr_before_epoch_start,
    append_stale_fetch_response,
    min_isr_checked_only_on_append,
    unclean_election_while_disabled,
    log_opened_by_topic_name,
    ack_before_replication,
    deposed_leader_reports_out_of_range,
    stale_alter_partition_expands_isr,
    parked_fetch_misses_high_watermark,
    reassignment_completes_early,
    cancel_drops_last_in_sync_replica,
    removed_replica_keeps_log,
    vote_before_sync,
    append_ack_before_sync,
    applied_index_written_separately,
    active_without_quorum_check,
    publish_uncommitted_metadata,
    session_outlives_expiry,
    controller_serves_stored_acls,
    snapshot_keeps_revoked_acls,
    leaderless_controller_accepts_initial_users,
    vote_immediately_after_restart,
    restarted_broker_keeps_registration,
    wiped_voter_votes,
    describe_configs_skips_read_barrier,
    recovery_trusts_file_length,
    recovery_point_ahead_of_sync,
    index_not_truncated,
    follower_skips_crc_check,
    switch_before_copy_is_synced,
    switch_skips_last_appends,
    retention_above_high_watermark,
    compaction_above_high_watermark,
    compaction_drops_epoch,
    failed_sync_stays_in_page_cache,
    only_last_producer_batch_cached,
    producer_state_not_rebuilt,
    offset_commit_skips_fencing,
    assign_before_revocation,
    offset_commit_ack_before_replication,
    coordinator_does_not_resign,
    coordinator_lease_lasts_session,
    one_witness_fences_broker,
    offsets_expire_with_members,
    coordinator_serves_before_load,
    offset_fetch_reads_lagging_view,
    static_member_not_fenced,
    epoch_advances_between_revocations,
    retried_heartbeat_advances_epoch,
    produce_skips_verification,
    verification_survives_marker,
    marker_skips_coordinator_epoch_check,
    repeated_marker_rejected,
    equal_epoch_marker_ends_transaction,
    last_stable_offset_moves_on_append,
    read_committed_up_to_high_watermark,
    parked_fetch_omits_aborted_list,
    aborted_list_omits_later_segments,
    follower_skips_transaction_index,
    transaction_index_not_rebuilt,
    compaction_drops_marker_early,
    end_txn_keeps_epoch,
    add_partitions_ack_before_commit,
    markers_before_prepare_committed,
    init_producer_id_keeps_epoch,
    next_producer_id_not_stored,
    marker_sender_gives_up,
    late_marker_ends_next_transaction,
    load_skips_prepared_transactions,
    transactional_offset_applied_at_once,
    pending_offset_overwrites_later_commit,
    offset_fetch_ignores_pending_offsets,
    removed_leader_stays_active,
    lease_assumes_sole_voter_is_leader,
    recovery_trusts_stale_isr,
    recovery_keeps_producer_ids,
    recovery_deletes_unknown_logs,
    broker_accepts_older_generation,
    balancer_reacts_to_restart,
    balancer_ignores_outage,
    throttled_connection_keeps_reading,
    queued_fetches_confirm_leadership,
    evicted_pages_stay_verified,
    truncation_changes_sent_bytes,
    offset_fetch_trusts_lease,
    election_ignores_logs,
    short_log_stays_eligible,
    transaction_index_not_verified,
    hung_replica_stays_in_isr,
    broker_follows_other_quorum,
    raft_keeps_wrong_peer,
    share_holes_finished_on_load,
    share_ack_before_store,
    lock_expiry_ignores_delivery_limit,
    session_close_takes_back_delivery,
    release_stops_at_other_member,
    old_connection_ends_share_session,
    share_fetch_misses_freed_limit,
    share_write_skips_leader_epoch,
    new_share_partition_starts_at_latest,
    loaded_share_member_never_expires,
    altered_offsets_keep_old_state,
    latest_start_offset_not_stored,
    failed_dead_letter_dropped,
    deposed_leader_delivers,
    size_retention_counts_copies_twice,
    local_retention_ignores_tiered_offset,
    copy_passes_last_stable_offset,
    copy_omits_last_batch,
    remote_aborted_list_omits_later_markers,
    manifest_skips_read_barrier,
    failed_manifest_write_is_confirmed,
    sweep_deletes_later_epochs,
    unclean_leader_ignores_manifest,
    tiered_start_omits_producers,
    delete_records_skips_manifest,
    remote_search_ignores_log_start,
    epoch_end_ignores_remote_epochs,
    missing_remote_segment_is_skipped,
    remote_chunk_not_verified,
    mirror_keeps_producer_state,
    mirror_ignores_divergence,
    mirror_offsets_not_clamped,
    promotion_ignores_lag,
    promotion_skips_offset_copy,
    failover_keeps_transactions_open,
    skipped_range_keeps_transactions,
    mirror_accepts_local_markers,
    journal_not_synced,
    truncation_keeps_journal_entries,
}

/// The bug with this name or code, ignoring case.
#[must_use]
pub fn find(id: &str) -> Option<&'static PlantedBug> {
    ALL.iter().find(|bug| [bug.name(), bug.id()].iter().any(|it| it.eq_ignore_ascii_case(id)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario;

    #[test]
    fn every_bug_is_listed_once() {
        let listed: Vec<Bug> = ALL.iter().map(|planted| planted.bug).collect();
        assert_eq!(listed, Bug::ALL);
    }

    #[test]
    fn every_default_scenario_exists() {
        for planted in ALL {
            let name = planted.scenario();
            assert_eq!(scenario::pick(Some(name), 0).unwrap().name, name);
        }
    }

    #[test]
    fn bugs_are_found_by_name_and_by_code() {
        for planted in ALL {
            for id in [planted.name(), planted.id(), planted.id().to_lowercase()] {
                assert_eq!(find(&id).map(|found| found.bug), Some(planted.bug), "{id}");
            }
        }
        assert!(find("NoSuchBug").is_none());
    }
}
