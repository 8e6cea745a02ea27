//! The scenarios: what is done, what goes wrong, what must hold.

mod client_library;
mod cluster;
mod compaction;
mod coordinators;
mod damaged_store;
mod deleted_records;
mod directed;
mod epochs;
mod failover;
mod full_disk;
mod group_members;
mod groups;
mod interregnum;
mod leader_alone;
mod ledger;
mod minimum;
mod offsets_log;
mod owners;
mod power;
mod quorum;
mod rebalances;
mod recreation;
mod replaced_disk;
mod silence;
mod slow_disk;
mod slow_quorum;
mod story;
mod swarm;
mod unclean;
mod upgrade;
mod young_topics;

use anyhow::{Context, Result, bail};
use futures_util::future::LocalBoxFuture;

use crate::{shape::Shape, world::World};

/// A story that can be told with any seed.
#[derive(Debug)]
pub struct Scenario {
    /// A sentence: what holds if the story goes well.
    pub name: &'static str,
    shape: fn() -> Shape,
    play: Play,
}

type Play = fn(World) -> LocalBoxFuture<'static, Result<()>>;

impl Scenario {
    /// A story under a name.
    #[must_use]
    pub const fn new(name: &'static str, shape: fn() -> Shape, play: Play) -> Self {
        Self { name, shape, play }
    }

    /// The cluster that it's played on.
    #[must_use]
    pub fn shape(&self) -> Shape {
        (self.shape)()
    }

    /// Plays it.
    ///
    /// # Errors
    /// What did not hold.
    pub async fn play(&self, world: World) -> Result<()> {
        (self.play)(world).await
    }
}

macro_rules! scenarios {
    ($($group:ident on ($shape:expr) { $($module:ident::$name:ident,)+ })+) => {
        $(
            /// A group of them.
            pub const $group: &[Scenario] = &[$(
                Scenario::new(stringify!($name), $shape, |world| Box::pin($module::$name(world))),
            )+];
        )+

        const GROUPS: &[&[Scenario]] = &[$($group),+];
    };
}

