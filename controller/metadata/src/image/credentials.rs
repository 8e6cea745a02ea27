//! The stored credentials: SCRAM users and delegation tokens.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use protocol::{ScramMechanism, Secret, bug};

use crate::{
    ClusterImage, MetadataRecord,
    record::{
        DelegationTokenRecord, RemoveDelegationTokenRecord, RemoveScramCredentialRecord,
        ScramCredentialRecord,
    },
};

/// A user's credentials by mechanism code. Never empty.
type UserCredentials = BTreeMap<i8, ScramLogin>;

/// A SCRAM credential, as a session remembers it.
///
/// A node may apply a user's deletion and its creation in one step, which must not look like a new
/// password. So a credential has an identity in memory, which a new password keeps.
#[derive(Clone, Debug)]
pub struct ScramLogin {
    record: Arc<ScramCredentialRecord>,
    identity: Arc<()>,
}

impl ScramLogin {
    /// Whether a session of `earlier` may go on. A snapshot gives each credential a new identity,
    /// and then only an unchanged password shows that the user was not deleted.
    #[must_use]
    pub fn continues(&self, earlier: &Self) -> bool {
        Arc::ptr_eq(&self.identity, &earlier.identity)
            || self.record == earlier.record
            || bug!(SessionOutlivesRecreatedUser)
    }
}

/// The identity is not metadata: it differs between nodes.
impl PartialEq for ScramLogin {
    fn eq(&self, other: &Self) -> bool {
        self.record == other.record
    }
}

impl Eq for ScramLogin {}

/// Users by name, and tokens by id. A change copies only the map that it affects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Credentials {
    users: Arc<BTreeMap<Arc<str>, Arc<UserCredentials>>>,
    tokens: Arc<BTreeMap<Arc<str>, Arc<DelegationTokenRecord>>>,
}

impl Credentials {
    pub(super) fn set_scram(&mut self, record: &ScramCredentialRecord) {
        // A decoded field would keep its whole log entry or snapshot in memory.
        let copy = |bytes: &Secret<Bytes>| Secret::new(Bytes::copy_from_slice(bytes.expose()));
        let credential = ScramCredentialRecord {
            salt: copy(&record.salt),
            stored_key: copy(&record.stored_key),
            server_key: copy(&record.server_key),
            ..record.clone()
        };
        let user = Arc::make_mut(&mut self.users).entry(record.name.as_str().into()).or_default();
        let earlier = user.get(&record.mechanism);
        let identity = earlier.map_or_else(|| Arc::new(()), |login| Arc::clone(&login.identity));
        let login = ScramLogin { record: Arc::new(credential), identity };
        Arc::make_mut(user).insert(record.mechanism, login);
    }

    pub(super) fn remove_scram(&mut self, record: &RemoveScramCredentialRecord) {
        let (users, name) = (Arc::make_mut(&mut self.users), record.name.as_str());
        let Some(user) = users.get_mut(name) else { panic!("user {name:?} has no credential") };
        let removed = Arc::make_mut(user).remove(&record.mechanism);
        assert!(removed.is_some(), "user {name:?} has no mechanism {}", record.mechanism);
        if user.is_empty() {
            users.remove(name);
        }
    }

    pub(super) fn set_token(&mut self, record: &DelegationTokenRecord) {
        let id = record.token_id.as_str().into();
        Arc::make_mut(&mut self.tokens).insert(id, Arc::new(record.clone()));
    }

    pub(super) fn remove_token(&mut self, record: &RemoveDelegationTokenRecord) {
        let removed = Arc::make_mut(&mut self.tokens).remove(record.token_id.as_str());
        assert!(removed.is_some(), "delegation token {} does not exist", record.token_id);
    }

    pub(super) fn to_records(&self) -> impl Iterator<Item = MetadataRecord> {
        let logins = self.users.values().flat_map(|user| user.values());
        let users = logins.map(|login| ScramCredentialRecord::clone(&login.record));
        let tokens = self.tokens.values().map(|token| DelegationTokenRecord::clone(token));
        users.map(MetadataRecord::from).chain(tokens.map(MetadataRecord::from))
    }
}

impl ClusterImage {
    /// A user's credential for a mechanism.
    #[must_use]
    pub fn scram_credential(
        &self,
        name: &str,
        mechanism: ScramMechanism,
    ) -> Option<&ScramCredentialRecord> {
        self.scram_login(name, mechanism).map(|login| &*login.record)
    }

    /// The same credential, with its identity.
    #[must_use]
    pub fn scram_login(&self, name: &str, mechanism: ScramMechanism) -> Option<&ScramLogin> {
        self.credentials.users.get(name)?.get(&mechanism.code())
    }

    /// Whether no user or token has changed since an earlier image, in constant time. A snapshot
    /// counts as a change.
    #[must_use]
    pub fn shares_credentials_with(&self, earlier: &Self) -> bool {
        Arc::ptr_eq(&self.credentials.users, &earlier.credentials.users)
            && Arc::ptr_eq(&self.credentials.tokens, &earlier.credentials.tokens)
    }

    /// The names of the users that have a SCRAM credential, in order.
    pub fn scram_users(&self) -> impl ExactSizeIterator<Item = &str> {
        self.credentials.users.keys().map(|name| &**name)
    }

    /// A user's credentials, in the order of their mechanisms.
    pub fn scram_credentials(&self, name: &str) -> impl Iterator<Item = &ScramCredentialRecord> {
        let logins = self.credentials.users.get(name).into_iter().flat_map(|user| user.values());
        logins.map(|login| &*login.record)
    }

    /// The records of all SCRAM credentials, without their salts and keys.
    pub(crate) fn redacted_scram_records(&self) -> impl Iterator<Item = MetadataRecord> {
        self.credentials.users.values().flat_map(|user| user.values()).map(|login| {
            let ScramCredentialRecord { ref name, mechanism, iterations, .. } = *login.record;
            let name = name.clone();
            ScramCredentialRecord { name, mechanism, iterations, ..Default::default() }.into()
        })
    }

    /// A delegation token. It may have expired: the controller deletes those only periodically.
    #[must_use]
    pub fn delegation_token(&self, id: &str) -> Option<&DelegationTokenRecord> {
        self.credentials.tokens.get(id).map(|token| &**token)
    }

    /// All delegation tokens, in the order of their ids. Some may have expired.
    pub fn delegation_tokens(&self) -> impl ExactSizeIterator<Item = &DelegationTokenRecord> {
        self.credentials.tokens.values().map(|token| &**token)
    }
}
