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

#[cfg(test)]
mod tests {
    use super::*;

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