scenarios! {
    CLUSTER_SWARMS on (Shape::of_the_seed) {
        cluster::a_cluster_keeps_its_word_under_everything,
        cluster::a_cluster_keeps_its_word_in_calm_weather,
    }
    GROUP_SWARMS on (groups::with_groups) {
        groups::consumer_groups_keep_their_word_under_everything,
        groups::consumer_groups_keep_their_word_in_calm_weather,
    }
    CLUSTER_STORIES on (three_nodes) {
        failover::what_all_replicas_have_survives_the_leaders_crash,
        failover::what_all_replicas_have_survives_the_leaders_isolation,
        failover::what_all_replicas_have_survives_the_power_loss_of_one,
        failover::a_leader_that_was_deposed_cannot_acknowledge,
        failover::a_leader_that_was_deposed_denies_nothing_that_its_successor_has,
        failover::a_producer_leaves_a_deposed_leader_that_does_not_know_it,
        failover::what_hangs_at_a_lost_leader_is_acknowledged_by_the_next,
        failover::leadership_that_moves_twice_leaves_equal_logs,
        interregnum::whoever_led_in_between_keeps_nothing_that_only_it_had,
        failover::a_rolling_restart_loses_nothing,
        failover::the_controllers_death_in_the_middle_of_a_change_is_survived,
        power::what_was_synced_first_survives_the_power_loss_of_everybody,
        power::without_syncs_the_power_loss_of_everybody_takes_only_an_unsynced_end,
        upgrade::a_rolling_restart_into_a_higher_metadata_version_and_back_loses_nothing,
    }
    FULL_FOLLOWER on (full_disk::three_brokers_with_endless_lag) {
        full_disk::full_follower_leaves_the_isr_until_it_has_space,
    }
    STORIES_WITH_CONTROLLERS_APART on (three_brokers) {
        leader_alone::what_a_leader_alone_acknowledged_is_lost_only_from_the_next_epoch_on,
        full_disk::a_follower_whose_disk_was_full_follows_again,
        unclean::without_unclean_elections_a_partition_waits_and_loses_nothing,
        unclean::with_an_unclean_election_a_partition_is_available_and_its_loss_is_told_exactly,
        epochs::a_follower_keeps_what_is_above_its_own_high_watermark,
        epochs::a_registration_that_is_over_cannot_join_the_in_sync_replicas,
        epochs::a_replica_that_was_refused_is_not_let_in_by_the_same_request,
        epochs::who_led_without_a_word_still_knows_whose_the_records_before_are,
        minimum::an_eligible_replica_leads_when_the_last_one_in_sync_has_lost_its_memory,
        minimum::a_follower_that_is_left_alone_shows_what_was_acknowledged_just_before,
        minimum::what_waits_while_too_few_are_in_sync_is_not_acknowledged,
        minimum::a_lower_minimum_acknowledges_nothing_where_nobody_leads_any_more,
        quorum::a_controller_without_followers_neither_commits_nor_keeps_its_brokers,
        quorum::a_controller_that_no_broker_reaches_lets_another_one_be_active,
        quorum::a_configuration_that_was_changed_through_one_broker_is_told_by_all,
        quorum::a_controller_that_cannot_write_gives_up,
        quorum::a_device_that_was_mended_in_time_ends_no_controller,
        quorum::a_voter_that_comes_back_makes_nobody_active_beside_its_leader,
        recreation::a_topic_that_is_created_again_brings_nothing_back,
        deleted_records::deleted_records_are_gone_with_the_next_leader_too_and_no_others,
        deleted_records::whoever_ends_where_the_log_begins_by_now_follows_again,
        silence::a_connection_that_fell_silent_keeps_no_replica_out_for_long,
        silence::a_broker_that_stood_still_before_it_registered_comes_into_service,
        replaced_disk::a_last_leader_with_a_new_disk_gives_way_to_who_has_a_log,
        compaction::a_compacted_log_still_tells_where_every_epoch_began,
        compaction::a_record_stays_when_what_replaced_it_is_lost,
        compaction::a_deleted_key_stays_deleted_though_a_replica_was_away,
        unclean::who_was_elected_uncleanly_has_the_only_copy_until_others_are_in_sync,
        unclean::replicas_that_were_elected_uncleanly_by_turns_find_where_their_logs_part,
        unclean::who_is_elected_again_voids_its_rivals_records_also_where_it_has_deleted_its_own,
        unclean::a_replica_keeps_nothing_that_it_cannot_compare,
        unclean::a_replica_whose_log_retention_has_emptied_follows_from_where_the_logs_part,
        unclean::a_replica_that_began_behind_what_was_deleted_begins_again_with_another_leader,
        young_topics::a_replica_that_found_no_room_begins_when_there_is_some,
        young_topics::a_young_log_keeps_its_beginning_when_the_power_fails,
        young_topics::a_leader_that_hears_late_of_its_partition_takes_the_first_batch_first,
    }
    GROUP_STORIES on (ledger::three_nodes_with_groups) {
        coordinators::a_committed_offset_survives_its_coordinator,
        coordinators::a_topic_that_is_created_again_is_read_from_its_beginning,
        coordinators::a_deposed_coordinator_neither_commits_nor_tells_what_was_so_once,
        group_members::a_member_that_was_given_up_cannot_commit,
        group_members::a_static_members_new_process_fences_the_old_one,
        rebalances::a_storm_of_rebalances_ends_when_the_members_stay,
        owners::a_partition_has_one_owner_at_a_time_among_members_that_are_well,
        recreation::a_member_is_given_all_of_a_topic_that_is_created_again,
    }
    GROUP_STORIES_WITH_CONTROLLERS_APART on (ledger::three_brokers_with_groups) {
        coordinators::a_coordinator_deposed_while_it_reads_says_so,
        coordinators::a_coordinator_that_goes_on_after_a_pause_tells_nothing_old,
        coordinators::a_new_coordinator_tells_nothing_before_it_knows_everything,
        rebalances::groups_in_every_state_go_on_with_their_next_coordinator,
    }
    STORIES_OF_THE_OFFSETS on (offsets_log::three_brokers_of_which_one_is_enough) {
        offsets_log::coordinators_tell_what_is_in_their_log_after_its_end_was_cut_off,
        offsets_log::coordinators_tell_what_is_in_their_log_after_an_unclean_election,
        offsets_log::coordinators_tell_what_is_in_their_log_after_its_topic_was_created_again,
    }
    STORIES_OF_QUIET_GROUPS on (group_members::with_short_memory_for_offsets) {
        group_members::the_offsets_of_a_group_with_members_do_not_expire,
    }
    LOST_RESPONSES on (owners::with_long_sessions) {
        owners::lost_heartbeat_responses_fence_no_member,
    }
    STORIES_OF_FIVE on (power::five_brokers) {
        power::what_all_replicas_have_survives_the_power_loss_of_all_but_one_of_the_minimum,
    }
    STORIES_OF_FIVE_CONTROLLERS on (quorum::five_controllers) {
        quorum::a_controller_that_too_few_follow_gives_way_to_a_quorum,
    }
    STORIES_OF_INTRODUCED_CONTROLLERS on (quorum::three_introduced_controllers) {
        quorum::a_controller_that_lost_its_disk_makes_nobody_active_who_lacks_what_it_had,
    }
    QUORUM_FAULTS on (slow_quorum::three_controllers) {
        slow_quorum::quorum_elects_and_keeps_a_leader_with_slow_syncs,
        slow_quorum::quorum_elects_and_keeps_a_leader_with_slow_dns,
        slow_quorum::quorum_elects_and_keeps_a_leader_with_slow_links,
        damaged_store::damaged_voter_neither_votes_nor_leads_until_refilled,
        slow_quorum::leader_with_a_hung_disk_is_replaced,
    }
    STORIES_OF_SNAPSHOTS on (quorum::with_short_memory) {
        quorum::who_was_away_for_long_is_given_a_snapshot_while_clients_are_served,
    }
    SINGLE_SWARMS on (Shape::single) {
        swarm::acknowledged_records_survive_kills_and_power_loss,
        swarm::acknowledged_records_survive_kills_without_any_sync,
        swarm::a_power_loss_takes_no_more_than_the_unsynced_end,
        client_library::our_client_rides_through_kills_and_power_loss,
    }
    SINGLE_STORIES on (Shape::single) {
        directed::a_crash_during_recovery_loses_nothing,
        slow_disk::created_topic_is_visible_at_once_on_a_slow_disk,
        directed::a_crash_while_formatting_is_overcome_by_the_next_start,
        directed::a_log_directory_that_was_there_already_survives_a_power_loss,
        directed::a_full_disk_refuses_produce_and_serves_reads,
        directed::a_failed_fsync_ends_all_acknowledging,
        directed::the_next_process_builds_on_nothing_that_a_failed_fsync_has_lost,
        directed::a_flipped_bit_is_never_served,
        directed::a_batch_whose_offset_is_damaged_is_not_served_after_a_restart,
    }
}

