//! The scenarios, grouped by cluster shape. Each combines workloads, faults and checks.

mod acks_one;
mod acls;
mod awaited_brokers;
mod backup_checks;
mod backups;
mod balancing;
mod checks;
mod clocks;
mod compaction;
mod conformance;
mod coordinators;
mod copies;
mod credentials;
mod damage;
mod damaged_epochs;
mod damaged_store;
mod deleted_records;
mod elections;
mod epochs;
mod failover;
mod failure_detection;
mod fair_budgets;
mod follower_reads;
mod freeing_space;
mod full_disk;
mod group_fixture;
mod group_members;
mod growth;
mod idle_followers;
mod interim_leader;
mod journal;
mod kernel_faults;
mod late_requests;
mod log_dir_moves;
mod long_work;
mod min_isr;
mod mirror_checks;
mod mirror_sources;
mod mirror_transactions;
mod names;
mod new_topics;
mod offsets_log;
mod owners;
mod partition_fixture;
mod power_loss;
mod quorum;
mod quotas;
mod raw_producer;
mod reassignment;
mod rebalances;
mod recovery;
mod recreation;
mod replaced_disk;
mod sasl;
mod scale;
mod share_fixture;
mod share_groups;
mod silence;
mod single_node_faults;
mod slow_disk;
mod slow_quorum;
mod store_costs;
mod strangers;
mod swarm;
mod throttles;
mod tiered_snapshots;
mod tiered_storage;
mod transaction_failover;
mod transaction_fixture;
mod trash;
mod unclean;
mod upgrade;
mod voter_changes;
mod zero_copy;

use anyhow::{Context, Result};

use self::conformance::{
    classic_groups, consumer_groups, controller, forwarding, group_migration, group_offsets,
    leader, log, log_reports, repair, retention, share_partition, topic_settings,
    transaction_coordinator, waiting_requests,
};
pub(crate) use self::swarm::{plan::allowed_pairs, presets::*};
use crate::cluster_spec::ClusterSpec;
pub(crate) use crate::run::Scenario;

macro_rules! scenarios {
    ($($group:ident on ($shape:expr) { $($module:ident::$name:ident,)+ })+) => {
        $(
            /// A group of scenarios that run on the same cluster shape.
            const $group: &[Scenario] = &[$(
                Scenario::new(stringify!($name), $shape, |world| {
                    checks::without_false_damage(Box::pin($module::$name(world)))
                }),
            )+];
        )+

        const GROUPS: &[&[Scenario]] = &[$($group),+];
    };
}

