//! PLAIN (RFC 4616): one message with a name and a password.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::Secret;

use crate::{Failure, Identity, Reason, jaas, scram::Algorithm};

/// The users that a server accepts. Passwords are kept as hashes, so that the time of a comparison
/// does not depend on their lengths.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Users(BTreeMap<String, Secret<Bytes>>);

impl Users {
    /// The users of a JAAS entry's `user_<name>="password"` options.
    #[must_use]
    pub fn from_jaas(entry: &jaas::Entry) -> Self {
        entry.options_with_prefix("user_").collect()
    }

    /// Whether nobody can log in.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a user has this name.
    #[must_use]
    pub fn contains(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Checks a name and a password. An unknown user costs the same work as a wrong password.
    ///
    /// # Errors
    /// The reason, which the client must not learn.
    pub fn verify(&self, name: &str, password: &str) -> Result<(), Reason> {
        let (given, expected) = (hash(password), self.0.get(name));
        let is_equal = std::hint::black_box(*expected.unwrap_or(&given) == given);
        match expected {
            Some(_) if is_equal && !password.is_empty() => Ok(()),
            Some(_) => Err(Reason::WrongPassword),
            None => Err(Reason::UnknownUser),
        }
    }

    /// Checks a client's message.
    pub(crate) fn authenticate(&self, message: &[u8]) -> Result<Identity, Failure> {
        let [authorization_id, name, password] =
            parse(message).ok_or_else(|| Failure::new(None, Reason::Malformed))?;
        let fail = |reason| Failure::new(Some(name), reason);
        if !authorization_id.is_empty() && authorization_id != name {
            return Err(fail(Reason::OtherAuthorizationId));
        }
        self.verify(name, password).map(|()| Identity::user(name)).map_err(fail)
    }
}

impl<'a> FromIterator<(&'a str, &'a str)> for Users {
    /// From names and passwords.
    fn from_iter<I: IntoIterator<Item = (&'a str, &'a str)>>(users: I) -> Self {
        Self(users.into_iter().map(|(name, password)| (name.to_owned(), hash(password))).collect())
    }
}

pub(crate) fn message(name: &str, password: &str) -> String {
    format!("\0{name}\0{password}")
}

/// The authorization id, the name and the password.
fn parse(message: &[u8]) -> Option<[&str; 3]> {
    let mut parts = str::from_utf8(message).ok()?.split('\0');
    let [authorization_id, name, password] = [parts.next()?, parts.next()?, parts.next()?];
    let is_valid = !name.is_empty() && !password.is_empty() && parts.next().is_none();
    is_valid.then_some([authorization_id, name, password])
}

fn hash(password: &str) -> Secret<Bytes> {
    Algorithm::Sha256.hash(password.as_bytes())
}
