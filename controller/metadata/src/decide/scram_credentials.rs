//! AlterUserScramCredentials and DescribeUserScramCredentials (KIP-554).

mod restore;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use protocol::{
    ErrorCode, ScramMechanism, Secret,
    api::{
        alter_user_scram_credentials::{
            AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
            AlterUserScramCredentialsResult, ScramCredentialDeletion, ScramCredentialUpsertion,
        },
        describe_user_scram_credentials::{
            CredentialInfo, DescribeUserScramCredentialsRequest,
            DescribeUserScramCredentialsResponse, DescribeUserScramCredentialsResult,
        },
    },
};

use super::{Decision, Refusal};
use crate::{
    ClusterImage, MetadataRecord,
    record::{RemoveDelegationTokenRecord, RemoveScramCredentialRecord, ScramCredentialRecord},
};

/// The most changes in one request, as in Kafka.
const CHANGES_PER_REQUEST_MAX: usize = 10_000;
/// The size limit of a salt and of a salted password. Clients send at most 64 bytes of each.
const SALT_BYTES_MAX: usize = 1024;

/// The keys that a server stores instead of a salted password (RFC 5802).
#[derive(Clone, Debug)]
pub struct ScramKeys {
    /// `StoredKey`.
    pub stored_key: Secret<Bytes>,
    /// `ServerKey`.
    pub server_key: Secret<Bytes>,
}

/// Computes the keys of a salted password. This crate has no cryptography of its own.
pub type DeriveScramKeys = fn(ScramMechanism, &Secret<Bytes>) -> ScramKeys;

