//! The identity on whose behalf a request is made.

protocol::stored! {
    /// An authenticated name, such as `User:alice`. Travels with a forwarded request.
    type 1, versions 0..=0;
    Principal {
        kind: String { 0.. },
        name: String { 0.. },
    }
}

impl Principal {
    /// `User:ANONYMOUS`, the principal of an unauthenticated connection.
    pub(crate) fn anonymous() -> Self {
        Self { kind: "User".to_owned(), name: "ANONYMOUS".to_owned() }
    }
}

impl std::fmt::Display for Principal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}", self.kind, self.name)
    }
}
