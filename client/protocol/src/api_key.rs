//! API keys.

macro_rules! api_keys {
    ($($(#[$meta:meta])* $name:ident = $key:literal),* $(,)?) => {
        /// The key that identifies a request's API.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i16)]
        #[allow(missing_docs)]
        pub enum ApiKey {
            $( $(#[$meta])* $name = $key, )*
        }

        impl ApiKey {
            /// All keys that this build defines, in ascending order.
            pub const ALL: &'static [Self] = &[$(Self::$name),*];

            /// Kafka's name of the API.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $( Self::$name => stringify!($name), )*
                }
            }
        }

        impl TryFrom<i16> for ApiKey {
            type Error = i16;

            fn try_from(key: i16) -> Result<Self, i16> {
                match key {
                    $( $key => Ok(Self::$name), )*
                    other => Err(other),
                }
            }
        }
    };
}

api_keys! {
    Produce = 0,
    Fetch = 1,
    ListOffsets = 2,
    Metadata = 3,
    OffsetCommit = 8,
    OffsetFetch = 9,
    FindCoordinator = 10,
    JoinGroup = 11,
    Heartbeat = 12,
    LeaveGroup = 13,
    SyncGroup = 14,
    DescribeGroups = 15,
    ListGroups = 16,
    SaslHandshake = 17,
    ApiVersions = 18,
    CreateTopics = 19,
    DeleteTopics = 20,
    DeleteRecords = 21,
    InitProducerId = 22,
    OffsetForLeaderEpoch = 23,
    AddPartitionsToTxn = 24,
    AddOffsetsToTxn = 25,
    EndTxn = 26,
    WriteTxnMarkers = 27,
    TxnOffsetCommit = 28,
    DescribeAcls = 29,
    CreateAcls = 30,
    DeleteAcls = 31,
    DescribeConfigs = 32,
    AlterConfigs = 33,
    AlterReplicaLogDirs = 34,
    DescribeLogDirs = 35,
    SaslAuthenticate = 36,
    CreatePartitions = 37,
    CreateDelegationToken = 38,
    RenewDelegationToken = 39,
    ExpireDelegationToken = 40,
    DescribeDelegationToken = 41,
    DeleteGroups = 42,
    ElectLeaders = 43,
    IncrementalAlterConfigs = 44,
    AlterPartitionReassignments = 45,
    ListPartitionReassignments = 46,
    OffsetDelete = 47,
    DescribeClientQuotas = 48,
    AlterClientQuotas = 49,
    DescribeUserScramCredentials = 50,
    AlterUserScramCredentials = 51,
    DescribeQuorum = 55,
    AlterPartition = 56,
    UpdateFeatures = 57,
    Envelope = 58,
    DescribeCluster = 60,
    DescribeProducers = 61,
    BrokerRegistration = 62,
    BrokerHeartbeat = 63,
    UnregisterBroker = 64,
    DescribeTransactions = 65,
    ListTransactions = 66,
    AllocateProducerIds = 67,
    ConsumerGroupHeartbeat = 68,
    ConsumerGroupDescribe = 69,
    GetTelemetrySubscriptions = 71,
    PushTelemetry = 72,
    AssignReplicasToDirs = 73,
    ListConfigResources = 74,
    DescribeTopicPartitions = 75,
    ShareGroupHeartbeat = 76,
    ShareGroupDescribe = 77,
    ShareFetch = 78,
    ShareAcknowledge = 79,
    AddRaftVoter = 80,
    RemoveRaftVoter = 81,
    InitializeShareGroupState = 83,
    ReadShareGroupState = 84,
    WriteShareGroupState = 85,
    DeleteShareGroupState = 86,
    ReadShareGroupStateSummary = 87,
    StreamsGroupHeartbeat = 88,
    StreamsGroupDescribe = 89,
    DescribeShareGroupOffsets = 90,
    AlterShareGroupOffsets = 91,
    DeleteShareGroupOffsets = 92,
    StreamsGroupTopologyDescriptionUpdate = 93,
    UnregisterController = 94,
    /// Ottla's extension, controller listener only: Raft AppendEntries.
    RaftAppend = 10_000,
    /// Ottla's extension, controller listener only: Raft RequestVote, or a pre-vote.
    RaftVote = 10_001,
    /// Ottla's extension, controller listener only: Raft InstallSnapshot.
    RaftSnapshot = 10_002,
    /// Ottla's extension, controller listener only: fetches committed metadata records after an
    /// index, or a snapshot.
    MetadataPoll = 10_003,
    /// Ottla's extension, controller listener only: returns a controller's voter identity during
    /// quorum bootstrap.
    VoterIdentity = 10_004,
    /// Ottla's extension, on every listener: returns the cluster's event history.
    ClusterEvents = 10_005,
    /// Ottla's extension, broker listeners only: returns the metadata image without sensitive
    /// values.
    DescribeMetadata = 10_006,
    /// Ottla's extension, broker listeners only: returns the offsets and leader epochs of the
    /// broker's replicas.
    DescribeReplicas = 10_007,
    /// Ottla's extension, controller listener only: a broker's free space and partition sizes.
    ReportDiskUsage = 10_008,
    /// Ottla's extension, controller listener only: registers a controller with the quorum's leader.
    RaftRegister = 10_009,
    /// Ottla's extension, on every listener: exchanges quorum generations.
    QuorumGeneration = 10_011,
    /// Ottla's extension, on every listener: returns the whole metadata image, with its secrets.
    MetadataBackup = 10_012,
    /// Ottla's extension, broker listeners only: tells the controller whether another broker
    /// responds.
    ProbeBroker = 10_013,
    /// Ottla's extension, controller listener only: a broker reports its logs after a disaster
    /// recovery.
    ReportLogs = 10_015,
    /// Ottla's extension, on every listener: describes a disaster recovery, or decides a step of it.
    ManageRecovery = 10_016,
    /// Ottla's extension, on every listener: returns the state of automatic balancing.
    DescribeBalancer = 10_020,
    /// Ottla's extension, broker listeners only: returns why an access is allowed or denied.
    ExplainAuthorization = 10_030,
    /// Ottla's extension, between brokers: reads the batches that replace a damaged range.
    ReadReplica = 10_040,
    /// Ottla's extension, broker listeners only: verifies one segment of a replica.
    ScrubReplica = 10_041,
    /// Ottla's extension, broker listeners only: gives up damaged records that no replica has.
    DiscardDamage = 10_042,
    /// Ottla's extension: creates, changes, promotes or deletes a mirror.
    ManageMirror = 10_060,
    /// Ottla's extension, broker listeners only: the mirrors and their progress.
    DescribeMirrors = 10_061,
    /// Ottla's extension, from a broker to the controller: the changes in a mirror's source.
    UpdateMirror = 10_062,
    /// Ottla's extension, between brokers: the last copy of group offsets before a promotion.
    CopyMirrorOffsets = 10_063,
    /// Ottla's extension, broker listeners only: a broker's samples of traffic and lag.
    DescribeHistory = 10_064,
    /// Ottla's extension, from a broker to the controller: the partitions that have a manifest.
    ReportManifests = 10_065,
    /// Ottla's extension: gives a restored topic its source's objects, or gives up a lost object store.
    ManageRemoteLogs = 10_066,
    /// Ottla's extension, between brokers: loads share-partitions that have pending dead letters.
    ResumeDeadLetters = 10_067,
    /// Ottla's extension: a request of the schema registry's REST API.
    CallRegistry = 10_068,
    /// Ottla's extension, between brokers: reads the committed records of `_schemas`.
    ReadSchemas = 10_069,
    /// Ottla's extension, between brokers: the lowest start offsets of share groups, for retention.
    ListShareStarts = 10_070,
    /// Ottla's extension: describes, undeletes or purges deleted topics, or restores trash entries.
    ManageTrash = 10_100,
    /// Ottla's extension, from a broker to the controller: the outcomes of transactions in deleted topics.
    RecordTxnOutcomes = 10_101,
    /// Ottla's extension, broker listeners only: the entries of the broker's trash.
    DescribeTrash = 10_102,
    /// Ottla's extension, broker listeners only: erases entries of the broker's trash.
    PurgeTrash = 10_103,
    /// Ottla's extension, broker listeners only: holds back commits for the cut of a backup.
    ManageCut = 10_110,
    /// Ottla's extension: creates the topics for the restore of a backup, or opens them to clients.
    ManageRestore = 10_111,
    /// Ottla's extension, broker listeners only: appends a backup's batches at their offsets.
    AppendRestored = 10_112,
    /// Ottla's extension: creates SCRAM credentials from a backup's stored keys.
    RestoreUsers = 10_113,
    /// Ottla's extension, broker listeners only: the partitions whose elections may have lost records.
    DescribeLossNotices = 10_120,
    /// Ottla's extension: removes the notices of such elections.
    AcknowledgeLossNotices = 10_121,
    /// Ottla's extension, on every listener: when `metadata.version` rises by itself.
    DescribeUpgrade = 10_130,
}

impl ApiKey {
    /// Whether the API is an Ottla extension, which Apache Kafka does not have.
    #[must_use]
    pub fn is_extension(self) -> bool {
        self >= Self::RaftAppend
    }
}
