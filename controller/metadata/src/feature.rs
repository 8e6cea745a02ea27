//! The cluster features (KIP-584) that this build supports.

use std::fmt;

use protocol::api::broker_registration;

use crate::MetadataVersion;

/// A feature and its supported range of levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Feature {
    /// The feature's name.
    pub name: &'static str,
    /// The lowest supported level. 0 means that the feature can be disabled.
    pub min_level: i16,
    /// The highest supported level, which a new cluster starts with.
    pub max_level: i16,
}

impl Feature {
    /// Gates the records written to the metadata log: see [`MetadataVersion`].
    pub const METADATA_VERSION: Self = Self {
        name: MetadataVersion::FEATURE,
        min_level: MetadataVersion::PREVIOUS.level(),
        max_level: MetadataVersion::CURRENT.level(),
    };

    /// Gates the group protocols. Level 1 enables the consumer protocol (KIP-848).
    pub const GROUP_VERSION: Self = Self { name: "group.version", min_level: 0, max_level: 1 };

    /// Gates share groups (KIP-932), whose records a broker without this feature would skip. Level 1
    /// enables them, and level 2 also their dead-letter topics (KIP-1191).
    pub const SHARE_VERSION: Self = Self { name: "share.version", min_level: 0, max_level: 2 };

    /// Gates Streams groups (KIP-1071), whose records a broker without this feature would skip.
    pub const STREAMS_VERSION: Self = Self { name: "streams.version", min_level: 0, max_level: 1 };

    /// Gates transactions. Level 0 refuses them, because a broker without this feature cannot
    /// replicate their markers. Level 1 enables transaction protocol 1, and level 2 also protocol 2
    /// (KIP-890).
    pub const TRANSACTION_VERSION: Self =
        Self { name: "transaction.version", min_level: 0, max_level: 2 };

    /// All supported features, sorted by name.
    pub const ALL: [Self; 5] = [
        Self::GROUP_VERSION,
        Self::METADATA_VERSION,
        Self::SHARE_VERSION,
        Self::STREAMS_VERSION,
        Self::TRANSACTION_VERSION,
    ];

    /// The supported features, as listed in a BrokerRegistration request.
    #[must_use]
    pub fn offered() -> Vec<broker_registration::Feature> {
        let offer = |Self { name, min_level, max_level }| broker_registration::Feature {
            name: name.to_owned(),
            min_supported_version: min_level,
            max_supported_version: max_level,
        };
        Self::ALL.into_iter().map(offer).collect()
    }

    /// Looks up a supported feature by name.
    #[must_use]
    pub fn by_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|feature| feature.name == name)
    }
}

impl fmt::Display for Feature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} to {}", self.name, self.min_level, self.max_level)
    }
}
