//! A node's id and roles.

use protocol::BrokerId;

use super::{ConfigError, sources::Settings};

/// A node's `process.roles`. At least one is set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Roles {
    /// It stores partitions and serves clients.
    pub broker: bool,
    /// It is a member of the controller quorum.
    pub controller: bool,
}

impl Roles {
    pub(super) fn from_settings(settings: &Settings) -> Result<Self, ConfigError> {
        let names = settings.list("process.roles");
        let has = |role: &str| names.iter().any(|name| name == role);
        let roles = Self { broker: has("broker"), controller: has("controller") };
        if !roles.broker && !roles.controller {
            return Err(ConfigError::Rule(format!(
                "{}: set it to broker, controller or broker,controller",
                settings.describe("process.roles")
            )));
        }
        Ok(roles)
    }
}

/// Reads `node.id`, or its older name `broker.id`.
pub(super) fn node_id(settings: &Settings) -> Result<BrokerId, ConfigError> {
    let old = settings.is_set("broker.id").then(|| settings.number("broker.id"));
    let new = settings.value("node.id").map(|value| value.number());
    match (new, old) {
        (Some(new), Some(old)) if new != old => Err(ConfigError::Rule(format!(
            "{} and {} differ, but are synonyms; remove broker.id",
            settings.describe("node.id"),
            settings.describe("broker.id")
        ))),
        (None, Some(old)) if old < 0 => Err(ConfigError::Rule(format!(
            "{}: the value must be at least 0",
            settings.describe("broker.id")
        ))),
        (Some(id), _) | (None, Some(id)) => {
            Ok(BrokerId(i32::try_from(id).expect("both keys are of type int")))
        }
        (None, None) => Err(ConfigError::Rule(
            "node.id isn't set: give every node of the cluster a unique id".to_owned(),
        )),
    }
}