scenarios! {
    COMBINED_NODES on (three_nodes) {
        failover::acked_records_survive_leader_crash,
        failover::acked_records_survive_leader_isolation,
        failover::acked_records_survive_one_power_loss,
        failover::deposed_leader_cannot_acknowledge,
        failover::deposed_leader_does_not_report_out_of_range,
        failover::producer_leaves_isolated_leader,
        failover::in_flight_batches_are_deduplicated_after_failover,
        failover::double_failover_leaves_equal_logs,
        interim_leader::interim_leader_truncates_unreplicated_records,
        failover::rolling_restart_loses_nothing,
        failover::controller_failover_during_metadata_change,
        power_loss::synced_records_survive_cluster_power_loss,
        power_loss::cluster_power_loss_loses_only_unsynced_tail,
        full_disk::leader_with_a_full_disk_is_replaced,
        clocks::clock_that_is_ahead_expires_no_record_early,
        clocks::records_expire_after_a_week_without_power,
    }
    UPGRADE on (|| three_nodes().at_previous_level()) {
        upgrade::metadata_version_rises_under_faults,
    }
    FAILURE_DETECTION_ON_COMBINED_NODES on (failure_detection::combined_nodes) {
        failure_detection::unresponsive_broker_is_replaced_within_3_s,
        failure_detection::slow_disk_loses_its_leaders_until_it_recovers,
    }
    FAILURE_DETECTION on (failure_detection::separate_controllers) {
        failure_detection::one_broken_link_deposes_no_leader,
        failure_detection::loaded_cluster_moves_no_leader,
        failure_detection::paused_broker_is_fenced_as_unresponsive,
        failure_detection::coordinator_lease_ends_before_early_fencing,
        failure_detection::stalled_disk_loses_its_leaders_within_10_s,
    }
    NAMES on (names::three_brokers) {
        names::new_topic_needs_no_new_connection,
        names::unreachable_preferred_replica_does_not_lead,
        names::leader_that_no_follower_reaches_is_replaced,
    }
    IDLE_FOLLOWERS on (idle_followers::three_brokers_with_long_lag) {
        idle_followers::idle_followers_stay_in_sync_and_confirm_their_leader,
    }
    DAMAGE on (damage::three_brokers_with_long_lag) {
        damage::most_complete_log_leads_after_power_loss,
        damage::late_replica_sets_its_extra_records_aside,
        damage::shortened_log_does_not_lead_after_a_clean_stop,
        damage::recovery_drops_an_empty_segment_after_a_gap,
        damage::slips_and_decay_on_stopped_brokers_lose_no_record,
        damage::damaged_records_are_served_and_repaired_from_other_replicas,
        damage::lagging_follower_copies_no_corrupt_batch,
        damage::log_that_was_never_created_is_no_damage,
        damage::log_deleted_before_a_crash_is_no_damage,
        damage::only_replica_leads_without_its_damaged_end,
        damaged_epochs::flipped_epoch_of_an_unsynced_batch_wins_no_election,
        damaged_epochs::lowered_epoch_of_a_last_batch_is_not_replicated,
        damaged_epochs::only_copy_of_a_batch_gets_its_epoch_back,
        damage::hung_file_system_costs_its_isr_places_within_10_s,
    }
    AWAITED_BROKERS on (damage::three_brokers_with_long_lag) {
        awaited_brokers::move_waits_for_its_unregistered_source,
        awaited_brokers::unclean_election_gives_up_an_unregistered_broker,
        awaited_brokers::election_waits_for_brokers_that_recover_their_logs,
        awaited_brokers::only_an_unclean_election_gives_up_stopped_brokers,
    }
    COPIES on (copies::three_initial_controllers) {
        copies::cloned_voter_takes_no_address,
        copies::drill_stops_no_controller,
        copies::brokers_refuse_a_drill_at_a_controllers_address,
    }
    TRASH on (transaction_fixture::three_brokers_with_transactions) {
        trash::undelete_waits_for_the_best_copy,
        trash::undelete_applies_the_outcomes_of_transactions,
        trash::undelete_returns_the_positions_of_groups,
        trash::trash_keeps_lost_and_deleted_records_until_they_expire,
    }
    TIERED_TRASH on (tiered_storage::three_brokers_with_bucket) {
        trash::deleted_topic_keeps_its_objects_until_its_purge,
    }
    STRANGERS on (strangers::three_controllers) {
        strangers::stranger_at_a_controllers_address_stops_no_node,
        strangers::nodes_recover_from_swapped_addresses,
        strangers::brokers_leave_a_standby_at_the_active_controllers_address,
    }
    FULL_FOLLOWER on (full_disk::three_brokers_with_endless_lag) {
        full_disk::full_follower_leaves_the_isr_until_it_has_space,
    }
    KERNEL_FAULTS on (kernel_faults::three_brokers) {
        kernel_faults::leader_with_a_broken_disk_is_replaced,
        kernel_faults::leader_without_inodes_is_replaced,
        kernel_faults::acked_records_survive_a_reboot_and_a_suspension,
    }
    LOG_DIR_MOVES on (log_dir_moves::three_brokers_with_two_log_dirs) {
        log_dir_moves::moved_logs_survive_cluster_power_loss,
        log_dir_moves::log_moves_end_during_writes_and_elections,
        log_dir_moves::interrupted_log_move_leaves_one_log,
    }
    SEPARATE_CONTROLLERS on (three_brokers) {
        acks_one::acks_1_loss_begins_at_next_leader_epoch,
        full_disk::follower_recovers_from_full_disk,
        unclean::partition_stays_offline_without_unclean_election,
        unclean::unclean_election_logs_lost_records,
        epochs::follower_keeps_records_above_its_high_watermark,
        epochs::stale_broker_epoch_cannot_join_isr,
        epochs::replayed_alter_partition_does_not_expand_isr,
        epochs::empty_leader_epoch_does_not_claim_earlier_records,
        min_isr::elr_replica_leads_after_last_isr_member_loses_data,
        min_isr::last_follower_serves_recently_acked_records,
        min_isr::pending_produce_is_not_acked_below_min_isr,
        names::unreachable_leader_is_replaced_after_its_isr_shrinks,
        min_isr::lowered_min_isr_acks_nothing_on_deposed_leader,
        quorum::controller_without_quorum_loses_its_brokers,
        quorum::unreachable_controller_resigns,
        quorum::config_change_is_visible_on_all_brokers,
        forwarding::forwarded_config_change_takes_effect_once,
        quorum::controller_exits_on_store_failure,
        quorum::healing_cancels_pending_store_failure,
        quorum::restarted_voter_respects_leader_lease,
        recreation::recreated_topic_has_no_old_records,
        recreation::log_without_an_id_joins_no_recreated_topic,
        deleted_records::delete_records_survives_failover,
        deleted_records::follower_ending_at_log_start_offset_rejoins,
        deleted_records::follower_ending_at_first_batch_discards_its_log,
        silence::half_open_controller_connection_does_not_block_isr_expansion,
        silence::broker_paused_before_registration_starts,
        replaced_disk::last_known_leader_with_empty_disk_is_not_elected,
        replaced_disk::replica_with_records_leads_after_two_disks_are_replaced,
        compaction::compaction_keeps_leader_epoch_boundaries,
        compaction::compacted_record_returns_after_unclean_election,
        compaction::tombstone_outlives_offline_replica,
        unclean::unclean_leader_holds_only_copy_until_isr_expands,
        unclean::alternating_unclean_leaders_truncate_twice,
        unclean::reelected_unclean_leader_with_deleted_prefix,
        unclean::follower_discards_log_if_divergence_point_is_deleted,
        unclean::follower_emptied_by_retention_truncates_after_unclean_election,
        unclean::wiped_follower_restarts_log_after_unclean_election,
        unclean::follower_without_segments_restarts_log_after_unclean_election,
        unclean::emptied_log_forgets_its_truncated_epochs,
        unclean::consumer_detects_the_loss_of_a_whole_epoch,
        new_topics::log_creation_is_retried_after_full_disk,
        new_topics::leader_that_cannot_create_its_log_is_replaced,
        new_topics::new_log_keeps_first_segment_after_power_loss,
        new_topics::late_leader_keeps_first_batches_in_order,
        zero_copy::stalled_fetch_survives_truncation,
        elections::follower_elected_during_its_truncation_leads_after_it,
    }
    GROUPS_ON_COMBINED_NODES on (group_fixture::three_nodes_with_groups) {
        coordinators::committed_offset_survives_coordinator_crash,
        coordinators::first_group_is_served_by_the_coordinator_that_was_named,
        coordinators::recreated_topic_has_no_committed_offsets,
        coordinators::deposed_coordinator_stops_serving_offsets,
        group_members::expired_member_cannot_commit,
        group_members::static_member_restart_fences_old_process,
        rebalances::group_stabilizes_after_member_churn,
        owners::partition_has_one_owner_across_rebalances,
        recreation::member_reads_recreated_topic_from_start,
    }
    GROUPS_WITH_SEPARATE_CONTROLLERS on (group_fixture::three_brokers_with_groups) {
        coordinators::coordinator_deposed_while_loading_returns_not_coordinator,
        coordinators::paused_coordinator_serves_no_stale_offsets,
        coordinators::queued_fetches_do_not_renew_a_paused_coordinators_lease,
        coordinators::moved_coordinator_serves_no_stale_offsets,
        coordinators::new_coordinator_loads_before_serving,
        coordinators::coordinator_serves_reads_while_the_quorum_refuses_connections,
        coordinators::offset_fetch_returns_the_last_acknowledged_commit,
        rebalances::groups_in_every_state_survive_coordinator_failover,
        reassignment::committed_offsets_move_with_their_partition,
    }
    LONG_WORK on (long_work::with_short_commit_timeout) {
        long_work::write_committed_during_long_work_does_not_time_out,
        long_work::queued_commits_outlive_their_connection,
        long_work::queued_commit_does_not_overwrite_a_newer_one,
    }
    OFFSETS_LOG on (offsets_log::three_brokers_with_min_isr_one) {
        offsets_log::coordinator_matches_offsets_log_after_truncation,
        offsets_log::coordinator_matches_offsets_log_after_unclean_election,
        offsets_log::coordinator_matches_offsets_log_after_recreation,
    }
    OFFSET_EXPIRY on (group_members::with_short_offset_retention) {
        group_members::offsets_of_active_group_do_not_expire,
    }
    LOST_RESPONSES on (owners::with_long_sessions) {
        owners::lost_heartbeat_responses_fence_no_member,
    }
    FREEING_SPACE on (freeing_space::three_brokers_with_small_reserve) {
        freeing_space::tail_larger_than_the_free_space_is_set_aside,
        freeing_space::deleted_topic_yields_to_a_full_disk,
        freeing_space::lowered_retention_fills_the_trash_until_the_disk_is_full,
        freeing_space::delete_records_frees_the_active_segment,
    }
    FAIR_BUDGETS on (fair_budgets::small_node) {
        fair_budgets::slow_consumers_take_turns_and_delay_no_small_batch,
    }
    QUOTAS on (quotas::three_nodes) {
        quotas::throttled_producer_and_consumer_finish_across_failover,
        quotas::producer_without_acks_is_held_to_its_quota,
        quotas::throttled_admin_creates_all_topics_across_failover,
    }
    THROTTLES on (throttles::four_brokers) {
        throttles::listed_replicas_catch_up_at_the_throttled_rate,
        throttles::throttled_move_ends_under_load_without_delaying_producers,
    }
    RACKS on (follower_reads::three_racks) {
        follower_reads::consumer_reads_from_its_rack_through_failovers,
        follower_reads::follower_serves_only_committed_records,
    }
    FIVE_BROKERS on (power_loss::five_brokers) {
        power_loss::acked_records_survive_power_loss_of_fewer_than_min_isr,
    }
    REASSIGNMENTS on (reassignment::five_brokers) {
        reassignment::reassignment_survives_a_crash_at_any_stage,
        reassignment::cancellation_waits_for_the_original_replicas,
        reassignment::return_to_the_original_replicas_keeps_two_copies,
        reassignment::removed_replica_is_deleted_and_can_return,
        reassignment::single_replica_stays_writable_while_it_moves,
        reassignment::moved_records_survive_power_loss_at_completion,
    }
    UNSET_REPLICATION on (growth::unset_replication) {
        growth::topic_grows_with_the_cluster_under_writes,
        growth::unset_min_isr_refuses_one_of_three_copies,
    }
    FIVE_CONTROLLERS on (quorum::five_controllers) {
        quorum::minority_controller_yields_to_quorum,
    }
    INITIAL_CONTROLLERS on (quorum::three_initial_controllers) {
        quorum::wiped_voter_does_not_elect_stale_controller,
    }
    QUORUM_FAULTS on (slow_quorum::three_controllers) {
        slow_quorum::quorum_elects_and_keeps_a_leader_with_slow_syncs,
        slow_quorum::quorum_elects_and_keeps_a_leader_with_slow_dns,
        slow_quorum::quorum_elects_and_keeps_a_leader_with_slow_links,
        damaged_store::damaged_voter_neither_votes_nor_leads_until_refilled,
        slow_quorum::leader_with_a_hung_disk_is_replaced,
        silence::half_open_controller_connection_does_not_block_forwarding,
    }
    SPARE_CONTROLLERS on (voter_changes::one_voter_and_four_spares) {
        voter_changes::voters_grow_and_shrink_under_crashes,
    }
    ONE_SPARE_CONTROLLER on (voter_changes::one_voter_and_one_spare) {
        voter_changes::lagging_controller_does_not_become_a_voter,
        voter_changes::removed_leader_hands_over,
        voter_changes::leader_cut_off_during_its_removal_loses_its_lease,
    }
    PROBED_CONTROLLERS on (|| swarm::monitoring::with_probes(voter_changes::one_voter_and_one_spare())) {
        voter_changes::added_voter_becomes_ready_without_a_restart,
    }
    TWO_SPARE_CONTROLLERS on (voter_changes::one_voter_and_two_spares) {
        voter_changes::wiped_first_voter_does_not_lead_from_its_old_log,
    }
    RECOVERY on (three_brokers) {
        recovery::stale_survivor_elects_the_most_complete_log,
        recovery::old_controllers_return_and_stop,
        recovery::old_backup_is_restored_and_loses_no_log,
        recovery::recovery_follows_a_lost_reassignment,
        recovery::topic_deleted_during_a_recovery_is_undeleted,
        recovery::lost_broker_returns_and_sets_its_records_aside,
    }
    JOURNAL on (journal::three_brokers) {
        journal::journal_revives_no_truncated_record,
        journal::journal_revives_no_record_of_a_deleted_topic,
        journal::acked_records_survive_a_damaged_journal,
    }
    SNAPSHOTS on (quorum::with_frequent_snapshots) {
        quorum::lagging_node_catches_up_from_snapshot,
    }
    SASL_SESSIONS on (sasl::short_sessions) {
        sasl::session_is_renewed_with_requests_in_flight_or_expires,
    }
    CREDENTIALS on (credentials::scram_between_brokers) {
        credentials::revoked_credential_stays_revoked,
    }
    LASTING_SESSIONS on (credentials::lasting_sessions) {
        credentials::deleted_user_loses_its_sessions,
    }
    ACLS on (acls::separate_controllers) {
        acls::revoked_acl_stays_revoked,
    }
    ACLS_ON_COMBINED_NODES on (acls::combined_nodes) {
        acls::node_serves_only_super_users_until_acls_are_loaded,
    }
    SECURED_FAILURE_DETECTION on (|| failure_detection::combined_nodes().with_security()) {
        failure_detection::unresponsive_secured_broker_is_replaced_within_3_s,
    }
    CONFORMANCE on (conformance::single_node) {
        classic_groups::classic_groups_conform,
        consumer_groups::consumer_groups_conform,
        group_migration::group_migration_conforms,
        group_offsets::group_offsets_conform,
        log::log_conforms_to_model,
        retention::producer_state_survives_power_loss_during_retention,
    }
    OFFSET_EXPIRY_CONFORMANCE on (conformance::with_short_lived_offsets) {
        group_offsets::offset_expiry_conforms,
    }
    TRANSACTION_CONFORMANCE on (conformance::with_short_lived_producers) {
        transaction_coordinator::transaction_coordinator_conforms,
    }
    CONTROLLER_CONFORMANCE on (conformance::for_scripted_brokers_at_either_level) {
        controller::controller_conforms_to_model,
    }
    SCRIPTED_BROKERS on (conformance::for_scripted_brokers) {
        leader::leader_conforms,
    }
    RECOVERY_CONFORMANCE on (conformance::for_recovery) {
        log_reports::log_reports_conform_to_model,
    }
    REPAIR_CONFORMANCE on (|| three_brokers_and_controllers(1)) {
        repair::repair_conforms_to_model,
        repair::missing_first_segment_keeps_the_records_that_others_have,
        repair::scrub_keeps_the_producers_of_a_missing_first_segment,
        repair::discard_waits_for_a_running_replica,
        repair::discard_covers_more_holes_than_a_log_lists,
        repair::compacted_repair_conforms_to_model,
        repair::discard_leaves_differently_compacted_replicas_equal,
    }
    SHARE_CONFORMANCE on (share_fixture::three_brokers_with_shares) {
        share_partition::share_partition_conforms_to_model,
    }
    TOPIC_SETTINGS on (topic_settings::with_frequent_checks) {
        topic_settings::topic_settings_conform,
    }
    WAITING_REQUESTS on (waiting_requests::with_long_waits) {
        waiting_requests::waiting_requests_conform_to_model,
    }
    TRANSACTIONS on (transaction_fixture::three_brokers_with_transactions) {
        late_requests::late_produce_opens_no_transaction,
        late_requests::verification_does_not_survive_a_marker,
        late_requests::batch_overtaken_by_its_marker_is_fenced,
        late_requests::marker_of_deposed_coordinator_is_refused,
        late_requests::late_marker_does_not_end_next_transaction_in_protocol_1,
        late_requests::late_marker_does_not_end_next_transaction_in_protocol_2,
        late_requests::forgotten_marker_does_not_end_next_transaction,
        late_requests::late_end_txn_tears_a_transaction_only_in_protocol_1,
        transaction_failover::epoch_overflow_survives_coordinator_failover,
        transaction_failover::new_coordinator_sends_markers_to_a_topic_of_the_same_image,
        transaction_failover::pending_offset_waits_for_its_marker,
        damage::damaged_transaction_index_reveals_no_aborted_record,
        damaged_epochs::corrected_marker_keeps_its_epoch,
    }
    SHARE_GROUPS on (share_fixture::three_brokers_with_shares) {
        share_groups::held_records_are_delivered_after_leader_crash,
        share_groups::unstored_accept_is_not_confirmed,
        share_groups::deposed_leader_neither_delivers_nor_confirms,
        share_groups::expired_record_is_dead_lettered_at_the_limit,
        share_groups::closed_share_session_releases_its_records,
        share_groups::share_session_outlives_its_old_connection,
        share_groups::waiting_share_fetch_wakes_below_the_limit,
        share_groups::new_partition_is_shared_from_its_start,
        share_groups::idle_share_group_skips_no_record,
        share_groups::loaded_share_member_expires,
        share_groups::altered_share_offset_replaces_the_loaded_state,
        share_groups::rejected_record_waits_for_its_dead_letter_topic,
        share_groups::dead_letters_resume_without_a_consumer,
        share_groups::dead_letter_topic_is_created_through_a_failover,
        share_groups::locks_outlast_the_removal_of_a_follower,
    }
    TIERED_STORAGE on (tiered_storage::three_brokers_with_bucket) {
        tiered_storage::produce_and_tail_reads_outlast_a_store_outage,
        tiered_storage::tiered_log_answers_like_an_untiered_one,
        tiered_storage::missing_or_damaged_object_is_never_skipped,
        tiered_storage::deposed_leader_with_a_store_deletes_nothing,
        tiered_storage::unclean_leader_keeps_the_tiered_records,
        tiered_storage::new_replica_starts_at_the_tiered_offset,
        tiered_storage::duplicated_writes_leave_no_orphans,
        tiered_storage::damaged_segment_is_repaired_from_the_bucket,
        tiered_snapshots::lost_producer_snapshots_come_from_the_bucket,
        tiered_storage::leader_loses_power_after_each_step_of_an_upload,
        tiered_storage::leaders_outlast_a_foreign_full_or_narrow_store,
        tiered_storage::delete_records_waits_for_a_full_store,
        tiered_storage::page_in_a_foreign_store_is_written_again,
        tiered_storage::only_replica_waits_for_the_store_only_after_a_loss,
        tiered_storage::backfill_and_slow_replay_have_bounded_costs,
    }
    FAST_TIERING on (|| tiered_storage::three_brokers_with_bucket().with("remote.log.manager.task.interval.ms=200")) {
        tiered_storage::new_replica_overtakes_the_leaders_local_retention,
    }
    MIRRORS on (mirror_sources::three_brokers) {
        mirror_sources::mirror_stops_where_its_source_diverged,
        mirror_sources::mirror_stops_at_a_recreated_topic,
        mirror_sources::mirror_stops_after_a_missed_tombstone,
        mirror_sources::mirror_refuses_another_cluster_at_its_address,
        mirror_sources::mirror_starts_at_a_high_offset,
        mirror_sources::chain_of_mirrors_follows_a_jump_of_leader_epochs,
        mirror_transactions::overtaken_mirror_drops_its_open_transaction,
        mirror_transactions::mirror_replicas_agree_after_different_gaps,
        mirror_transactions::promotion_waits_for_records_and_offsets,
        mirror_transactions::promotion_waits_for_the_clients_of_the_source,
        mirror_transactions::promotion_distrusts_a_deposed_source_leader,
        mirror_transactions::late_fetch_commits_no_recopied_batch,
        mirror_transactions::failover_aborts_copied_transactions,
    }
    BACKUPS on (transaction_fixture::three_brokers_with_transactions) {
        backups::backup_waits_for_a_delayed_marker,
        backups::backup_notices_a_purged_tail,
        backups::backup_drops_the_superseded_records_of_a_compacted_partition,
        backups::dead_backup_holds_commits_only_briefly,
    }
    BALANCING on (balancing::four_brokers) {
        balancing::balancer_fills_new_broker_and_then_rests,
        balancing::balancer_ignores_rolling_restart,
        balancing::balancer_rebuilds_replicas_of_gone_broker,
        balancing::balancer_pauses_while_a_rack_is_down,
    }
    THREE_BROKERS on (|| scale::with_brokers(3)) {
        scale::failover_with_3_brokers,
    }
    THIRTY_BROKERS on (|| scale::with_brokers(30)) {
        scale::failover_with_30_brokers,
    }
    HUNDRED_BROKERS on (|| scale::with_brokers(100)) {
        scale::failover_with_100_brokers,
    }
    SINGLE_NODE_FAULTS on (single_node_faults::with_or_without_journal) {
        single_node_faults::crash_during_recovery_loses_nothing,
        slow_disk::created_topic_is_visible_at_once_on_a_slow_disk,
        single_node_faults::crash_during_format_is_recoverable,
        single_node_faults::existing_log_dir_survives_power_loss,
        single_node_faults::full_disk_rejects_produce_and_serves_fetch,
        single_node_faults::failed_fsync_stops_acknowledgements,
        single_node_faults::restart_after_failed_fsync_ignores_page_cache,
        single_node_faults::corrupt_batch_is_never_served,
        single_node_faults::corrupt_base_offset_is_not_served_after_restart,
        zero_copy::stalled_fetch_survives_deletion_and_eviction,
        zero_copy::damage_during_a_send_is_not_delivered,
        zero_copy::read_ahead_does_not_bypass_verification,
    }
}

