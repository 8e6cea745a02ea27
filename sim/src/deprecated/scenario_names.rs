//! The former names of scenarios, which command lines still accept.

/// The former and the current name of every renamed scenario.
const SCENARIO_NAMES: &[(&str, &str)] = &[
    ("a_cluster_keeps_its_word_under_everything", "cluster_swarm_all_faults"),
    ("a_cluster_keeps_its_word_in_calm_weather", "cluster_swarm_no_faults"),
    ("consumer_groups_keep_their_word_under_everything", "group_swarm_all_faults"),
    ("consumer_groups_keep_their_word_in_calm_weather", "group_swarm_no_faults"),
    ("what_all_replicas_have_survives_the_leaders_crash", "acked_records_survive_leader_crash"),
    (
        "what_all_replicas_have_survives_the_leaders_isolation",
        "acked_records_survive_leader_isolation",
    ),
    (
        "what_all_replicas_have_survives_the_power_loss_of_one",
        "acked_records_survive_one_power_loss",
    ),
    ("a_leader_that_was_deposed_cannot_acknowledge", "deposed_leader_cannot_acknowledge"),
    (
        "a_leader_that_was_deposed_denies_nothing_that_its_successor_has",
        "deposed_leader_does_not_report_out_of_range",
    ),
    ("a_producer_leaves_a_deposed_leader_that_does_not_know_it", "producer_leaves_isolated_leader"),
    (
        "what_hangs_at_a_lost_leader_is_acknowledged_by_the_next",
        "in_flight_batches_are_deduplicated_after_failover",
    ),
    ("leadership_that_moves_twice_leaves_equal_logs", "double_failover_leaves_equal_logs"),
    (
        "whoever_led_in_between_keeps_nothing_that_only_it_had",
        "interim_leader_truncates_unreplicated_records",
    ),
    ("a_rolling_restart_loses_nothing", "rolling_restart_loses_nothing"),
    (
        "the_controllers_death_in_the_middle_of_a_change_is_survived",
        "controller_failover_during_metadata_change",
    ),
    (
        "what_was_synced_first_survives_the_power_loss_of_everybody",
        "synced_records_survive_cluster_power_loss",
    ),
    (
        "without_syncs_the_power_loss_of_everybody_takes_only_an_unsynced_end",
        "cluster_power_loss_loses_only_unsynced_tail",
    ),
    (
        "a_rolling_restart_into_a_higher_metadata_version_and_back_loses_nothing",
        "metadata_version_upgrade_and_downgrade",
    ),
    (
        "what_a_leader_alone_acknowledged_is_lost_only_from_the_next_epoch_on",
        "acks_1_loss_begins_at_next_leader_epoch",
    ),
    ("a_follower_whose_disk_was_full_follows_again", "follower_recovers_from_full_disk"),
    (
        "without_unclean_elections_a_partition_waits_and_loses_nothing",
        "partition_stays_offline_without_unclean_election",
    ),
    (
        "with_an_unclean_election_a_partition_is_available_and_its_loss_is_told_exactly",
        "unclean_election_logs_lost_records",
    ),
    (
        "a_follower_keeps_what_is_above_its_own_high_watermark",
        "follower_keeps_records_above_its_high_watermark",
    ),
    (
        "a_registration_that_is_over_cannot_join_the_in_sync_replicas",
        "stale_broker_epoch_cannot_join_isr",
    ),
    (
        "a_replica_that_was_refused_is_not_let_in_by_the_same_request",
        "replayed_alter_partition_does_not_expand_isr",
    ),
    (
        "who_led_without_a_word_still_knows_whose_the_records_before_are",
        "empty_leader_epoch_does_not_claim_earlier_records",
    ),
    (
        "an_eligible_replica_leads_when_the_last_one_in_sync_has_lost_its_memory",
        "elr_replica_leads_after_last_isr_member_loses_data",
    ),
    (
        "a_follower_that_is_left_alone_shows_what_was_acknowledged_just_before",
        "last_follower_serves_recently_acked_records",
    ),
    (
        "what_waits_while_too_few_are_in_sync_is_not_acknowledged",
        "pending_produce_is_not_acked_below_min_isr",
    ),
    (
        "a_lower_minimum_acknowledges_nothing_where_nobody_leads_any_more",
        "lowered_min_isr_acks_nothing_on_deposed_leader",
    ),
    (
        "a_controller_without_followers_neither_commits_nor_keeps_its_brokers",
        "controller_without_quorum_loses_its_brokers",
    ),
    (
        "a_controller_that_no_broker_reaches_lets_another_one_be_active",
        "unreachable_controller_resigns",
    ),
    (
        "a_configuration_that_was_changed_through_one_broker_is_told_by_all",
        "config_change_is_visible_on_all_brokers",
    ),
    ("a_controller_that_cannot_write_gives_up", "controller_exits_on_store_failure"),
    (
        "a_device_that_was_mended_in_time_ends_no_controller",
        "healing_cancels_pending_store_failure",
    ),
    (
        "a_voter_that_comes_back_makes_nobody_active_beside_its_leader",
        "restarted_voter_respects_leader_lease",
    ),
    ("a_topic_that_is_created_again_brings_nothing_back", "recreated_topic_has_no_old_records"),
    (
        "deleted_records_are_gone_with_the_next_leader_too_and_no_others",
        "delete_records_survives_failover",
    ),
    (
        "whoever_ends_where_the_log_begins_by_now_follows_again",
        "follower_ending_at_log_start_offset_rejoins",
    ),
    (
        "a_connection_that_fell_silent_keeps_no_replica_out_for_long",
        "half_open_controller_connection_does_not_block_isr_expansion",
    ),
    (
        "a_broker_that_stood_still_before_it_registered_comes_into_service",
        "broker_paused_before_registration_starts",
    ),
    (
        "a_last_leader_with_a_new_disk_gives_way_to_who_has_a_log",
        "last_known_leader_with_empty_disk_is_not_elected",
    ),
    (
        "a_compacted_log_still_tells_where_every_epoch_began",
        "compaction_keeps_leader_epoch_boundaries",
    ),
    (
        "a_record_stays_when_what_replaced_it_is_lost",
        "compacted_record_returns_after_unclean_election",
    ),
    ("a_deleted_key_stays_deleted_though_a_replica_was_away", "tombstone_outlives_offline_replica"),
    (
        "who_was_elected_uncleanly_has_the_only_copy_until_others_are_in_sync",
        "unclean_leader_holds_only_copy_until_isr_expands",
    ),
    (
        "replicas_that_were_elected_uncleanly_by_turns_find_where_their_logs_part",
        "alternating_unclean_leaders_truncate_twice",
    ),
    (
        "who_is_elected_again_voids_its_rivals_records_also_where_it_has_deleted_its_own",
        "reelected_unclean_leader_with_deleted_prefix",
    ),
    (
        "a_replica_keeps_nothing_that_it_cannot_compare",
        "follower_discards_log_if_divergence_point_is_deleted",
    ),
    (
        "a_replica_whose_log_retention_has_emptied_follows_from_where_the_logs_part",
        "follower_emptied_by_retention_truncates_after_unclean_election",
    ),
    (
        "a_replica_that_began_behind_what_was_deleted_begins_again_with_another_leader",
        "wiped_follower_restarts_log_after_unclean_election",
    ),
    (
        "a_replica_that_found_no_room_begins_when_there_is_some",
        "log_creation_is_retried_after_full_disk",
    ),
    (
        "a_young_log_keeps_its_beginning_when_the_power_fails",
        "new_log_keeps_first_segment_after_power_loss",
    ),
    (
        "a_leader_that_hears_late_of_its_partition_takes_the_first_batch_first",
        "late_leader_keeps_first_batches_in_order",
    ),
    ("a_committed_offset_survives_its_coordinator", "committed_offset_survives_coordinator_crash"),
    (
        "a_topic_that_is_created_again_is_read_from_its_beginning",
        "recreated_topic_has_no_committed_offsets",
    ),
    (
        "a_deposed_coordinator_neither_commits_nor_tells_what_was_so_once",
        "deposed_coordinator_stops_serving_offsets",
    ),
    ("a_member_that_was_given_up_cannot_commit", "expired_member_cannot_commit"),
    ("a_static_members_new_process_fences_the_old_one", "static_member_restart_fences_old_process"),
    ("a_storm_of_rebalances_ends_when_the_members_stay", "group_stabilizes_after_member_churn"),
    (
        "a_partition_has_one_owner_at_a_time_among_members_that_are_well",
        "partition_has_one_owner_across_rebalances",
    ),
    (
        "a_member_is_given_all_of_a_topic_that_is_created_again",
        "member_reads_recreated_topic_from_start",
    ),
    (
        "a_coordinator_deposed_while_it_reads_says_so",
        "coordinator_deposed_while_loading_returns_not_coordinator",
    ),
    (
        "a_coordinator_that_goes_on_after_a_pause_tells_nothing_old",
        "paused_coordinator_serves_no_stale_offsets",
    ),
    (
        "a_new_coordinator_tells_nothing_before_it_knows_everything",
        "new_coordinator_loads_before_serving",
    ),
    (
        "groups_in_every_state_go_on_with_their_next_coordinator",
        "groups_in_every_state_survive_coordinator_failover",
    ),
    (
        "coordinators_tell_what_is_in_their_log_after_its_end_was_cut_off",
        "coordinator_matches_offsets_log_after_truncation",
    ),
    (
        "coordinators_tell_what_is_in_their_log_after_an_unclean_election",
        "coordinator_matches_offsets_log_after_unclean_election",
    ),
    (
        "coordinators_tell_what_is_in_their_log_after_its_topic_was_created_again",
        "coordinator_matches_offsets_log_after_recreation",
    ),
    ("the_offsets_of_a_group_with_members_do_not_expire", "offsets_of_active_group_do_not_expire"),
    (
        "what_all_replicas_have_survives_the_power_loss_of_all_but_one_of_the_minimum",
        "acked_records_survive_power_loss_of_fewer_than_min_isr",
    ),
    (
        "a_controller_that_too_few_follow_gives_way_to_a_quorum",
        "minority_controller_yields_to_quorum",
    ),
    (
        "a_controller_that_lost_its_disk_makes_nobody_active_who_lacks_what_it_had",
        "wiped_voter_does_not_elect_stale_controller",
    ),
    (
        "who_was_away_for_long_is_given_a_snapshot_while_clients_are_served",
        "lagging_node_catches_up_from_snapshot",
    ),
    ("acknowledged_records_survive_kills_and_power_loss", "single_node_swarm_synced"),
    ("acknowledged_records_survive_kills_without_any_sync", "single_node_swarm_unsynced_kills"),
    ("a_power_loss_takes_no_more_than_the_unsynced_end", "single_node_swarm_unsynced_power_loss"),
    ("our_client_rides_through_kills_and_power_loss", "client_survives_kills_and_power_loss"),
    ("a_crash_during_recovery_loses_nothing", "crash_during_recovery_loses_nothing"),
    (
        "a_crash_while_formatting_is_overcome_by_the_next_start",
        "crash_during_format_is_recoverable",
    ),
    (
        "a_log_directory_that_was_there_already_survives_a_power_loss",
        "existing_log_dir_survives_power_loss",
    ),
    ("a_full_disk_refuses_produce_and_serves_reads", "full_disk_rejects_produce_and_serves_fetch"),
    ("a_failed_fsync_ends_all_acknowledging", "failed_fsync_stops_acknowledgements"),
    (
        "the_next_process_builds_on_nothing_that_a_failed_fsync_has_lost",
        "restart_after_failed_fsync_ignores_page_cache",
    ),
    ("a_flipped_bit_is_never_served", "corrupt_batch_is_never_served"),
    (
        "a_batch_whose_offset_is_damaged_is_not_served_after_a_restart",
        "corrupt_base_offset_is_not_served_after_restart",
    ),
];

/// Translates the former name of a scenario. Any other name is returned unchanged.
pub(crate) fn current_scenario_name(name: &str) -> &str {
    SCENARIO_NAMES.iter().find(|(former, _)| *former == name).map_or(name, |(_, current)| current)
}

#[cfg(test)]
mod tests {
    use super::SCENARIO_NAMES;
    use crate::scenario;

    #[test]
    fn former_scenario_names_select_the_renamed_scenarios() {
        for (former, current) in SCENARIO_NAMES {
            assert_eq!(scenario::pick(Some(former), 0).unwrap().name, *current);
        }
    }
}