enum Change<'a> {
    Delete(&'a ScramCredentialDeletion),
    Upsert(&'a ScramCredentialUpsertion),
    /// The request names the user more than once.
    Duplicate,
}

impl ClusterImage {
    /// Decides an AlterUserScramCredentials request. Each user succeeds or fails alone.
    pub fn alter_user_scram_credentials(
        &self,
        request: &AlterUserScramCredentialsRequest,
        derive: DeriveScramKeys,
    ) -> Decision<AlterUserScramCredentialsResponse> {
        let deletions = request.deletions.iter().map(|it| (&it.name, Change::Delete(it)));
        let upsertions = request.upsertions.iter().map(|it| (&it.name, Change::Upsert(it)));
        let mut changes = BTreeMap::new();
        for (name, change) in deletions.chain(upsertions) {
            changes.entry(name).and_modify(|known| *known = Change::Duplicate).or_insert(change);
        }
        let is_too_large = changes.len() > CHANGES_PER_REQUEST_MAX;
        let (mut records, mut results) = (Vec::new(), Vec::new());
        for (name, change) in changes {
            let decided = match change {
                _ if is_too_large => Err(Refusal::new(
                    ErrorCode::PolicyViolation,
                    format!("A request may alter at most {CHANGES_PER_REQUEST_MAX} users"),
                )),
                Change::Duplicate => Err(Refusal::new(
                    ErrorCode::DuplicateResource,
                    "A user credential cannot be altered twice in the same request",
                )),
                Change::Delete(deletion) => self.delete_scram_credential(deletion),
                Change::Upsert(upsertion) => {
                    scram_credential_record(upsertion, derive).map(MetadataRecord::from)
                }
            };
            let (error_code, error_message) = match decided {
                Ok(record) => {
                    records.push(record);
                    (ErrorCode::None, None)
                }
                Err(Refusal { error, message }) => (error, Some(message)),
            };
            let user = name.clone();
            results.push(AlterUserScramCredentialsResult { user, error_code, error_message });
        }
        records.extend(self.remove_tokens_of_deleted_users(&records));

        let response = AlterUserScramCredentialsResponse { results, ..Default::default() };
        Decision { records, response }
    }

    /// Removes the tokens of the users whose last credential `changes` delete. A token's requester
    /// has its HMAC, so the tokens that a user has created for others go too.
    fn remove_tokens_of_deleted_users(&self, changes: &[MetadataRecord]) -> Vec<MetadataRecord> {
        let deleted: BTreeSet<String> = changes
            .iter()
            .filter_map(|change| match change {
                MetadataRecord::RemoveScramCredential(removal) => Some(&removal.name),
                _ => None,
            })
            .filter(|name| self.scram_credentials(name).count() == 1)
            .map(|name| format!("User:{name}"))
            .collect();
        if deleted.is_empty() {
            return Vec::new();
        }

        self.delegation_tokens()
            .filter(|token| deleted.contains(&token.owner) || deleted.contains(&token.requester))
            .map(|token| RemoveDelegationTokenRecord { token_id: token.token_id.clone() }.into())
            .collect()
    }

    fn delete_scram_credential(
        &self,
        ScramCredentialDeletion { name, mechanism }: &ScramCredentialDeletion,
    ) -> Result<MetadataRecord, Refusal> {
        if self.scram_credential(name, check_name_and_mechanism(name, *mechanism)?).is_none() {
            let message = "Attempt to delete a user credential that does not exist";
            return Err(Refusal::new(ErrorCode::ResourceNotFound, message));
        }
        Ok(RemoveScramCredentialRecord { name: name.clone(), mechanism: *mechanism }.into())
    }

    /// Responds to a DescribeUserScramCredentials request.
    #[must_use]
    pub fn describe_user_scram_credentials(
        &self,
        request: &DescribeUserScramCredentialsRequest,
    ) -> DescribeUserScramCredentialsResponse {
        let mut is_duplicate: BTreeMap<&str, bool> = BTreeMap::new();
        for user in request.users.iter().flatten() {
            is_duplicate.entry(&user.name).and_modify(|it| *it = true).or_insert(false);
        }
        if is_duplicate.is_empty() {
            is_duplicate.extend(self.scram_users().map(|name| (name, false)));
        }
        let result = |(name, is_duplicate): (&str, bool)| {
            let info = |it: &ScramCredentialRecord| CredentialInfo {
                mechanism: it.mechanism,
                iterations: it.iterations,
            };
            let infos: Vec<_> = self.scram_credentials(name).map(info).collect();
            let (error_code, problem, credential_infos) = if is_duplicate {
                let problem =
                    "Cannot describe SCRAM credentials for the same user twice in a single request";
                (ErrorCode::DuplicateResource, Some(problem), Vec::new())
            } else if infos.is_empty() {
                let problem = "Attempt to describe a user credential that does not exist";
                (ErrorCode::ResourceNotFound, Some(problem), infos)
            } else {
                (ErrorCode::None, None, infos)
            };
            DescribeUserScramCredentialsResult {
                user: name.to_owned(),
                error_code,
                error_message: problem.map(|problem| format!("{problem}: {name}")),
                credential_infos,
                other_logins: Vec::new(),
            }
        };
        let results = is_duplicate.into_iter().map(result).collect();
        DescribeUserScramCredentialsResponse { results, ..Default::default() }
    }
}

/// Validates a new credential, and converts it to its record.
///
/// # Errors
/// UNACCEPTABLE_CREDENTIAL, UNSUPPORTED_SASL_MECHANISM.
pub fn scram_credential_record(
    upsertion: &ScramCredentialUpsertion,
    derive: DeriveScramKeys,
) -> Result<ScramCredentialRecord, Refusal> {
    let ScramCredentialUpsertion { name, mechanism, iterations, salt, salted_password } = upsertion;
    let known = check_name_and_mechanism(name, *mechanism)?;
    check_iterations(*iterations)?;
    // Anyone could log in with it.
    if salted_password.expose().is_empty() {
        return unacceptable("The salted password must not be empty".to_owned());
    }
    if salt.len().max(salted_password.expose().len()) > SALT_BYTES_MAX {
        return unacceptable(format!(
            "The salt and the salted password may have at most {SALT_BYTES_MAX} bytes each"
        ));
    }
    let ScramKeys { stored_key, server_key } = derive(known, salted_password);
    Ok(ScramCredentialRecord {
        name: name.clone(),
        mechanism: *mechanism,
        salt: Secret::new(salt.clone()),
        stored_key,
        server_key,
        iterations: *iterations,
    })
}

fn check_iterations(iterations: i32) -> Result<(), Refusal> {
    let (min, max) = ScramMechanism::ITERATIONS.into_inner();
    if iterations < min {
        return unacceptable(format!("Too few iterations: the minimum is {min}"));
    }
    if iterations > max {
        return unacceptable(format!("Too many iterations: the maximum is {max}"));
    }
    Ok(())
}

fn unacceptable<T>(message: String) -> Result<T, Refusal> {
    Err(Refusal::new(ErrorCode::UnacceptableCredential, message))
}

fn check_name_and_mechanism(name: &str, mechanism: i8) -> Result<ScramMechanism, Refusal> {
    if name.is_empty() {
        return Err(Refusal::new(ErrorCode::UnacceptableCredential, "Username must not be empty"));
    }
    ScramMechanism::from_code(mechanism)
        .ok_or_else(|| Refusal::new(ErrorCode::UnsupportedSaslMechanism, "Unknown SCRAM mechanism"))
}

#[cfg(test)]
mod tests;
