//! Released names that were replaced. They keep working; new code uses the replacements.

use crate::Bug;

macro_rules! bug_codes {
    ($( $code:ident => $name:ident, )+) => {
        impl Bug {
            $(
                #[doc = concat!("The former name of [`Self::", stringify!($name), "`].")]
                #[deprecated(note = "bugs have names: see this constant's documentation")]
                pub const $code: Self = Self::$name;
            )+

            /// The code that identified the bug before it had a name. Command lines
            /// accept it as an alias.
            #[must_use]
            pub const fn code(self) -> Option<&'static str> {
                match self {
                    $( Self::$name => Some(stringify!($code)), )+
                    _ => None,
                }
            }
        }
    };
}

bug_codes! {
    R1 => TruncateToHighWatermark,
    R2 => ShrinkIsrBeforeCommit,
    R3 => HighWatermarkIgnoresPendingIsr,
    R4 => LastReplicaCommitsAlone,
    R5 => StaleBrokerEpochJoinsIsr,
    R6 => UnknownEpochEndsAtLaterEpoch,
    R7 => FetchSkipsEpochCheck,
    R8 => ExpandIsrBeforeEpochStart,
    R9 => AppendStaleFetchResponse,
    R10 => MinIsrCheckedOnlyOnAppend,
    R12 => UncleanElectionWhileDisabled,
    R16 => LogOpenedByTopicName,
    R17 => AckBeforeReplication,
    R18 => DeposedLeaderReportsOutOfRange,
    R19 => StaleAlterPartitionExpandsIsr,
    R20 => ParkedFetchMissesHighWatermark,
    Q1 => VoteBeforeSync,
    Q2 => AppendAckBeforeSync,
    Q8 => AppliedIndexWrittenSeparately,
    Q10 => ActiveWithoutQuorumCheck,
    Q11 => PublishUncommittedMetadata,
    Q12 => VoteImmediatelyAfterRestart,
    Q13 => RestartedBrokerKeepsRegistration,
    Q14 => WipedVoterVotes,
    Q15 => DescribeConfigsSkipsReadBarrier,
    S1 => RecoveryTrustsFileLength,
    S2 => RecoveryPointAheadOfSync,
    S3 => IndexNotTruncated,
    S5 => FollowerSkipsCrcCheck,
    S7 => RetentionAboveHighWatermark,
    S8 => CompactionAboveHighWatermark,
    S9 => CompactionDropsEpoch,
    S10 => FailedSyncStaysInPageCache,
    T3 => OnlyLastProducerBatchCached,
    T4 => ProducerStateNotRebuilt,
    G1 => OffsetCommitSkipsFencing,
    G2 => AssignBeforeRevocation,
    G3 => OffsetCommitAckBeforeReplication,
    G4 => CoordinatorDoesNotResign,
    G5 => OffsetsExpireWithMembers,
    G6 => CoordinatorServesBeforeLoad,
    G8 => StaticMemberNotFenced,
}

/// Methods under their former names.
mod methods {
    use crate::ApiKey;

    impl ApiKey {
        /// The former name of `is_extension`.
        #[deprecated(note = "use `is_extension`")]
        #[must_use]
        pub fn is_ours(self) -> bool {
            self.is_extension()
        }
    }
}
