//! The planted bugs of mirrors.

use protocol::Bug;

use super::{PlantedBug, Tier};
use crate::property::{
    LSO_ADVANCES, MIRROR_CONVERGES, MIRROR_MATCHES_SOURCE, MIRROR_READ_ONLY,
    MIRROR_SKIPS_NO_RECORD, MIRROR_STOPS_CLEANLY, PROMOTION_LOSES_NOTHING,
};

pub(super) const BUGS: &[PlantedBug] = &[
    // Mirrored batches leave producer state.
    // A local producer with the same id is fenced, or its batch is dropped as a duplicate.
    PlantedBug {
        bug: Bug::MirrorKeepsProducerState,
        title: "mirrored batches leave producer state",
        tier: Tier::Canary,
        scenario: "failover_aborts_copied_transactions",
        properties: &[MIRROR_STOPS_CLEANLY],
    },
    // A mirror continues from its log end without comparing its log with the source's.
    // After an unclean election in the source, the mirror has records of two histories, and reports nothing.
    PlantedBug {
        bug: Bug::MirrorIgnoresDivergence,
        title: "a mirror continues from its log end without comparing its log with the source's",
        tier: Tier::A,
        scenario: "mirror_stops_where_its_source_diverged",
        properties: &[MIRROR_MATCHES_SOURCE, MIRROR_CONVERGES],
    },
    // A copied group offset may lie beyond the mirror's high watermark.
    // After a failover the group is out of range, or skips the first local records.
    PlantedBug {
        bug: Bug::MirrorOffsetsNotClamped,
        title: "a copied group offset may lie beyond the mirror's high watermark",
        tier: Tier::Canary,
        scenario: "promotion_waits_for_records_and_offsets",
        properties: &[MIRROR_SKIPS_NO_RECORD],
    },
    // A promotion completes although a partition lags.
    // The source's last records are lost, and local ones get their offsets.
    PlantedBug {
        bug: Bug::PromotionIgnoresLag,
        title: "a promotion completes although a partition lags",
        tier: Tier::Canary,
        scenario: "promotion_waits_for_records_and_offsets",
        properties: &[PROMOTION_LOSES_NOTHING],
    },
    // A promotion completes without a last copy of the group offsets.
    // A group repeats the records that it consumed after the last periodic copy.
    PlantedBug {
        bug: Bug::PromotionSkipsOffsetCopy,
        title: "a promotion completes without a last copy of the group offsets",
        tier: Tier::Canary,
        scenario: "promotion_waits_for_records_and_offsets",
        properties: &[PROMOTION_LOSES_NOTHING],
    },
    // A failover leaves the mirrored transactions open.
    // No coordinator of this cluster knows them, so `read_committed` consumers stop for ever.
    PlantedBug {
        bug: Bug::FailoverKeepsTransactionsOpen,
        title: "a failover leaves the mirrored transactions open",
        tier: Tier::Canary,
        scenario: "failover_aborts_copied_transactions",
        properties: &[LSO_ADVANCES, MIRROR_STOPS_CLEANLY],
    },
    // A transaction whose marker the source's retention has deleted stays open in the mirror.
    // The last stable offset stays behind, and the producer's next marker ends the transaction.
    PlantedBug {
        bug: Bug::SkippedRangeKeepsTransactions,
        title: "a transaction whose marker the source's retention has deleted stays open in the mirror",
        tier: Tier::Canary,
        scenario: "overtaken_mirror_drops_its_open_transaction",
        properties: &[LSO_ADVANCES],
    },
    // The leader of a read-only mirror topic writes the markers of a local coordinator.
    // The marker takes the offset of the source's next record, and may end a copied transaction.
    PlantedBug {
        bug: Bug::MirrorAcceptsLocalMarkers,
        title: "the leader of a read-only mirror topic writes the markers of a local coordinator",
        tier: Tier::Canary,
        scenario: "failover_aborts_copied_transactions",
        properties: &[MIRROR_READ_ONLY],
    },
];
