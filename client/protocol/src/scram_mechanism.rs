//! The SCRAM mechanisms that a user can have a credential for (KIP-84, KIP-554).

use std::{fmt, ops::RangeInclusive};

/// A SCRAM mechanism, with Kafka's numeric code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum ScramMechanism {
    /// `SCRAM-SHA-256`.
    Sha256 = 1,
    /// `SCRAM-SHA-512`.
    Sha512 = 2,
}

impl ScramMechanism {
    /// All mechanisms, in the order of their codes.
    pub const ALL: &'static [Self] = &[Self::Sha256, Self::Sha512];

    /// The PBKDF2 iteration counts that a credential may have. The lowest is the default.
    pub const ITERATIONS: RangeInclusive<i32> = 4096..=16_384;

    /// The code on the wire and in the metadata log.
    #[must_use]
    pub const fn code(self) -> i8 {
        self as i8
    }

    /// The mechanism with this code.
    #[must_use]
    pub fn from_code(code: i8) -> Option<Self> {
        Self::ALL.iter().copied().find(|mechanism| mechanism.code() == code)
    }

    /// The SASL name, such as `SCRAM-SHA-512`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Sha256 => "SCRAM-SHA-256",
            Self::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// The mechanism with this SASL name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|mechanism| mechanism.name() == name)
    }
}

impl fmt::Display for ScramMechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
