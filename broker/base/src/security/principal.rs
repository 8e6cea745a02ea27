//! The identity on whose behalf a request is made.

use std::{fmt, sync::Arc};

use bytes::Bytes;
use protocol::Stored as _;

protocol::stored! {
    /// A [`Principal`] as it travels with a forwarded request.
    type 1, versions 0..=0;
    ForwardedPrincipal {
        kind: String { 0.. },
        name: String { 0.. },
    }
}

/// An authenticated name, such as `User:alice`. A clone allocates nothing.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Principal {
    /// `kind:name`, as ACLs and `super.users` spell it.
    text: Arc<str>,
    kind_len: usize,
}

impl Principal {
    /// The kind of every principal that a login yields.
    pub const USER: &'static str = "User";

    pub fn new(kind: &str, name: &str) -> Self {
        Self { text: format!("{kind}:{name}").into(), kind_len: kind.len() }
    }

    /// `User:name`.
    pub fn user(name: &str) -> Self {
        Self::new(Self::USER, name)
    }

    /// `User:ANONYMOUS`, the principal of an unauthenticated connection.
    pub fn anonymous() -> Self {
        Self::user("ANONYMOUS")
    }

    /// Splits `kind:name` at its first colon.
    pub fn parse(text: &str) -> Option<Self> {
        text.split_once(':').map(|(kind, name)| Self::new(kind, name))
    }

    pub fn kind(&self) -> &str {
        &self.text[..self.kind_len]
    }

    pub fn name(&self) -> &str {
        &self.text[self.kind_len + 1..]
    }

    /// `kind:name`.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Encodes the principal for an Envelope.
    pub(crate) fn to_bytes(&self) -> Bytes {
        ForwardedPrincipal { kind: self.kind().to_owned(), name: self.name().to_owned() }.to_bytes()
    }

    /// Decodes the principal of an Envelope.
    pub fn from_bytes(bytes: Bytes) -> Option<Self> {
        let ForwardedPrincipal { kind, name } = ForwardedPrincipal::from_bytes(bytes).ok()?;
        // Such a kind would make two principals share one spelling.
        (!kind.contains(':')).then(|| Self::new(&kind, &name))
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Debug for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.text, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_may_contain_colons() {
        let principal = Principal::parse("User:urn:a:b").unwrap();
        assert_eq!((principal.kind(), principal.name()), ("User", "urn:a:b"));
        assert_eq!(Principal::from_bytes(principal.to_bytes()), Some(principal));
        assert_eq!(Principal::parse("alice"), None);
    }

    #[test]
    fn a_forwarded_kind_may_not_contain_a_colon() {
        assert_eq!(Principal::from_bytes(Principal::new("User:urn", "a").to_bytes()), None);
    }
}