/// Three combined nodes that shrink the ISR quickly.
fn three_nodes() -> ClusterSpec {
    ClusterSpec::combined(3).with("replica.lag.time.max.ms=2000")
}

fn three_brokers() -> ClusterSpec {
    three_brokers_and_controllers(3)
}

/// Three brokers that shrink the ISR quickly, and separate controllers that stay up when brokers
/// fail. Automatic leader rebalancing is off.
fn three_brokers_and_controllers(controllers: i32) -> ClusterSpec {
    ClusterSpec::separate(controllers, 3)
        .with("replica.lag.time.max.ms=2000")
        .with("ottla.log.dir.free.bytes.min=0")
        .with("auto.leader.rebalance.enable=false")
}

/// All scenarios.
pub(crate) fn all() -> impl Iterator<Item = &'static Scenario> {
    PRESETS.iter().chain(GROUPS).copied().flatten()
}

/// The names under which seeds rotate through groups of scenarios, and then within each group.
#[rustfmt::skip]
const CAMPAIGNS: &[(&str, &[&[Scenario]])] = &[
    ("transactions", &[TRANSACTION_SWARMS, PIPELINE_SWARMS, TRANSACTIONS]),
    ("shares", &[SHARE_SWARMS, SHARE_SWARMS, SHARE_OPERATIONS, SHARE_SECURITY, SHARE_GROUPS]),
    ("mirroring", &[MIRROR_SWARMS, MIRRORS]),
    ("backups", &[BACKUP_SWARMS, BACKUP_SWARMS, BACKUPS]),
    ("journal", &[JOURNAL, JOURNAL_SWARMS, JOURNAL_DIVERGENCE_SWARMS]),
    ("operations", &[CLUSTER_OPERATIONS, GROUP_OPERATIONS, TRANSACTION_OPERATIONS, RECOVERY_SWARMS]),
    ("trash", &[UNDELETE_SWARMS, LAST_COPY_SWARMS, UNDELETE_SWARMS, TRASH, TIERED_TRASH]),
    ("disasters", &[DISASTER_SWARMS]),
    ("security", &[CLUSTER_SECURITY, GROUP_SECURITY, TRANSACTION_SECURITY]),
    ("elections", &[
        CLUSTER_ELECTIONS, GROUP_ELECTIONS, TRANSACTION_ELECTIONS, SHARE_ELECTIONS, TIERED_ELECTIONS,
    ]),
    ("tiering", &[
        TIERED_DELETION_SWARMS, TIERED_SWARMS, TIERED_TRANSACTION_SWARMS, TIERED_RESTORE_SWARMS,
        TIERED_SHARE_SWARMS, TIERED_DIVERGENCE_SWARMS, TIERED_RECOVERY_SWARMS, TIERED_STORAGE,
        FAST_TIERING,
    ]),
    ("conformance", &[
        CONFORMANCE, OFFSET_EXPIRY_CONFORMANCE, TRANSACTION_CONFORMANCE, CONTROLLER_CONFORMANCE,
        SCRIPTED_BROKERS, RECOVERY_CONFORMANCE, REPAIR_CONFORMANCE, SHARE_CONFORMANCE, TOPIC_SETTINGS,
        WAITING_REQUESTS,
    ]),
];

