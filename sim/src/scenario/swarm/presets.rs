//! The swarm, and the presets that narrow its choices.

use super::{super::checks::without_false_damage, plan::Plan};
use crate::{nemesis::Fault, run::Scenario};

/// The choices that a swarm may draw. All presets draw settings, limits and rare paths.
#[derive(Debug)]
pub(super) struct Preset {
    /// The lengths of the main period of faults, of which the seed picks one.
    pub(super) seconds: &'static [u64],
    /// `Name` is on in all seeds, and `Name?` in half of them.
    pub(super) choices: &'static [&'static str],
}

/// All choices, and all faults, as often as usual.
pub(super) const ANY: &str = "*";
pub(super) const FAULTS: &str = "faults";

const CLUSTER: &str = "Records TopicChurn? UncleanTopic? Compaction? TopicAdmin? SeveralDisks?";
const GROUPS: &str = "ClassicGroup ConsumerGroup Offsets";
const REQUESTS: &str = "LostResponses? Duplicates?";
const WRITES: &str = "Transactions Compaction? Retention? Duplicates LostResponses?";
const MOVES: &str = "Reassign Throttle? MoveLogDir? Decommission? ChangeVoters? Balancer?";
const ELECTIONS: &str = "Elect SlowDown";
const DAMAGE: &str = "FileDamage BitRot? Kill? PowerLoss? Wipe? Restart? Election? Cut? SlowDisk?";
const SLIPS: &str = "FileSlip DecayEverywhere? ForgottenDisk? FullDisk? Kill? PowerLoss? Election";
const RECKLESS: &str = "OffsetsAndSchemas? SlipSeries? FollowAdvice? RollBackBroker?";
const MIRRORED: &str = "Pipeline Compaction Tiering? Security? Elect?";
const BACKED_UP: &str = "Backup Tiering? Security? TopicChurn? Retention? Elect? Dense?";
const SINGLE: &str = "SingleNode Records TopicAdmin Kill KillWhileStarting KillWithinChange Restart \
                      Cut Reset Silence SlowLink SlowDisk ClockJump";
const POWER: &str = "PowerLoss PowerLossWhileStarting PowerLossWithinChange";

pub(super) const MIRROR_SOURCE: Preset = Preset {
    seconds: &[15],
    choices: &["Transactions Pipeline Tiering? Journal? Reassign? Security?", FAULTS],
};

impl Preset {
    /// The percentage of the seeds that draw a choice.
    pub(super) fn percent(&self, name: &str, usual: u32) -> u32 {
        let percent = |word: &str| match word {
            ANY => Some(usual),
            FAULTS => (Fault::named(name).is_some() || name == "ShortFaults").then_some(usual),
            _ if word == name => Some(100),
            _ => (word.strip_suffix('?') == Some(name)).then_some(50),
        };
        self.choices.iter().flat_map(|it| it.split(' ')).find_map(percent).unwrap_or(0)
    }
}

macro_rules! presets {
    ($($group:ident { $($name:ident: $seconds:tt $choices:tt)+ })+) => {
        $(
            /// Presets of the swarm.
            pub(crate) const $group: &[Scenario] = &[$({
                const PRESET: &Preset = &Preset { seconds: &$seconds, choices: &$choices };
                Scenario::new(stringify!($name), || Plan::draw(PRESET, "").spec(), |world| {
                    without_false_damage(Box::pin(super::run(world, Plan::draw(PRESET, ""))))
                })
            }),+];
        )+

        pub(in crate::scenario) const PRESETS: &[&[Scenario]] = &[$($group),+];

        #[cfg(test)]
        pub(super) const ALL: &[Preset] = &[$($(Preset { seconds: &$seconds, choices: &$choices },)+)+];
    };
}

