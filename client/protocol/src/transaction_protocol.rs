//! The two transaction protocols of KIP-890.

/// The transaction protocol of a request. The request's version selects it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum TransactionProtocol {
    /// The producer adds partitions itself, and keeps its epoch from one transaction to the next.
    #[default]
    V1,
    /// The partition leader adds the partition, and every transaction ends with an epoch bump.
    V2,
}

impl TransactionProtocol {
    /// The first Produce version of protocol 2.
    pub const PRODUCE_V2_FROM: i16 = 12;
    /// The first TxnOffsetCommit version of protocol 2.
    pub const TXN_OFFSET_COMMIT_V2_FROM: i16 = 5;
    /// The first EndTxn version of protocol 2.
    pub const END_TXN_V2_FROM: i16 = 5;

    /// The protocol of a request version, given its API's first version of protocol 2.
    #[must_use]
    pub fn of_request(version: i16, v2_from: i16) -> Self {
        if version >= v2_from { Self::V2 } else { Self::V1 }
    }

    /// The protocol that a `transaction.version` level, a marker or a stored record names.
    #[must_use]
    pub fn from_level(level: i16) -> Self {
        if level >= 2 { Self::V2 } else { Self::V1 }
    }

    /// The `transaction.version` level that introduces the protocol.
    #[must_use]
    pub fn level(self) -> i8 {
        match self {
            Self::V1 => 1,
            Self::V2 => 2,
        }
    }

    /// Whether this is protocol 2.
    #[must_use]
    pub fn is_v2(self) -> bool {
        self == Self::V2
    }
}