/// Returns the named scenario, or the swarm. With the name of a campaign the seed picks one of its scenarios:
/// `transactions`, `shares`, `tiering`, `mirroring`, `journal`, `operations`, `security`, `elections`,
/// `trash`, `disasters`, `backups`, `conformance`, or `directed` for all but the swarms and the large clusters.
///
/// # Errors
/// No scenario has that name.
pub(crate) fn pick(name: Option<&str>, seed: u64) -> Result<&'static Scenario> {
    let name = name.unwrap_or(SWARM[0].name);
    let seed = usize::try_from(seed).unwrap_or(usize::MAX);
    if let Some((_, groups)) = CAMPAIGNS.iter().find(|(campaign, _)| *campaign == name) {
        let group = groups[seed % groups.len()];
        return Ok(&group[seed / groups.len() % group.len()]);
    }
    if name == "directed" {
        let large = [THIRTY_BROKERS[0].name, HUNDRED_BROKERS[0].name];
        let small: Vec<_> =
            GROUPS.iter().copied().flatten().filter(|it| !large.contains(&it.name)).collect();
        return Ok(small[seed % small.len()]);
    }
    all()
        .find(|scenario| scenario.name == name)
        .with_context(|| format!("unknown scenario {name}; `sim list` prints the scenarios"))
}
