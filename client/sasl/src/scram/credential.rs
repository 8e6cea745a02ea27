//! The keys that SCRAM derives from a password (RFC 5802, section 3).

use std::num::NonZeroU32;

use aws_lc_rs::{digest, hmac, pbkdf2};
use bytes::Bytes;
use protocol::Secret;

use crate::Mechanism;

/// The fewest iterations that Kafka accepts.
pub const ITERATIONS_MIN: u32 = 4096;

/// The most iterations that Kafka accepts.
pub const ITERATIONS_MAX: u32 = 16_384;

/// The iterations of a credential whose creator names none.
pub const ITERATIONS_DEFAULT: u32 = ITERATIONS_MIN;

/// The usual length of a salt from Kafka's tools, which print 130 random bits in base 36.
const SALT_CHARS: usize = 25;

/// The hash algorithm of a SCRAM mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Algorithm {
    /// SCRAM-SHA-256.
    Sha256,
    /// SCRAM-SHA-512.
    Sha512,
}

impl Algorithm {
    /// All algorithms.
    pub const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    /// The mechanism's number in Kafka's credential APIs.
    #[must_use]
    pub const fn code(self) -> i8 {
        match self {
            Self::Sha256 => 1,
            Self::Sha512 => 2,
        }
    }

    /// The inverse of [`Self::code`].
    #[must_use]
    pub fn from_code(code: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|algorithm| algorithm.code() == code)
    }

    /// The SASL mechanism.
    #[must_use]
    pub const fn mechanism(self) -> Mechanism {
        match self {
            Self::Sha256 => Mechanism::ScramSha256,
            Self::Sha512 => Mechanism::ScramSha512,
        }
    }

    /// The length of a salted password and of each key.
    #[must_use]
    pub const fn key_bytes(self) -> usize {
        match self {
            Self::Sha256 => 32,
            Self::Sha512 => 64,
        }
    }

    /// The HMAC of `data`.
    #[must_use]
    pub fn hmac(self, key: &[u8], data: &[u8]) -> Secret<Bytes> {
        let algorithm = match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        };
        let tag = hmac::sign(&hmac::Key::new(algorithm, key), data);
        Secret::new(Bytes::copy_from_slice(tag.as_ref()))
    }

    pub(crate) fn hash(self, data: &[u8]) -> Secret<Bytes> {
        let algorithm = match self {
            Self::Sha256 => &digest::SHA256,
            Self::Sha512 => &digest::SHA512,
        };
        Secret::new(Bytes::copy_from_slice(digest::digest(algorithm, data).as_ref()))
    }
}

/// The values that a server stores for a user. They verify a login, but do not suffice to log in.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Credential {
    /// The salt, which the server sends to anyone who names the user.
    pub salt: Bytes,
    /// Verifies the client's proof.
    pub stored_key: Secret<Bytes>,
    /// Proves the server to the client.
    pub server_key: Secret<Bytes>,
    /// The iterations of PBKDF2.
    pub iterations: u32,
}

impl Credential {
    /// A credential from its stored values.
    #[must_use]
    pub fn new(
        salt: Bytes,
        stored_key: Secret<Bytes>,
        server_key: Secret<Bytes>,
        iterations: u32,
    ) -> Self {
        Self { salt, stored_key, server_key, iterations }
    }

    /// Derives a credential from a password. This takes milliseconds of CPU time.
    #[must_use]
    pub fn from_password(
        algorithm: Algorithm,
        password: &[u8],
        salt: Bytes,
        iterations: u32,
    ) -> Self {
        let salted = salted_password(algorithm, password, &salt, iterations);
        Self::from_salted_password(algorithm, salted.expose(), salt, iterations)
    }

    /// Derives a credential from the salted password of an AlterUserScramCredentials request.
    #[must_use]
    pub fn from_salted_password(
        algorithm: Algorithm,
        salted_password: &[u8],
        salt: Bytes,
        iterations: u32,
    ) -> Self {
        let stored_key = algorithm.hash(client_key(algorithm, salted_password).expose());
        let server_key = algorithm.hmac(salted_password, b"Server Key");
        Self { salt, stored_key, server_key, iterations }
    }
}

/// PBKDF2 of a password. This takes milliseconds of CPU time. Zero iterations count as one.
#[must_use]
pub fn salted_password(
    algorithm: Algorithm,
    password: &[u8],
    salt: &[u8],
    iterations: u32,
) -> Secret<Bytes> {
    let function = match algorithm {
        Algorithm::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
        Algorithm::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
    };
    let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    let mut salted = vec![0; algorithm.key_bytes()];
    pbkdf2::derive(function, iterations, salt, password, &mut salted);
    Secret::new(salted.into())
}

/// A salt from at least 16 random bytes. It looks like a salt from Kafka's tools, and like the salt
/// that a server sends for an unknown user, so it does not reveal that the user exists.
#[must_use]
pub fn salt(random: &[u8]) -> Bytes {
    const DIGITS: &[u8; 36] = b"0123456789abcdefghijklmnopqrstuvwxyz";
    let hash = Algorithm::Sha256.hash(random);
    let digits = hash.expose().iter().map(|byte| DIGITS[usize::from(*byte) % DIGITS.len()]);
    digits.take(SALT_CHARS).collect()
}

pub(super) fn client_key(algorithm: Algorithm, salted_password: &[u8]) -> Secret<Bytes> {
    algorithm.hmac(salted_password, b"Client Key")
}

/// Turns a client key into its proof, and back.
pub(super) fn xor(left: &[u8], right: &[u8]) -> Vec<u8> {
    left.iter().zip(right).map(|(left, right)| left ^ right).collect()
}
