//! Lists, sets and deletes the SCRAM credentials of users (KIP-554).

use std::collections::BTreeMap;

use protocol::{
    ErrorCode, ScramMechanism, Secret,
    api::{
        alter_user_scram_credentials::{
            AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
        },
        describe_user_scram_credentials::{
            CredentialInfo, DescribeUserScramCredentialsRequest, UserName,
        },
    },
};
use sasl::scram::{self, Algorithm};

use super::{Admin, missing_from_response};
use crate::error::Error;

/// A password to store for a user. Only a salted hash of it is sent.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct NewScramCredential {
    /// The user's name.
    pub user: String,
    /// The mechanism that can log in with the password.
    pub mechanism: ScramMechanism,
    /// The password.
    pub password: Secret<String>,
    /// The PBKDF2 iteration count, within [`ScramMechanism::ITERATIONS`].
    pub iterations: i32,
}

impl NewScramCredential {
    /// A credential with the default iteration count.
    #[must_use]
    pub fn new(user: &str, mechanism: ScramMechanism, password: &str) -> Self {
        let (user, password) = (user.to_owned(), Secret::new(password.to_owned()));
        Self { user, mechanism, password, iterations: *ScramMechanism::ITERATIONS.start() }
    }

    /// Sets the iteration count.
    #[must_use]
    pub fn iterations(self, iterations: i32) -> Self {
        Self { iterations, ..self }
    }
}

/// The iteration count of each of a user's credentials.
pub type ScramCredentials = BTreeMap<ScramMechanism, i32>;

impl Admin {
    /// The credentials of some users, or of all if `users` is empty. A user without a credential is
    /// not in the result.
    ///
    /// # Errors
    /// CLUSTER_AUTHORIZATION_FAILED without Describe on the cluster, or if no broker responds.
    pub async fn describe_scram_users(
        &self,
        users: &[&str],
    ) -> Result<BTreeMap<String, ScramCredentials>, Error> {
        let mut names = users.to_vec();
        names.sort_unstable();
        names.dedup();
        let names = names.into_iter().map(|name| UserName { name: name.to_owned() });
        let request = DescribeUserScramCredentialsRequest {
            users: Some(names.collect()),
            ..Default::default()
        };
        let describe = || async {
            let response = self.call(&request).await?;
            let message = response.error_message.as_deref();
            Error::check(response.error_code, "DescribeUserScramCredentials", message)?;
            Ok(response.results)
        };
        let mut described = BTreeMap::new();
        for result in self.cluster.retry(describe).await? {
            if result.error_code == ErrorCode::ResourceNotFound {
                continue;
            }
            let message = result.error_message.as_deref();
            Error::check(result.error_code, subject(&result.user), message)?;
            let known = |info: &CredentialInfo| {
                Some((ScramMechanism::from_code(info.mechanism)?, info.iterations))
            };
            described
                .insert(result.user, result.credential_infos.iter().filter_map(known).collect());
        }
        Ok(described)
    }

    /// Creates or replaces a user's credential for one mechanism. Hashing the password takes
    /// milliseconds of CPU time. Connections that have already logged in stay open.
    ///
    /// ```no_run
    /// use client::{admin::NewScramCredential, protocol::ScramMechanism};
    ///
    /// # async fn example(admin: client::Admin, password: &str) -> Result<(), client::Error> {
    /// let credential = NewScramCredential::new("alice", ScramMechanism::Sha512, password);
    /// admin.set_scram_credential(&credential).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::InvalidOption`] for an empty password or an iteration count out of range,
    /// CLUSTER_AUTHORIZATION_FAILED without Alter on the cluster, or if no broker responds.
    pub async fn set_scram_credential(&self, credential: &NewScramCredential) -> Result<(), Error> {
        let NewScramCredential { user, mechanism, password, iterations } = credential;
        if password.expose().is_empty() {
            return Err(Error::InvalidOption { name: "password", reason: "it is empty".into() });
        }
        if !ScramMechanism::ITERATIONS.contains(iterations) {
            let (min, max) = ScramMechanism::ITERATIONS.into_inner();
            let reason = format!("{iterations} is not between {min} and {max}");
            return Err(Error::InvalidOption { name: "iterations", reason });
        }
        let algorithm = Algorithm::from_code(mechanism.code()).expect("both have Kafka's codes");
        let mut random = [0; 32];
        self.cluster.env().entropy.fill(&mut random);
        let (salt, password) = (scram::salt(&random), password.expose().as_bytes());
        let upsertion = ScramCredentialUpsertion {
            name: user.clone(),
            mechanism: mechanism.code(),
            iterations: *iterations,
            salted_password: scram::salted_password(
                algorithm,
                password,
                &salt,
                iterations.unsigned_abs(),
            ),
            salt,
        };
        let request =
            AlterUserScramCredentialsRequest { upsertions: vec![upsertion], ..Default::default() };
        self.cluster.retry(|| self.alter_scram_user(user, &request)).await
    }

    /// Deletes a user's credential for one mechanism. Ottla closes the connections that have logged in
    /// with it, and deletes the user's delegation tokens with its last credential. Kafka does neither.
    ///
    /// # Errors
    /// RESOURCE_NOT_FOUND if there is no such credential, CLUSTER_AUTHORIZATION_FAILED without
    /// Alter on the cluster, or if no broker responds.
    pub async fn delete_scram_credential(
        &self,
        user: &str,
        mechanism: ScramMechanism,
    ) -> Result<(), Error> {
        let deletion =
            ScramCredentialDeletion { name: user.to_owned(), mechanism: mechanism.code() };
        let request =
            AlterUserScramCredentialsRequest { deletions: vec![deletion], ..Default::default() };
        let mut retries = self.cluster.retries(self.cluster.options().retry_for);
        let mut may_have_succeeded = false;
        loop {
            let Err(error) = self.alter_scram_user(user, &request).await else { return Ok(()) };
            if may_have_succeeded && error.code() == Some(ErrorCode::ResourceNotFound) {
                return Ok(());
            }
            may_have_succeeded |= error.leaves_in_doubt();
            retries.back_off_if_retriable(error).await?;
        }
    }

    async fn alter_scram_user(
        &self,
        user: &str,
        request: &AlterUserScramCredentialsRequest,
    ) -> Result<(), Error> {
        let result = self.call(request).await?.results.pop();
        let result = result.ok_or_else(|| missing_from_response(subject(user)))?;
        Error::check(result.error_code, subject(user), result.error_message.as_deref())
    }
}

fn subject(user: &str) -> String {
    format!("user {}", user.escape_debug())
}
