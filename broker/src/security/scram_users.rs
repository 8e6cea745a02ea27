//! Converts between the SCRAM credentials of the metadata and those of the `sasl` crate.

use bytes::Bytes;
use metadata::{ClusterImage, ScramKeys};
use protocol::{ScramMechanism, Secret};
use sasl::scram::{Algorithm, Credential};

/// A user's stored credential.
pub(crate) fn scram_credential(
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
pub(crate) fn derive_scram_keys(
    mechanism: ScramMechanism,
    salted_password: &Secret<Bytes>,
) -> ScramKeys {
    let algorithm = Algorithm::from_code(mechanism.code()).expect("both have Kafka's codes");
    let Credential { stored_key, server_key, .. } =
        Credential::from_salted_password(algorithm, salted_password.expose(), Bytes::new(), 0);
    ScramKeys { stored_key, server_key }
}
