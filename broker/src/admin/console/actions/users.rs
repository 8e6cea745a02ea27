//! The actions on a SCRAM user: set a password, and delete.
//!
//! A request can change only one credential of a user, so each mechanism has a request and a result.

use std::collections::BTreeMap;

use base::{
    runtime::blocking,
    security::{Operation, Resource},
};
use hyper::StatusCode;
use protocol::{
    ErrorCode, ScramMechanism, Secret,
    api::alter_user_scram_credentials::{
        AlterUserScramCredentialsRequest, AlterUserScramCredentialsResult, ScramCredentialDeletion,
        ScramCredentialUpsertion,
    },
};
use sasl::scram::{self, Algorithm};
use serde::Deserialize;
use serde_json::Value;

use super::{
    STRING_BYTES_MAX,
    actor::{Actor, no_result},
    check_confirmation, check_limit,
    failure::{Failure, report_parts},
};
use crate::admin::login::{self, LoginError};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Set {
    user: String,
    password: String,
    /// By default, both.
    mechanism: Option<String>,
    iterations: Option<i32>,
    /// Needed if the user exists.
    confirm: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Delete {
    user: String,
    /// By default, both.
    mechanism: Option<String>,
    confirm: Option<String>,
}

pub(super) async fn set(actor: &Actor<'_>, action: Set) -> Result<Value, Failure> {
    let Set { user, password, mechanism, iterations, confirm } = action;
    let mechanisms = target(actor, &user, mechanism.as_deref())?;
    let password = checked_password(actor, password)?;
    let iterations = checked_iterations(iterations)?;
    actor.entry.add(format!("iterations={iterations}"));

    // The list of users needs this right, which Alter implies.
    actor.source.require(Operation::Describe, Resource::Cluster)?;
    let is_stored = |mechanism: &ScramMechanism| {
        actor.source.image.scram_credential(&user, *mechanism).is_some()
    };
    if ScramMechanism::ALL.iter().any(is_stored) {
        if confirm.is_none() {
            return Err(Failure::conflict(format!(
                "user {user} exists already, and a change of its password needs a confirmation"
            )));
        }
        check_confirmation(confirm.as_deref(), &user, "this replaces the user's password")?;
    }

    let mut results = BTreeMap::new();
    for mechanism in mechanisms {
        let stored = store(actor, &user, mechanism, &password, iterations).await;
        results.insert(mechanism, stored);
    }
    report_parts(&results)
}

/// Each mechanism is tried, because this node's metadata may lack a new credential.
pub(super) async fn delete(actor: &Actor<'_>, action: Delete) -> Result<Value, Failure> {
    let Delete { user, mechanism, confirm } = action;
    let mechanisms = target(actor, &user, mechanism.as_deref())?;
    check_confirmation(confirm.as_deref(), &user, "this ends the user's logins")?;

    let mut results = BTreeMap::new();
    for mechanism in mechanisms {
        let deletion = ScramCredentialDeletion { name: user.clone(), mechanism: mechanism.code() };
        let request =
            AlterUserScramCredentialsRequest { deletions: vec![deletion], ..Default::default() };
        let result = alter(actor, &request).await;
        if !result.as_ref().is_ok_and(|result| result.error_code == ErrorCode::ResourceNotFound) {
            results.insert(mechanism, result.and_then(|result| check(actor, &result)));
        }
    }

    if results.is_empty() {
        let kind = mechanism.as_deref().unwrap_or("SCRAM");
        let message = format!("user {user} has no {kind} credential");
        return Err(Failure::new(StatusCode::NOT_FOUND, message));
    }
    report_parts(&results)
}

/// Names the user in the audit line. Returns the mechanisms that the action changes.
fn target(
    actor: &Actor<'_>,
    user: &str,
    mechanism: Option<&str>,
) -> Result<Vec<ScramMechanism>, Failure> {
    actor.entry.set_resource(Resource::Cluster);
    check_limit("bytes in a user's name", user.len(), STRING_BYTES_MAX)?;
    actor.entry.add(format!("user={user:?}"));
    if user.is_empty() {
        return Err(Failure::invalid("the user's name is empty"));
    }

    let Some(name) = mechanism else { return Ok(ScramMechanism::ALL.to_vec()) };
    let unknown = || Failure::invalid("the mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512");
    let mechanism = ScramMechanism::from_name(name).ok_or_else(unknown)?;
    actor.entry.add(format!("mechanism={mechanism}"));
    Ok(vec![mechanism])
}

/// A new password has the rule of a login's: one that the network may have seen is refused.
fn checked_password(actor: &Actor<'_>, password: String) -> Result<Secret<String>, Failure> {
    if !login::is_private(actor.request) {
        return Err(Failure::new(StatusCode::FORBIDDEN, LoginError::Unencrypted));
    }

    match (1..=STRING_BYTES_MAX).contains(&password.len()) {
        true => Ok(Secret::new(password)),
        false => Err(Failure::invalid(format!("a password needs 1 to {STRING_BYTES_MAX} bytes"))),
    }
}

/// The node itself hashes the password, so it cannot leave this limit to the controller.
fn checked_iterations(iterations: Option<i32>) -> Result<i32, Failure> {
    let (min, max) = ScramMechanism::ITERATIONS.into_inner();
    let iterations = iterations.unwrap_or(min);
    match (min..=max).contains(&iterations) {
        true => Ok(iterations),
        false => Err(Failure::invalid(format!("iterations must be between {min} and {max}"))),
    }
}

/// Salts and hashes the password on the blocking pool, and stores the credential.
async fn store(
    actor: &Actor<'_>,
    user: &str,
    mechanism: ScramMechanism,
    password: &Secret<String>,
    iterations: i32,
) -> Result<(), Failure> {
    let algorithm = Algorithm::from_code(mechanism.code()).expect("both have Kafka's codes");
    let mut random = [0; 32];
    actor.source.broker.env.entropy.fill(&mut random);

    let (name, password) = (user.to_owned(), password.clone());
    let hashing = blocking::spawn(move || {
        let (salt, password) = (scram::salt(&random), password.expose().as_bytes());
        let salted_password =
            scram::salted_password(algorithm, password, &salt, iterations.unsigned_abs());
        let mechanism = mechanism.code();
        ScramCredentialUpsertion { name, mechanism, iterations, salt, salted_password }
    });
    let upsertion = hashing.await.map_err(|_| Failure::unsent("the hashing was interrupted"))?;

    let request =
        AlterUserScramCredentialsRequest { upsertions: vec![upsertion], ..Default::default() };
    check(actor, &alter(actor, &request).await?)
}

async fn alter(
    actor: &Actor<'_>,
    request: &AlterUserScramCredentialsRequest,
) -> Result<AlterUserScramCredentialsResult, Failure> {
    let mut response = actor.send(actor.forwarder()?, request).await?;
    response.results.pop().ok_or_else(no_result)
}

fn check(actor: &Actor<'_>, result: &AlterUserScramCredentialsResult) -> Result<(), Failure> {
    actor.check_on_cluster(result.error_code, result.error_message.as_deref(), Operation::Alter)
}