/// Small, and quick to notice who has fallen behind.
fn three_nodes() -> Shape {
    Shape::combined(3).with("replica.lag.time.max.ms=2000")
}

/// The same with controllers elsewhere, who are there when the brokers aren't. Leaders stay where
/// they are while nothing happens to them.
fn three_brokers() -> Shape {
    Shape::separate(3, 3)
        .with("replica.lag.time.max.ms=2000")
        .with("ottla.log.dir.free.bytes.min=0")
        .with("auto.leader.rebalance.enable=false")
}

/// All of them.
pub fn all() -> impl Iterator<Item = &'static Scenario> {
    GROUPS.iter().copied().flatten()
}

/// The scenario of that name; without a name, the one that the seed picks: of ten seeds six play
/// the cluster's swarm.
///
/// # Errors
/// There is none of that name.
pub fn pick(name: Option<&str>, seed: u64) -> Result<&'static Scenario> {
    let Some(name) = name else {
        let (round, turn) = (seed / 10, seed % 10);
        let groups = match turn {
            6 => return Ok(&GROUP_SWARMS[0]),
            7 => &[SINGLE_SWARMS][..],
            8 => &[
                CLUSTER_STORIES,
                STORIES_WITH_CONTROLLERS_APART,
                FULL_FOLLOWER,
                GROUP_STORIES,
                GROUP_STORIES_WITH_CONTROLLERS_APART,
                STORIES_OF_THE_OFFSETS,
                STORIES_OF_QUIET_GROUPS,
                LOST_RESPONSES,
                STORIES_OF_FIVE,
                STORIES_OF_FIVE_CONTROLLERS,
                STORIES_OF_INTRODUCED_CONTROLLERS,
                STORIES_OF_SNAPSHOTS,
                QUORUM_FAULTS,
            ],
            9 => &[SINGLE_STORIES],
            _ => return Ok(&CLUSTER_SWARMS[0]),
        };
        let round = usize::try_from(round).unwrap_or(usize::MAX);
        let mut endlessly = groups.iter().copied().flatten().cycle();
        let count: usize = groups.iter().map(|group| group.len()).sum();
        return endlessly.nth(round % count).context("a group of none");
    };
    match all().find(|scenario| scenario.name == name) {
        Some(scenario) => Ok(scenario),
        None => bail!("there is no scenario {name}: `sim list` names them"),
    }
}
