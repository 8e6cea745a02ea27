//! Converts between the SCRAM credentials of the metadata and those of the `sasl` crate.

use bytes::Bytes;
use client::env::Entropy;
use metadata::{ClusterImage, ScramKeys, record::ScramCredentialRecord, scram_credential_record};
use protocol::{
    ScramMechanism, Secret, api::alter_user_scram_credentials::ScramCredentialUpsertion,
};
use sasl::scram::{self, Algorithm, Credential};

use crate::config::{InitialPassword, InitialUser};

/// A user's stored credential.
pub fn scram_credential(
    image: &ClusterImage,
    algorithm: Algorithm,
    name: &str,
) -> Option<Credential> {
    let stored = image.scram_credential(name, ScramMechanism::from_code(algorithm.code())?)?;
    Some(Credential::new(
        stored.salt.expose().clone(),
        stored.stored_key.clone(),
        stored.server_key.clone(),
        u32::try_from(stored.iterations).ok()?,
    ))
}

/// The keys that the metadata stores instead of a salted password.
pub fn derive_scram_keys(mechanism: ScramMechanism, salted_password: &Secret<Bytes>) -> ScramKeys {
    let algorithm = algorithm(mechanism);
    let Credential { stored_key, server_key, .. } =
        Credential::from_salted_password(algorithm, salted_password.expose(), Bytes::new(), 0);
    ScramKeys { stored_key, server_key }
}

/// The record of a user that a new cluster starts with. Takes milliseconds of CPU time.
///
/// # Errors
/// The reason why the credential is unacceptable.
pub fn initial_credential(
    user: &InitialUser,
    entropy: &dyn Entropy,
) -> Result<ScramCredentialRecord, String> {
    let salt = user.salt.clone().unwrap_or_else(|| random_salt(entropy));
    let salted_password = match &user.password {
        InitialPassword::Salted(salted) => salted.clone(),
        InitialPassword::Clear(password) => scram::salted_password(
            algorithm(user.mechanism),
            password.expose().as_bytes(),
            &salt,
            user.iterations.unsigned_abs(),
        ),
    };
    let upsertion = ScramCredentialUpsertion {
        name: user.name.clone(),
        mechanism: user.mechanism.code(),
        iterations: user.iterations,
        salt,
        salted_password,
    };
    scram_credential_record(&upsertion, derive_scram_keys)
        .map_err(|refusal| format!("initial user {:?}: {}", user.name, refusal.message))
}

fn random_salt(entropy: &dyn Entropy) -> Bytes {
    let mut random = [0; 32];
    entropy.fill(&mut random);
    scram::salt(&random)
}

fn algorithm(mechanism: ScramMechanism) -> Algorithm {
    Algorithm::from_code(mechanism.code()).expect("both have Kafka's codes")
}
