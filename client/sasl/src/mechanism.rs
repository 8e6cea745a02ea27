//! The supported mechanisms, with Kafka's names for them and for their JAAS login modules.

use std::fmt;

use crate::scram::Algorithm;

/// A SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Mechanism {
    /// A name and a password in clear text (RFC 4616).
    Plain,
    /// SCRAM with SHA-256 (RFC 7677).
    ScramSha256,
    /// SCRAM with SHA-512.
    ScramSha512,
    /// An OAuth 2 bearer token (RFC 7628).
    OAuthBearer,
    /// A Kerberos ticket (RFC 4752).
    Gssapi,
}

impl Mechanism {
    /// All mechanisms.
    pub const ALL: [Self; 5] =
        [Self::Plain, Self::ScramSha256, Self::ScramSha512, Self::OAuthBearer, Self::Gssapi];

    /// The name in a SaslHandshake request and in `sasl.mechanism`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::ScramSha512 => "SCRAM-SHA-512",
            Self::OAuthBearer => "OAUTHBEARER",
            Self::Gssapi => "GSSAPI",
        }
    }

    /// Looks up a mechanism by its name. As in Kafka, case matters.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }

    /// The Java class that a JAAS entry for this mechanism names.
    #[must_use]
    pub const fn login_module(self) -> &'static str {
        match self {
            Self::Plain => "org.apache.kafka.common.security.plain.PlainLoginModule",
            Self::Gssapi => "com.sun.security.auth.module.Krb5LoginModule",
            Self::ScramSha256 | Self::ScramSha512 => {
                "org.apache.kafka.common.security.scram.ScramLoginModule"
            }
            Self::OAuthBearer => {
                "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"
            }
        }
    }

    /// The hash algorithm, if this is a SCRAM mechanism.
    #[must_use]
    pub const fn scram(self) -> Option<Algorithm> {
        match self {
            Self::ScramSha256 => Some(Algorithm::Sha256),
            Self::ScramSha512 => Some(Algorithm::Sha512),
            Self::Plain | Self::OAuthBearer | Self::Gssapi => None,
        }
    }
}

impl fmt::Display for Mechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
