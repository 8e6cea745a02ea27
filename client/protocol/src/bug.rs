//! Planted bugs: switches that let the simulator break one correctness rule at a time.
//!
//! `if bug!(TruncateToHighWatermark) { .. }` tests whether a bug is armed. Outside the simulation
//! build it is a constant `false`, so production binaries contain neither the switches nor the
//! buggy code. The `sim` crate documents each bug's history and the check that catches it.

/// Tests whether a planted bug is armed: `bug!(TruncateToHighWatermark)`.
#[macro_export]
macro_rules! bug {
    ($name:ident) => {
        $crate::Bug::$name.is_armed()
    };
}

macro_rules! bugs {
    ($( $(#[$doc:meta])* $name:ident, )+) => {
        /// A planted bug that the simulator can arm.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Bug {
            $( $(#[$doc])* $name, )+
        }

        impl Bug {
            /// All planted bugs.
            pub const ALL: &[Self] = &[$( Self::$name, )+];
        }
    };
}

bugs! {
    /// A follower truncates to its own high watermark instead of by leader epoch (KIP-101).
    TruncateToHighWatermark,
    /// A leader shrinks its ISR before the controller commits the change (KIP-497).
    ShrinkIsrBeforeCommit,
    /// The high watermark ignores replicas that a pending ISR expansion adds.
    HighWatermarkIgnoresPendingIsr,
    /// The last in-sync replica commits alone, and leads again after losing data (KIP-966).
    LastReplicaCommitsAlone,
    /// The controller admits a replica with a stale broker epoch to the ISR (KIP-903).
    StaleBrokerEpochJoinsIsr,
    /// The end offset of an unknown leader epoch is that of a later epoch (KIP-279).
    UnknownEpochEndsAtLaterEpoch,
    /// A leader does not check the leader epoch of a follower's fetch (KIP-320).
    FetchSkipsEpochCheck,
    /// A follower serves a consumer beyond its high watermark (KIP-392).
    FollowerServesBeyondHighWatermark,
    /// A follower joins the ISR before it reaches the start offset of the leader's epoch.
    ExpandIsrBeforeEpochStart,
    /// A follower appends a fetch response from an earlier leader epoch.
    AppendStaleFetchResponse,
    /// `min.insync.replicas` is checked on append, and not again before the acknowledgement.
    MinIsrCheckedOnlyOnAppend,
    /// A replica outside the ISR is elected although unclean election is disabled.
    UncleanElectionWhileDisabled,
    /// A log is opened by topic name, whichever topic id it has (KIP-516).
    LogOpenedByTopicName,
    /// An acks=all produce is acknowledged after the leader's own append.
    AckBeforeReplication,
    /// A deposed leader reports offsets that its successor wrote as out of range.
    DeposedLeaderReportsOutOfRange,
    /// A delayed AlterPartition request adds a replica that was since rejected.
    StaleAlterPartitionExpandsIsr,
    /// A follower's parked fetch is not completed when the high watermark advances.
    ParkedFetchMissesHighWatermark,
    /// A reassignment completes before its adding replicas are in the ISR.
    ReassignmentCompletesEarly,
    /// A cancellation removes the adding replicas although only they are in sync.
    CancelDropsLastInSyncReplica,
    /// A broker keeps the log of a replica that a reassignment removed.
    RemovedReplicaKeepsLog,
    /// A vote is granted before it is synced.
    VoteBeforeSync,
    /// A Raft log entry is acknowledged before it is synced.
    AppendAckBeforeSync,
    /// The state machine and its applied index are not written atomically.
    AppliedIndexWrittenSeparately,
    /// A controller responds as active without confirming its leadership with the quorum.
    ActiveWithoutQuorumCheck,
    /// A controller acts on uncommitted metadata.
    PublishUncommittedMetadata,
    /// A SASL session still serves requests after its expiry, without re-authentication (KIP-368).
    SessionOutlivesExpiry,
    /// A restarted controller authorizes with the ACLs in its store, before it has caught up.
    ControllerServesStoredAcls,
    /// A broker adds the ACLs of a snapshot to those that it had.
    SnapshotKeepsRevokedAcls,
    /// A controller that knows no leader accepts the SCRAM users that it was formatted with.
    LeaderlessControllerAcceptsInitialUsers,
    /// A SASL session lasts as long as its user's name has any credential.
    SessionOutlivesRecreatedUser,
    /// A restarted controller votes while the leader's lease may still rely on it.
    VoteImmediatelyAfterRestart,
    /// A broker that restarts quickly is taken for its previous incarnation.
    RestartedBrokerKeepsRegistration,
    /// A controller that lost its disk votes before the quorum has refilled it.
    WipedVoterVotes,
    /// A broker serves DescribeConfigs without the read barrier.
    DescribeConfigsSkipsReadBarrier,
    /// Log recovery trusts the length of a segment file.
    RecoveryTrustsFileLength,
    /// The recovery point is ahead of the synced data.
    RecoveryPointAheadOfSync,
    /// An index is not truncated with its log.
    IndexNotTruncated,
    /// A follower does not check the CRC of replicated batches.
    FollowerSkipsCrcCheck,
    /// A log switches to its copy in another log directory before that copy is synced.
    SwitchBeforeCopyIsSynced,
    /// The switch to another log directory omits the batches appended since the last copy step.
    SwitchSkipsLastAppends,
    /// Retention deletes records that are not yet replicated.
    RetentionAboveHighWatermark,
    /// Compaction takes records that are not yet replicated into account.
    CompactionAboveHighWatermark,
    /// Compaction leaves no batch of a leader epoch whose records were all superseded.
    CompactionDropsEpoch,
    /// Data that a failed sync lost stays in the page cache, where the next process reads it.
    FailedSyncStaysInPageCache,
    /// Only a producer's last batch is kept for duplicate detection.
    OnlyLastProducerBatchCached,
    /// Producer state is not rebuilt from the log.
    ProducerStateNotRebuilt,
    /// OffsetCommit checks neither the member nor its generation.
    OffsetCommitSkipsFencing,
    /// A partition is assigned before its previous owner has revoked it.
    AssignBeforeRevocation,
    /// An offset commit is acknowledged before it is replicated.
    OffsetCommitAckBeforeReplication,
    /// A coordinator keeps serving after another broker leads its partition.
    CoordinatorDoesNotResign,
    /// A coordinator's lease lasts a whole broker session, although the broker can be fenced sooner.
    CoordinatorLeaseLastsSession,
    /// One broker's report that another is silent suffices to fence it.
    OneWitnessFencesBroker,
    /// Offsets expire while the group has members.
    OffsetsExpireWithMembers,
    /// A new coordinator serves requests before it has loaded its partition.
    CoordinatorServesBeforeLoad,
    /// OffsetFetch reads the view before it holds the acknowledged commits.
    OffsetFetchReadsLaggingView,
    /// A static member's old process is not fenced when a new one replaces it.
    StaticMemberNotFenced,
    /// A member's epoch advances between two revocations.
    EpochAdvancesBetweenRevocations,
    /// A heartbeat retried with the previous epoch advances the member's epoch again.
    RetriedHeartbeatAdvancesEpoch,
    /// A transactional batch is appended without verification by the coordinator (KIP-890).
    ProduceSkipsVerification,
    /// A verification that began before a marker still admits a batch after it.
    VerificationSurvivesMarker,
    /// A partition accepts the marker of a deposed transaction coordinator.
    MarkerSkipsCoordinatorEpochCheck,
    /// A protocol 2 marker that was already written is rejected when it is sent again.
    RepeatedMarkerRejected,
    /// A late protocol 2 marker ends the producer's next transaction.
    EqualEpochMarkerEndsTransaction,
    /// The last stable offset moves when a marker is appended, before it is replicated.
    LastStableOffsetMovesOnAppend,
    /// A `read_committed` fetch reads beyond the last stable offset.
    ReadCommittedUpToHighWatermark,
    /// A fetch that waited for records is answered without its aborted transactions.
    ParkedFetchOmitsAbortedList,
    /// The aborted list omits transactions whose marker is in a later segment.
    AbortedListOmitsLaterSegments,
    /// A follower does not index aborted transactions.
    FollowerSkipsTransactionIndex,
    /// Log recovery does not rebuild the transaction index.
    TransactionIndexNotRebuilt,
    /// Compaction removes a marker while records of its transaction remain.
    CompactionDropsMarkerEarly,
    /// A protocol 2 transaction ends without an epoch bump (KIP-890).
    EndTxnKeepsEpoch,
    /// Partitions count as added before their `__transaction_state` record is committed.
    AddPartitionsAckBeforeCommit,
    /// Markers are sent before the transaction's outcome is committed.
    MarkersBeforePrepareCommitted,
    /// InitProducerId does not fence the previous producer with an epoch bump.
    InitProducerIdKeepsEpoch,
    /// The producer ids around an epoch overflow are lost in a coordinator failover.
    NextProducerIdNotStored,
    /// The coordinator treats a marker that failed with a retriable error as written.
    MarkerSenderGivesUp,
    /// The late duplicate of a protocol 1 marker ends the producer's next transaction.
    LateMarkerEndsNextTransaction,
    /// A new coordinator does not send the markers of prepared transactions.
    LoadSkipsPreparedTransactions,
    /// A transactional offset commit takes effect before its marker.
    TransactionalOffsetAppliedAtOnce,
    /// A commit marker applies a pending offset over a later plain commit.
    PendingOffsetOverwritesLaterCommit,
    /// OffsetFetch with `require_stable` responds while offsets are pending (KIP-447).
    OffsetFetchIgnoresPendingOffsets,
    /// A leader that is removed from the voters stays the active controller.
    RemovedLeaderStaysActive,
    /// A leader takes any single voter for itself, and so needs no acknowledgement for its lease.
    LeaseAssumesSoleVoterIsLeader,
    /// A disaster recovery elects leaders from the ISR in its stale metadata.
    RecoveryTrustsStaleIsr,
    /// A disaster recovery does not advance the next producer id.
    RecoveryKeepsProducerIds,
    /// A broker treats logs that recovered metadata does not know as those of deleted topics.
    RecoveryDeletesUnknownLogs,
    /// A broker accepts a controller of an older quorum generation.
    BrokerAcceptsOlderGeneration,
    /// The balancer rebuilds the replicas of a broker as soon as it is fenced.
    BalancerReactsToRestart,
    /// The balancer goes on while a rack or over a third of the brokers is down.
    BalancerIgnoresOutage,
    /// A broker reports `throttle_time_ms`, but keeps serving the connection (KIP-219).
    ThrottledConnectionKeepsReading,
    /// A follower's fetch confirms the leadership as of the arrival of its previous fetch.
    QueuedFetchesConfirmLeadership,
    /// Pages that a read brings back from the device still count as verified.
    EvictedPagesStayVerified,
    /// A truncation shortens a file in place, although a socket may hold its pages.
    TruncationChangesSentBytes,
    /// OffsetFetch relies on the coordinator's lease, which a reassignment does not wait for.
    OffsetFetchTrustsLease,
    /// An election without a complete replica takes the last known leader, whatever its log holds.
    ElectionIgnoresLogs,
    /// A replica whose log ends below its own recovery point stays eligible after a clean stop.
    ShortLogStaysEligible,
    /// A transaction index is believed without its checksum.
    TransactionIndexNotVerified,
    /// A replica whose file system hangs keeps its place in the ISR.
    HungReplicaStaysInIsr,
    /// A broker uses any controller that has its cluster id, even one of another quorum.
    BrokerFollowsOtherQuorum,
    /// A controller keeps its connection to an address that another node has taken.
    RaftKeepsWrongPeer,
    /// A new leader treats the holes between stored ranges as finished.
    ShareHolesFinishedOnLoad,
    /// An acknowledgement is confirmed before the share coordinator has stored it.
    ShareAckBeforeStore,
    /// A record whose lock expires is delivered beyond the delivery limit.
    LockExpiryIgnoresDeliveryLimit,
    /// The end of a share session takes back the delivery counts of its records.
    SessionCloseTakesBackDelivery,
    /// The release at the end of a share session stops at another member's record.
    ReleaseStopsAtOtherMember,
    /// The close of a member's old connection ends its new share session.
    OldConnectionEndsShareSession,
    /// A waiting ShareFetch is not woken when the limit admits records again.
    ShareFetchMissesFreedLimit,
    /// The share coordinator stores the write of a deposed leader.
    ShareWriteSkipsLeaderEpoch,
    /// A share group starts a subscribed topic's new partition at `latest`.
    NewSharePartitionStartsAtLatest,
    /// A share group member that a new coordinator loads has no session timer.
    LoadedShareMemberNeverExpires,
    /// A leader serves new share sessions from the state before an offset change.
    AlteredOffsetsKeepOldState,
    /// The start offset that `latest` resolves to is not stored.
    LatestStartOffsetNotStored,
    /// A record is finished although its dead-letter write has failed.
    FailedDeadLetterDropped,
    /// A leader acquires records without confirming its leadership.
    DeposedLeaderDelivers,
    /// Size retention counts a segment in both tiers (KAFKA-20732).
    SizeRetentionCountsCopiesTwice,
    /// Local retention deletes segments that are not in the bucket.
    LocalRetentionIgnoresTieredOffset,
    /// A leader copies a segment that ends above the last stable offset.
    CopyPassesLastStableOffset,
    /// A copy leaves out a segment's last batch.
    CopyOmitsLastBatch,
    /// A remote segment lists only the aborted transactions whose marker it has (KAFKA-17801).
    RemoteAbortedListOmitsLaterMarkers,
    /// A leader takes its manifest as confirmed without the read barrier.
    ManifestSkipsReadBarrier,
    /// A leader takes a manifest as stored although the write has failed.
    FailedManifestWriteIsConfirmed,
    /// A leader deletes the objects of a later leader as orphans.
    SweepDeletesLaterEpochs,
    /// An uncleanly elected replica leads without comparing its log with the bucket (KAFKA-15241).
    UncleanLeaderIgnoresManifest,
    /// A replica that starts at the tiered offset has no producer state.
    TieredStartOmitsProducers,
    /// DeleteRecords is acknowledged before the bucket has the log start offset (KAFKA-15351).
    DeleteRecordsSkipsManifest,
    /// A search by timestamp finds remote records below the log start offset.
    RemoteSearchIgnoresLogStart,
    /// OffsetForLeaderEpoch ignores the leader epochs of remote segments.
    EpochEndIgnoresRemoteEpochs,
    /// A read skips a remote segment that is missing.
    MissingRemoteSegmentIsSkipped,
    /// A read does not verify the batches that it has downloaded.
    RemoteChunkNotVerified,
    /// Mirrored batches leave producer state, which a local producer with the same id then meets.
    MirrorKeepsProducerState,
    /// A mirror continues from its log end without comparing its log with the source's.
    MirrorIgnoresDivergence,
    /// A copied group offset may lie beyond the mirror's high watermark.
    MirrorOffsetsNotClamped,
    /// A promotion completes although a partition lags.
    PromotionIgnoresLag,
    /// A promotion completes without a last copy of the group offsets.
    PromotionSkipsOffsetCopy,
    /// A failover leaves the mirrored transactions open.
    FailoverKeepsTransactionsOpen,
    /// A transaction whose marker the source's retention has deleted stays open in the mirror.
    SkippedRangeKeepsTransactions,
    /// The leader of a read-only mirror topic writes the markers of a local coordinator.
    MirrorAcceptsLocalMarkers,
    /// Records count as durable once they are written to the journal, without its sync.
    JournalNotSynced,
    /// A truncation leaves the journal's entries valid, so that a replay revives the records.
    TruncationKeepsJournalEntries,
    /// The schema registry decides a change without an earlier one that is not yet committed.
    RegistryIgnoresUncommitted,
    /// A broker says that a schema does not exist, without the latest changes of the registry.
    RegistryServesStaleState,
    /// Data expires by the local clock, although it is ahead of the majority's.
    ExpiryTrustsLocalClock,
    /// An election that compares logs does not wait for a broker that was unregistered.
    ElectionSkipsUnregisteredBroker,
    /// An election that compares logs does not wait for a fenced broker.
    ElectionSkipsFencedBroker,
    /// The elections of a disaster recovery are not recorded as lossy.
    RecoveryElectionNotLossy,
    /// The active controller records a member's new address without a request to the old one.
    CloneTakesVotersAddress,
    /// A controller stops for any newer quorum generation, although none of its brokers has joined it.
    ControllerYieldsToDrill,
    /// A broker joins any newer quorum generation, although its own quorum works.
    BrokerJoinsDrill,
    /// A removed replica is deleted although the leader may lack its records.
    RemovedReplicaSkipsTrash,
    /// A broker erases the log of a topic that can be undeleted.
    DeletedTopicSkipsTrash,
    /// The deletion of a tiered topic starts the purge of its objects.
    DeletionPurgesObjects,
    /// A restored log aborts a transaction whose commit was recorded.
    UndeleteIgnoresOutcomes,
    /// The deletion of a topic removes its groups' offsets for good.
    DeletionDropsGroupOffsets,
    /// A recovered cluster writes to the object store before its takeover.
    RecoveryWritesWithoutTakeover,
    /// An upload of offsets or schemas replaces one that it does not descend from.
    UploadReplacesUnread,
    /// A restore takes all lives of a cluster id for one.
    RestoreMixesLives,
    /// A coordinator does not repeat its upload in a new object store.
    NewStoreLacksUploads,
    /// Every cluster counts its producer ids from 0, also after it has taken over topics.
    ClustersShareProducerIds,
    /// A registry skips no schema ids after a takeover.
    TakeoverReusesSchemaIds,
    /// A promotion does not compare the schema ids if the mirror excludes `_schemas`.
    ExclusionHidesSchemaIds,
    /// A leader on rolled-back disks takes writes at once, and compares only leader epochs with the bucket.
    RolledBackLogYieldsToBucket,
    /// A disaster recovery does not look for the remote logs that its metadata lacks.
    RecoverySkipsRemoteLogs,
    /// An emptied log takes a truncated leader epoch from its checkpoint.
    EmptiedLogKeepsTruncatedEpoch,
    /// No sync covers the indexes of a segment that a truncation makes active again.
    ReopenedIndexNotSynced,
    /// A repair gives a corrected marker the cached leader epoch instead of its own.
    CorrectedMarkerGetsPreviousEpoch,
    /// DeleteRecords is acknowledged once the controller has the log start offset of a full store.
    DeleteRecordsTrustsRecordedStart,
    /// A removed classic member rejoins a consumer group under its old id, with its partitions.
    RemovedMemberRejoinsWithPartitions,
    /// An election trusts the leader epoch of a log's last batch, which nothing confirms.
    ElectionTrustsLastBatchEpoch,
    /// A mirror's leader counts a fetch that its follower sent before a truncation.
    MirrorCountsFetchBeforeTruncation,
    /// A move back to the original replicas drops an adding replica that has a needed copy.
    ReversedMoveDropsCopy,
    /// A producer snapshot has only each producer's last batch.
    SnapshotKeepsOnlyLastBatch,
    /// A consumer keeps its position although the leader lacks its whole leader epoch.
    ConsumerMissesLostEpoch,
    /// A truncation into the trash waits for the space to copy all of its records.
    TrashNeedsSpaceForWholeTail,
    /// The trash keeps its entries although the disk is full.
    TrashNeverYields,
    /// A leader keeps an active segment whose records DeleteRecords has removed.
    DeleteRecordsKeepsActiveSegment,
    /// A log without a topic id passes for the current topic of its name.
    LogWithoutIdAdoptedByName,
    /// A follower closes its connection to add a partition, and each new one needs a lookup.
    FetcherReconnectsByFreshLookup,
    /// Elections ignore that the followers cannot connect to a broker.
    UnreachableBrokerLeads,
    /// Large requests and responses may hold a whole memory budget.
    BudgetIgnoresSizeClasses,
    /// Recovery ignores the leader epochs that a log has recorded, so it accepts a damaged last one.
    RecoveryTrustsLastBatchEpoch,
    /// A rehearsal predicts that a partition below `min.insync.replicas` takes writes.
    RehearsalIgnoresMinIsr,
    /// A rehearsal predicts that every partition that loses a replica refuses `acks=all`.
    RehearsalOnlyWarns,
    /// A leader takes an unset `min.insync.replicas` for 1, whatever the replication factor.
    UnsetMinIsrIsOne,
    /// A backup reads offsets and ends while commits go on, and calls itself consistent.
    BackupSkipsCut,
    /// A backup accepts a tail from which the cleaner or a purge has removed records.
    BackupTrustsTails,
}

#[cfg(not(planted_bugs))]
impl Bug {
    /// Whether the bug is armed: always false outside the simulation build.
    #[inline(always)]
    #[must_use]
    pub const fn is_armed(self) -> bool {
        false
    }
}

#[cfg(planted_bugs)]
mod armed {
    use std::cell::Cell;

    use super::Bug;

    // Each simulation run has its own thread.
    thread_local! {
        static ARMED: Cell<Option<Bug>> = const { Cell::new(None) };
        static HITS: Cell<u64> = const { Cell::new(0) };
        static REACHED: [Cell<bool>; Bug::ALL.len()] =
            const { [const { Cell::new(false) }; Bug::ALL.len()] };
    }

    impl Bug {
        /// Whether the bug is armed on this thread. Counts a hit if it is.
        #[must_use]
        pub fn is_armed(self) -> bool {
            REACHED.with(|reached| reached[self as usize].set(true));
            let is_armed = ARMED.get() == Some(self);
            if is_armed {
                HITS.set(HITS.get() + 1);
            }
            is_armed
        }

        /// Arms a bug on this thread, or disarms with `None`. Resets the hit count, and the
        /// switches that were reached.
        pub fn arm(bug: Option<Self>) {
            ARMED.set(bug);
            HITS.set(0);
            REACHED.with(|reached| reached.iter().for_each(|switch| switch.set(false)));
        }

        /// The bugs whose switches this thread has reached, armed or not. Arming any other bug would
        /// not have changed the run.
        #[must_use]
        pub fn reached() -> Vec<Self> {
            let is_reached = |bug: &Self| REACHED.with(|reached| reached[*bug as usize].get());
            Self::ALL.iter().copied().filter(is_reached).collect()
        }

        /// How often the armed bug's switch was reached. A run with no hits cannot detect the bug.
        #[must_use]
        pub fn times_met() -> u64 {
            HITS.get()
        }
    }
}

#[cfg(all(test, not(planted_bugs)))]
mod tests {
    use super::Bug;

    #[test]
    fn no_bug_is_armed_outside_simulation() {
        const { assert!(!Bug::TruncateToHighWatermark.is_armed()) };
        assert!(!Bug::ALL.iter().any(|bug| bug.is_armed()) && !crate::bug!(AckBeforeReplication));
    }
}