presets! {
    CLUSTER_SWARMS {
        cluster_swarm_all_faults: [60] [CLUSTER, "Journal?", FAULTS]
        cluster_swarm_no_faults: [20] [CLUSTER]
    }
    SWARM { swarm: [10, 20, 20, 40] [ANY] }
    GROUP_SWARMS {
        group_swarm_all_faults: [60] [GROUPS, "LostResponses?", FAULTS]
        group_swarm_no_faults: [20] [GROUPS]
    }
    DAMAGE_SWARMS { damage_swarm: [30] [CLUSTER, DAMAGE]
        slip_swarm: [30] [CLUSTER, "Journal? Retention? Transactions?", SLIPS] }
    ADDRESS_SWARMS { address_swarm: [30] [CLUSTER, "Misdirect SecondQuorum?", FAULTS] }
    LASTING_FAULT_SWARMS { lasting_fault_swarm: [0] ["LastingFault HostNames? Tiering? Offsets?"] }
    KERNEL_FAULT_SWARMS { kernel_fault_swarm: [10] [CLUSTER, "KernelFaults Journal? LastingFault?", FAULTS] }
    REHEARSAL_SWARMS { rehearsal_swarm: [0] ["Rehearsal SeveralDisks? Tiering? Offsets?"] }
    RECOVERY_SWARMS { recovery_swarm: [12] ["Records Recovery Journal?", FAULTS] }
    LAST_COPY_SWARMS {
        last_copy_swarm: [30] ["NoBudget Reassign? Tiering? Retention? SeveralDisks?", RECKLESS, FAULTS]
        last_copy_recovery_swarm: [10] ["NoBudget Recovery Kill? PowerLoss? ShortFaults"]
    }
    UNDELETE_SWARMS {
        undelete_swarm: [30] ["Undelete Journal? SeveralDisks? Reassign? Elect?", REQUESTS, FAULTS]
    }
    DIVERGENCE_SWARMS { divergence_swarm: [0] ["Divergence"] }
    JOURNAL_SWARMS {
        journal_swarm: [30] [CLUSTER, "Journal PowerLossWithinChange WidePowerLoss", FAULTS]
        journal_damage_swarm: [30] [CLUSTER, "Journal", DAMAGE]
    }
    JOURNAL_DIVERGENCE_SWARMS { journal_divergence_swarm: [0] ["Journal Divergence"] }
    TRANSACTION_SWARMS { transaction_swarm_all_faults: [20] [WRITES, FAULTS] }
    PIPELINE_SWARMS { pipeline_swarm_all_faults: [20] ["Pipeline ExpiringIds?", REQUESTS, FAULTS] }
    SHARE_SWARMS {
        share_swarm_all_faults: [20] ["ShareGroup", REQUESTS, FAULTS]
        share_swarm_with_transactions: [20] ["ShareGroup Transactions", REQUESTS, FAULTS]
    }
    CHANGING_QUEUE_SWARMS {
        share_swarm_with_changing_logs: [20] ["ChangingQueues UncleanTopic Retention?", CLUSTER, FAULTS]
        share_swarm_with_lost_tails: [20] ["ChangingQueues", SINGLE, POWER]
    }
    REGISTRY_SWARMS { registry_swarm: [20] ["Registry Elect? Reassign? Tiering?", REQUESTS, FAULTS] }
    STREAMS_SWARMS { streams_swarm_all_faults: [40] ["StreamsGroup", REQUESTS, FAULTS] }
    CLUSTER_OPERATIONS { cluster_swarm_with_operations: [30] [CLUSTER, MOVES, FAULTS] }
    GROUP_OPERATIONS { group_swarm_with_operations: [30] [GROUPS, MOVES, FAULTS] }
    TRANSACTION_OPERATIONS { transaction_swarm_with_operations: [20] [WRITES, MOVES, FAULTS] }
    SHARE_OPERATIONS { share_swarm_with_operations: [20] ["ShareGroup", MOVES, FAULTS] }
    CLUSTER_ELECTIONS { cluster_swarm_with_elections: [30] [CLUSTER, ELECTIONS, FAULTS] }
    GROUP_ELECTIONS { group_swarm_with_elections: [30] [GROUPS, ELECTIONS, FAULTS] }
    TRANSACTION_ELECTIONS { transaction_swarm_with_elections: [20] [WRITES, ELECTIONS, FAULTS] }
    SHARE_ELECTIONS { share_swarm_with_elections: [20] ["ShareGroup", ELECTIONS, FAULTS] }
    TIERED_ELECTIONS { tiered_swarm_with_elections: [20] ["Tiering", WRITES, ELECTIONS, FAULTS] }
    CLUSTER_SECURITY { cluster_swarm_with_security: [30] [CLUSTER, "Security", FAULTS] }
    GROUP_SECURITY { group_swarm_with_security: [30] [GROUPS, "Security", FAULTS] }
    TRANSACTION_SECURITY { transaction_swarm_with_security: [20] [WRITES, "Security", FAULTS] }
    SHARE_SECURITY { share_swarm_with_security: [20] ["ShareGroup Security", REQUESTS, FAULTS] }
    TIERED_DELETION_SWARMS { tiered_deletion_swarm: [40] ["Tiering Retention Reassign?", FAULTS] }
    TIERED_SWARMS { tiered_swarm_all_faults: [30] [CLUSTER, "Tiering Reassign?", FAULTS] }
    TIERED_TRANSACTION_SWARMS { tiered_transaction_swarm: [20] [WRITES, "Tiering Reassign?", FAULTS] }
    TIERED_RESTORE_SWARMS { tiered_restore_swarm: [0] ["Restore", FAULTS] }
    TIERED_SHARE_SWARMS { tiered_share_swarm: [20] ["Tiering ShareGroup Transactions", FAULTS] }
    TIERED_DIVERGENCE_SWARMS { tiered_divergence_swarm: [0] ["Tiering Divergence"] }
    TIERED_RECOVERY_SWARMS { tiered_recovery_swarm: [12] ["Tiering Records Recovery", FAULTS] }
    MIRROR_SWARMS {
        mirror_promotion_swarm: [15] ["MirrorPromotion", MIRRORED, FAULTS]
        mirror_failover_swarm: [15] ["MirrorFailover", MIRRORED, FAULTS]
    }
    BACKUP_SWARMS { backup_swarm: [15] [BACKED_UP, REQUESTS, FAULTS] }
    DISASTER_SWARMS {
        lost_disks_swarm: [0] ["LostDisks", FAULTS]
        rollback_swarm: [0] ["Rollback", FAULTS]
        stray_life_swarm: [0] ["StrayLife", FAULTS]
        lost_store_swarm: [0] ["LostStore", FAULTS]
        old_backup_swarm: [0] ["OldBackup", FAULTS]
        way_back_swarm: [0] ["WayBack", FAULTS]
        spare_quorum_swarm: [0] ["SpareQuorum", FAULTS]
    }
    SINGLE_SWARMS {
        single_node_swarm_synced: [30] [SINGLE, POWER, "Journal"]
        single_node_swarm_unsynced_kills: [30] [SINGLE]
        single_node_swarm_unsynced_power_loss: [30] [SINGLE, POWER]
        client_survives_kills_and_power_loss: [40] [SINGLE, POWER, "Journal"]
    }
}
