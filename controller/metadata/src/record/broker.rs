//! Broker records: registrations and registration changes.

use std::fmt;

use protocol::{
    BrokerEpoch, BrokerId, Context, DecodeError, DirectoryId, Reader, Sink, Uuid, Wire,
    api::broker_heartbeat::LoadingPartition,
};

protocol::stored! {
    /// Registers a broker or a new incarnation of it. In a snapshot, it holds the broker's whole
    /// state.
    type 1, versions 0..=3;
    RegisterBrokerRecord {
        broker_id: BrokerId { 0.. },
        /// A random id that the broker process generates at startup.
        incarnation_id: Uuid { 0.. },
        /// Assigned by the controller; higher than that of any earlier registration of any broker.
        broker_epoch: BrokerEpoch { 0.. },
        /// The last applied index of the metadata log when the broker registered. The broker has
        /// caught up once it has applied a later entry.
        registered_after: i64 { 0.. },
        endpoints: Vec<BrokerEndpoint> { 0.. },
        features: Vec<BrokerFeature> { 0.. },
        rack: Option<String> { 0.. },
        fenced: bool { 0.. },
        in_controlled_shutdown: bool { 0.. },
        /// The log directories that are online, in ascending order of id.
        log_dirs: Vec<DirectoryId> { 0.. },
        /// Why the broker is fenced.
        fence_reason: FenceReason { 1.., tag 0 },
        /// The log directories that take no new replicas, in ascending order of id.
        cordoned_log_dirs: Vec<DirectoryId> { 2.., tag 1 },
        /// The log directories whose device is too slow for a leader, in ascending order of id.
        slow_log_dirs: Vec<DirectoryId> { 2.., tag 2 },
        lag: BrokerLag { 3.., tag 3 },
        /// The brokers that cannot connect to this one, in ascending order. Only from
        /// `metadata.version` 7.
        unreachable_from: Vec<BrokerId> { 3.., tag 4 },
    }

    /// Permanently removes a broker.
    type 2, versions 0..=0;
    UnregisterBrokerRecord {
        broker_id: BrokerId { 0.. },
        broker_epoch: BrokerEpoch { 0.. },
    }

    /// A change to a registration. Null fields are unchanged.
    type 3, versions 0..=3;
    BrokerRegistrationChangeRecord {
        broker_id: BrokerId { 0.. },
        broker_epoch: BrokerEpoch { 0.. },
        fenced: Option<bool> { 0.., tag 0 },
        in_controlled_shutdown: Option<bool> { 0.., tag 1 },
        /// The log directories that remain online, in ascending order of id.
        log_dirs: Option<Vec<DirectoryId>> { 0.., tag 2 },
        /// Why the broker is fenced, if `fenced` is true.
        fence_reason: FenceReason { 1.., tag 3 },
        cordoned_log_dirs: Option<Vec<DirectoryId>> { 2.., tag 4 },
        slow_log_dirs: Option<Vec<DirectoryId>> { 2.., tag 5 },
        lag: Option<BrokerLag> { 3.., tag 6 },
        unreachable_from: Option<Vec<BrokerId>> { 3.., tag 7 },
    }

    /// The highest broker epoch assigned so far, so that the epoch of an unregistered broker is
    /// never reused. Only in snapshots; in the log, the registrations carry it.
    type 4, versions 0..=0;
    LastBrokerEpochRecord {
        broker_epoch: BrokerEpoch { 0.. },
    }
}

protocol::wire_struct! {
    /// The advertised endpoint of one broker listener.
    BrokerEndpoint {
        /// The listener's name, such as `PLAINTEXT`.
        name: String { 0.. },
        host: String { 0.. },
        port: u16 { 0.. },
        /// Kafka's security protocol id; 0 is PLAINTEXT.
        security_protocol: i16 { 0.. },
    }
}

protocol::wire_struct! {
    /// Which levels of a feature a broker supports.
    BrokerFeature {
        name: String { 0.. },
        min_level: i16 { 0.. },
        max_level: i16 { 0.. },
    }
}

protocol::wire_struct! {
    /// The work that a broker has to finish before it can lead without delay.
    BrokerLag {
        /// Whether its metadata lags behind the controller's.
        metadata: bool { 0.. },
        /// The partitions of coordinators whose view it is rebuilding.
        views: Vec<LoadingPartition> { 0.. },
    }
}

impl Eq for BrokerLag {}
impl Eq for BrokerEndpoint {}
impl Eq for BrokerFeature {}

/// Why a broker is fenced. Informational, for operators.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum FenceReason {
    /// The broker is not fenced, or no reason was recorded.
    #[default]
    Unknown,
    /// The broker has registered but not caught up yet.
    Starting,
    /// The broker's heartbeat session expired.
    Silent,
    /// The broker's listener refuses connections, so its process has exited.
    Gone,
    /// The broker set `want_fence` in a heartbeat.
    Wish,
    /// The broker completed a controlled shutdown.
    ShutDown,
    /// The broker responded to neither the controller nor other brokers, and was fenced before its
    /// session expired. Only from `metadata.version` 3.
    Unresponsive,
}

impl FenceReason {
    const ALL: [Self; 7] = [
        Self::Unknown,
        Self::Starting,
        Self::Silent,
        Self::Gone,
        Self::Wish,
        Self::ShutDown,
        Self::Unresponsive,
    ];
}

/// Formats the reason as a clause to follow "fenced: ".
impl fmt::Display for FenceReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unknown => "no reason given",
            Self::Starting => "it has yet to catch up",
            Self::Silent => "it was silent for its session timeout",
            Self::Gone => "its listener refuses connections",
            Self::Wish => "it asked to be",
            Self::ShutDown => "it shut down",
            Self::Unresponsive => "it stopped responding to the controller and other brokers",
        })
    }
}

impl Wire for FenceReason {
    fn encode(&self, out: &mut impl Sink, cx: Context) {
        let number = Self::ALL.iter().position(|reason| reason == self);
        let number = number.and_then(|number| i8::try_from(number).ok());
        number.expect("every variant is in ALL").encode(out, cx);
    }

    fn decode(from: &mut Reader, cx: Context) -> Result<Self, DecodeError> {
        let number = usize::try_from(i8::decode(from, cx)?).ok();
        let reason = number.and_then(|number| Self::ALL.get(number).copied());
        reason.ok_or(DecodeError::Invalid("unknown fence reason"))
    }
}
