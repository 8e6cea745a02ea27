//! Coverage points: counters of rare situations. A campaign that never reaches one has not tested
//! it.

use std::collections::BTreeMap;

/// The hit count of each coverage point, by name.
pub(crate) type Reached = BTreeMap<&'static str, u64>;

macro_rules! coverage_points {
    ($( $(#[$doc:meta])* $name:ident = $text:literal; )*) => {
        $( $(#[$doc])* pub(crate) const $name: &str = $text; )*

        /// All coverage points that the observer detects.
        pub(crate) const ALL: &[&str] = &[$( $name ),*];
    };
}

coverage_points! {
    /// A leader is deposed while it has uncommitted records.
    LEADER_DEPOSED_WITH_UNCOMMITTED = "a leader is deposed with records uncommitted";
    /// The leader must not rely on its high watermark until the followers have fetched.
    NEW_LEADER_LAGS_HIGH_WATERMARK = "a new leader's high watermark is below its epoch's start";
    /// A follower truncates its log.
    TRUNCATION = "a follower truncates";
    /// The divergence spans more than one leader epoch (KIP-279).
    TRUNCATION_OVER_EPOCHS = "a follower truncates over two epochs";
    /// The ISR shrinks.
    ISR_SHRUNK = "the ISR shrinks";
    /// The ISR of a replicated partition shrinks to one member.
    ISR_SHRUNK_TO_ONE = "the ISR shrinks to one";
    /// The ISR expands.
    ISR_EXPANDED = "the ISR expands";
    /// A leader sends AlterPartition.
    ISR_PROPOSED = "a leader proposes an ISR";
    /// A partition is offline.
    LEADERLESS = "a partition has no leader";
    /// A member of the ELR is elected (KIP-966).
    ELIGIBLE_ELECTED = "an eligible replica is elected";
    /// The last known leader is elected, although it may have lost data (KIP-966).
    LAST_KNOWN_ELECTED = "the last known leader is elected";
    /// The ISR and the ELR are empty, and the controller compares the logs of all replicas.
    MOST_COMPLETE_ELECTED = "the most complete log is elected";
    /// A replica outside the ISR and the ELR is elected.
    UNCLEAN_ELECTED = "a leader is elected uncleanly";
    /// An election loses committed records.
    COMMITTED_LOST = "an election loses committed records";
    /// A record acknowledged with acks=1 is lost.
    ACKS_ONE_LOST = "a record acknowledged by its leader alone is lost";
    /// A deposed leader appends a batch.
    ZOMBIE_APPENDS = "a deposed leader appends";
    /// A deposed leader advances its high watermark.
    ZOMBIE_COMMITS = "a deposed leader moves its high watermark";
    /// Compaction removes superseded values.
    COMPACTION = "a log is compacted";
    /// A power loss drops unsynced records.
    POWER_LOSS_TOOK_RECORDS = "a power loss takes records";
    /// Recovery finds a batch whose append was never reported, because the process died first.
    DIED_IN_AN_APPEND = "a process dies between writing a batch and saying so";
    /// A controller loads an image from a snapshot or from its store.
    CONTROLLER_RESTORED = "a controller restores an image";
    /// The active controller changes.
    CONTROLLER_FAILOVER = "another controller becomes active";
    /// A broker is fenced.
    BROKER_FENCED = "a broker is fenced";
    /// A broker registers with a new incarnation.
    BROKER_RETURNED = "a broker registers again";
    /// A deleted topic's name is reused.
    TOPIC_RECREATED = "a topic is created again under its name";
    /// A deleted topic comes back from the trash.
    TOPIC_UNDELETED = "a topic is undeleted";
    /// A topic is deleted while one of its replicas is offline.
    TOPIC_DELETED_BEHIND_A_BROKER = "a topic is deleted while a replica is down";
    /// A coordinator commits a PrepareCommit record.
    TRANSACTION_COMMITTED = "a transaction commits";
    /// A coordinator commits a PrepareAbort record.
    TRANSACTION_ABORTED = "a transaction aborts";
    /// A transactional id has used up its epochs.
    PRODUCER_ID_REPLACED = "a transactional id gets a new producer id";
    /// A coordinator commits the tombstone of an idle transactional id.
    TRANSACTIONAL_ID_EXPIRED = "a transactional id expires";
    /// A marker is written to a partition in which its producer has no open transaction.
    MARKER_WITHOUT_RECORDS = "a marker ends no open transaction";
}

/// The counters of one run.
#[derive(Debug, Default)]
pub(crate) struct Coverage(Reached);

impl Coverage {
    pub(crate) fn reach(&mut self, point: &'static str) {
        *self.0.entry(point).or_default() += 1;
        protocol::coverage::reach(point);
    }

    pub(crate) fn reach_if(&mut self, condition: bool, point: &'static str) {
        if condition {
            self.reach(point);
        }
    }

    pub(crate) fn reached(&self) -> &Reached {
        &self.0
    }
}
