//! RestoreUsers: creates SCRAM credentials from their stored keys, and replaces none.

use std::collections::BTreeMap;

use protocol::{
    ErrorCode, ScramMechanism,
    api::restore_users::{
        RestoreUsersRequest, RestoreUsersResponse, StoredCredential, StoredCredentialResult,
    },
};

use super::{
    CHANGES_PER_REQUEST_MAX, SALT_BYTES_MAX, check_iterations, check_name_and_mechanism,
    unacceptable,
};
use crate::{ClusterImage, Decision, MetadataRecord, Refusal, record::ScramCredentialRecord};

/// A request's credentials, by user name and mechanism code.
type Requested<'a> = BTreeMap<(&'a str, i8), ScramCredentialRecord>;

impl ClusterImage {
    /// Decides a RestoreUsers request. Each credential succeeds or fails alone.
    pub fn restore_users(&self, request: &RestoreUsersRequest) -> Decision<RestoreUsersResponse> {
        let mut decision = Decision::unchanged(RestoreUsersResponse::default());
        let requested = match self.requested_credentials(request) {
            Ok(requested) => requested,
            Err(Refusal { error, message }) => {
                decision.response.error_code = error;
                decision.response.error_message = Some(message);
                return decision;
            }
        };

        for credential in &request.credentials {
            let record = &requested[&(credential.name.as_str(), credential.mechanism)];
            let mut result = StoredCredentialResult::default();
            match self.lacks_credential(record, &requested) {
                Ok(true) if !request.validate_only => {
                    decision.records.push(MetadataRecord::from(record.clone()));
                }
                Ok(_) => {}
                Err(Refusal { error, message }) => {
                    (result.error_code, result.error_message) = (error, Some(message));
                }
            }
            decision.response.results.push(result);
        }
        decision
    }

    fn requested_credentials<'a>(
        &self,
        request: &'a RestoreUsersRequest,
    ) -> Result<Requested<'a>, Refusal> {
        if request.credentials.len() > CHANGES_PER_REQUEST_MAX {
            let message =
                format!("A request may restore at most {CHANGES_PER_REQUEST_MAX} credentials");
            return Err(Refusal::new(ErrorCode::PolicyViolation, message));
        }

        let mut requested = Requested::new();
        for credential in &request.credentials {
            let key = (credential.name.as_str(), credential.mechanism);
            if requested.insert(key, to_record(credential)).is_some() {
                let message = "A request may have one credential for each user and mechanism";
                return Err(Refusal::new(ErrorCode::InvalidRequest, message));
            }
        }
        Ok(requested)
    }

    /// Validates a credential, and returns whether it has to be created.
    fn lacks_credential(
        &self,
        record: &ScramCredentialRecord,
        requested: &Requested<'_>,
    ) -> Result<bool, Refusal> {
        let mechanism = check_name_and_mechanism(&record.name, record.mechanism)?;
        check_iterations(record.iterations)?;
        if record.salt.expose().len() > SALT_BYTES_MAX {
            return unacceptable(format!("The salt may have at most {SALT_BYTES_MAX} bytes"));
        }
        let key_bytes = if mechanism == ScramMechanism::Sha256 { 32 } else { 64 };
        if [&record.stored_key, &record.server_key]
            .iter()
            .any(|key| key.expose().len() != key_bytes)
        {
            return unacceptable(format!(
                "The keys of {mechanism} must have {key_bytes} bytes each"
            ));
        }

        if self.scram_credential(&record.name, mechanism) == Some(record) {
            return Ok(false);
        }

        // The user may be another person, or have changed a leaked password. A credential for a second mechanism
        // would let the old password in.
        let is_requested = |existing: &ScramCredentialRecord| {
            requested.get(&(record.name.as_str(), existing.mechanism)) == Some(existing)
        };
        if !self.scram_credentials(&record.name).all(is_requested) {
            let message = "The user exists with another credential, which stays";
            return Err(Refusal::new(ErrorCode::DuplicateResource, message));
        }
        Ok(true)
    }
}

fn to_record(credential: &StoredCredential) -> ScramCredentialRecord {
    ScramCredentialRecord {
        name: credential.name.clone(),
        mechanism: credential.mechanism,
        salt: credential.salt.clone(),
        stored_key: credential.stored_key.clone(),
        server_key: credential.server_key.clone(),
        iterations: credential.iterations,
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use protocol::Secret;

    use super::*;
    use crate::test_cluster::TestCluster;

    fn credential(mechanism: ScramMechanism, key_byte: u8) -> StoredCredential {
        let length = if mechanism == ScramMechanism::Sha256 { 32 } else { 64 };
        let key = || Secret::new(Bytes::from(vec![key_byte; length]));
        StoredCredential {
            name: "alice".to_owned(),
            mechanism: mechanism.code(),
            iterations: 4096,
            salt: key(),
            stored_key: key(),
            server_key: key(),
        }
    }

    fn restore(cluster: &mut TestCluster, credentials: Vec<StoredCredential>) -> Vec<ErrorCode> {
        let request = RestoreUsersRequest { credentials, validate_only: false };
        let response = cluster.decide(|image, _| image.restore_users(&request));
        response.results.iter().map(|result| result.error_code).collect()
    }

    #[test]
    fn restore_is_repeatable_and_adds_nothing_to_a_user_with_another_password() {
        use ScramMechanism::{Sha256, Sha512};
        let mut cluster = TestCluster::with_brokers(1);
        let both = |key_byte| vec![credential(Sha256, key_byte), credential(Sha512, key_byte)];

        let dry_run = RestoreUsersRequest { credentials: both(1), validate_only: true };
        assert!(cluster.image.restore_users(&dry_run).records.is_empty());

        assert_eq!(restore(&mut cluster, vec![credential(Sha256, 1)]), [ErrorCode::None]);
        assert_eq!(restore(&mut cluster, both(2)), [ErrorCode::DuplicateResource; 2]);
        assert_eq!(cluster.image.scram_credentials("alice").count(), 1);

        assert_eq!(restore(&mut cluster, both(1)), [ErrorCode::None; 2]);
        let stored: Vec<_> = cluster.image.scram_credentials("alice").cloned().collect();
        assert_eq!(stored, Vec::from_iter(both(1).iter().map(to_record)));
    }

    #[test]
    fn malformed_credentials_are_refused() {
        let mut cluster = TestCluster::with_brokers(1);
        let valid = || credential(ScramMechanism::Sha256, 1);

        for malformed in [
            StoredCredential { name: String::new(), ..valid() },
            StoredCredential { iterations: 1, ..valid() },
            StoredCredential { stored_key: Secret::default(), ..valid() },
            StoredCredential { mechanism: ScramMechanism::Sha512.code(), ..valid() },
        ] {
            assert_eq!(restore(&mut cluster, vec![malformed]), [ErrorCode::UnacceptableCredential]);
        }

        let twice =
            RestoreUsersRequest { credentials: vec![valid(), valid()], validate_only: false };
        let response = cluster.decide(|image, _| image.restore_users(&twice));
        assert_eq!(response.error_code, ErrorCode::InvalidRequest);
        assert_eq!(cluster.image.scram_users().len(), 0);
    }
}
