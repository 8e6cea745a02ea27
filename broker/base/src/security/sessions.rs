//! Ends the SASL sessions of a deleted SCRAM credential or delegation token.
//!
//! All sessions of one credential wait for one signal. So a request costs no lookup, and a deletion
//! also reaches a connection that is idle or waits in a fetch.

use std::{collections::BTreeMap, sync::Arc};

use metadata::{ClusterImage, ScramLogin};
use protocol::{ScramMechanism, sync::Mutex};
use sasl::scram::Algorithm;

use crate::runtime::Shutdown;

/// The stored credential with which a session has logged in.
#[derive(Clone, Debug)]
pub struct SessionCredential {
    name: Name,
    /// Absent for a token, whose id is never used again.
    scram: Option<ScramLogin>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Name {
    User(String, Algorithm),
    Token(String),
}

impl SessionCredential {
    /// A user's credential in `image`, if it has one.
    pub fn user(image: &ClusterImage, algorithm: Algorithm, name: &str) -> Option<Self> {
        let login = image.scram_login(name, ScramMechanism::from_code(algorithm.code())?)?;
        Some(Self { name: Name::User(name.to_owned(), algorithm), scram: Some(login.clone()) })
    }

    pub fn token(id: &str) -> Self {
        Self { name: Name::Token(id.to_owned()), scram: None }
    }

    /// Takes over a new password from `image`. Returns false if the credential was deleted.
    fn follow(&mut self, image: &ClusterImage) -> bool {
        let (name, algorithm) = match &self.name {
            Name::Token(id) => return image.delegation_token(id).is_some(),
            Name::User(name, algorithm) => (name, algorithm),
        };

        let mechanism = ScramMechanism::from_code(algorithm.code());
        match (mechanism.and_then(|mechanism| image.scram_login(name, mechanism)), &mut self.scram)
        {
            (Some(current), Some(known)) if current.continues(known) => {
                known.clone_from(current);
                true
            }
            _ => false,
        }
    }
}

/// The credentials that have logged in on a listener. An entry goes with its credential, so the
/// metadata bounds their number.
#[derive(Debug, Default)]
pub struct Sessions(Mutex<BTreeMap<Name, Entry>>);

#[derive(Debug)]
struct Entry {
    credential: SessionCredential,
    revoked: Shutdown,
}

impl Entry {
    /// Signals the sessions if the credential was deleted. Returns whether it remains.
    fn follow(&mut self, image: &ClusterImage) -> bool {
        let remains = self.credential.follow(image);
        if !remains {
            self.revoked.request();
        }
        remains
    }
}

impl Sessions {
    /// Returns the signal that ends a new session. The current image is read under the lock, so
    /// that a deletion since the login's check is either in it, or has yet to end its sessions.
    pub fn open(
        &self,
        credential: SessionCredential,
        current_image: impl FnOnce() -> Arc<ClusterImage>,
    ) -> Shutdown {
        let mut entries = self.0.lock();
        let image = current_image();

        let mut new = Entry { credential, revoked: Shutdown::default() };
        if !new.follow(&image) {
            return new.revoked;
        }

        // The entry may be that of a deleted user with the same name.
        if let Some(known) = entries.get_mut(&new.credential.name)
            && known.follow(&image)
        {
            return known.revoked.clone();
        }

        let revoked = new.revoked.clone();
        entries.insert(new.credential.name.clone(), new);
        revoked
    }

    /// Ends the sessions whose credential `image` lacks.
    pub fn end_revoked(&self, image: &ClusterImage) {
        self.0.lock().retain(|_, entry| entry.follow(image));
    }
}

#[cfg(test)]
mod tests {
    use metadata::{
        MetadataRecord,
        record::{
            DelegationTokenRecord, RemoveDelegationTokenRecord, RemoveScramCredentialRecord,
            ScramCredentialRecord,
        },
    };
    use protocol::Secret;

    use super::*;

    const MECHANISM: i8 = ScramMechanism::Sha256.code();

    fn password(key: &'static str) -> MetadataRecord {
        let (name, stored_key) = ("alice".to_owned(), Secret::new(key.into()));
        ScramCredentialRecord { name, mechanism: MECHANISM, stored_key, ..Default::default() }
            .into()
    }

    fn deletion() -> MetadataRecord {
        RemoveScramCredentialRecord { name: "alice".to_owned(), mechanism: MECHANISM }.into()
    }

    fn after(image: &ClusterImage, records: &[MetadataRecord]) -> Arc<ClusterImage> {
        let mut image = image.clone();
        for record in records {
            image.replay(record);
        }
        Arc::new(image)
    }

    fn snapshot(key: &'static str) -> Arc<ClusterImage> {
        after(&ClusterImage::default(), &[password(key)])
    }

    fn log_in(
        sessions: &Sessions,
        checked: &ClusterImage,
        current: &Arc<ClusterImage>,
    ) -> Shutdown {
        let credential = SessionCredential::user(checked, Algorithm::Sha256, "alice").unwrap();
        sessions.open(credential, || Arc::clone(current))
    }

    #[test]
    fn session_outlives_a_new_password_and_a_snapshot_but_not_its_user() {
        let (sessions, first) = (Sessions::default(), snapshot("first"));
        let session = log_in(&sessions, &first, &first);

        sessions.end_revoked(&after(&first, &[password("second")]));
        let loaded = snapshot("second");
        sessions.end_revoked(&loaded);
        assert!(!session.is_requested());

        sessions.end_revoked(&after(&loaded, &[deletion()]));
        assert!(session.is_requested() && sessions.0.lock().is_empty());
    }

    #[test]
    fn user_that_is_created_again_in_one_step_keeps_no_session() {
        let first = snapshot("first");
        for next in [after(&first, &[deletion(), password("second")]), snapshot("second")] {
            let sessions = Sessions::default();
            let old = log_in(&sessions, &first, &first);

            let new = log_in(&sessions, &next, &next);
            sessions.end_revoked(&next);
            assert!(old.is_requested() && !new.is_requested());
        }
    }

    #[test]
    fn login_that_a_deletion_overtakes_ends_at_once() {
        let first = snapshot("first");
        let session = log_in(&Sessions::default(), &first, &after(&first, &[deletion()]));
        assert!(session.is_requested());
    }

    #[test]
    fn session_ends_with_its_token() {
        let token = DelegationTokenRecord { token_id: "t".to_owned(), ..Default::default() };
        let image = after(&ClusterImage::default(), &[token.into()]);
        let sessions = Sessions::default();
        let session = sessions.open(SessionCredential::token("t"), || Arc::clone(&image));
        assert!(!session.is_requested());

        let removal = RemoveDelegationTokenRecord { token_id: "t".to_owned() };
        sessions.end_revoked(&after(&image, &[removal.into()]));
        assert!(session.is_requested());
    }
}
