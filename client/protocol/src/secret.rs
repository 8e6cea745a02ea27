//! A value that must not appear in logs or errors, such as a password or a key.

use std::fmt;

use subtle::ConstantTimeEq as _;

use crate::{Context, DecodeError, Reader, Sink, Wire};

/// A secret. It has no `Display`, its `Debug` output hides it, and it is compared in constant time.
/// On the wire it has the encoding of its content.
#[derive(Clone, Default)]
pub struct Secret<T>(T);

impl<T> Secret<T> {
    /// Wraps a value.
    pub const fn new(value: T) -> Self {
        Self(value)
    }

    /// The value. The caller must keep it out of logs and errors.
    pub const fn expose(&self) -> &T {
        &self.0
    }
}

impl<T> fmt::Debug for Secret<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

/// The time of a comparison depends only on the two lengths (CVE-2021-38153).
impl<T: AsRef<[u8]>> PartialEq for Secret<T> {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_ref().ct_eq(other.0.as_ref()).into()
    }
}

impl<T: AsRef<[u8]>> Eq for Secret<T> {}

impl<T: Wire> Wire for Secret<T> {
    fn encode(&self, out: &mut impl Sink, cx: Context) {
        self.0.encode(out, cx);
    }

    fn decode(from: &mut Reader, cx: Context) -> Result<Self, DecodeError> {
        T::decode(from, cx).map(Self)
    }

    fn encode_nullable(value: Option<&Self>, out: &mut impl Sink, cx: Context) {
        T::encode_nullable(value.map(Self::expose), out, cx);
    }

    fn decode_nullable(from: &mut Reader, cx: Context) -> Result<Option<Self>, DecodeError> {
        Ok(T::decode_nullable(from, cx)?.map(Self))
    }
}

/// A configuration value for `Debug` output: hidden if its key is named like a secret's. It is for
/// code that does not have the broker's table of keys.
#[must_use]
pub fn debug_config_value<'a>(key: &str, value: &'a dyn fmt::Debug) -> &'a dyn fmt::Debug {
    const HIDDEN: &Secret<()> = &Secret(());
    let key = key.to_ascii_lowercase();
    let is_secret = |word| matches!(word, "password" | "secret" | "jaas" | "key" | "credentials");
    if key.split(['.', '_', '-']).any(is_secret) { HIDDEN } else { value }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn config_value_is_hidden_by_its_key() {
        let shown = |key| format!("{:?}", debug_config_value(key, &1));
        for key in ["listener.name.a.ssl.key.password", "ssl.keystore.key", "SASL.JAAS.CONFIG"] {
            assert_eq!(shown(key), "[hidden]");
        }
        assert_eq!(shown("ssl.keystore.location"), "1");
    }

    #[test]
    fn debug_output_hides_the_value() {
        assert_eq!(format!("{:#?}", Secret::new("password")), "[hidden]");
    }

    #[test]
    fn secrets_are_equal_only_if_all_bytes_are() {
        assert_eq!(Secret::new("abc"), Secret::new("abc"));
        for other in ["abd", "ab", "abcd", ""] {
            assert_ne!(Secret::new("abc"), Secret::new(other));
        }
    }
}
