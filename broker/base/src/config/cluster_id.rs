//! The cluster id from the environment, with which a node formats its empty directories.

use super::{ConfigError, Origin, sources::Settings};

/// The variables that set the cluster id, in order of precedence: Ottla's, Bitnami's new and old
/// one, and that of apache/kafka and cp-kafka.
const VARIABLES: [&str; 4] =
    ["OTTLA_CLUSTER_ID", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID", "CLUSTER_ID"];

/// The id that the apache/kafka image uses when `CLUSTER_ID` isn't set.
const IMAGE_DEFAULT: &str = "5L6g3nShT-eMCtK--X86sw";

/// The length limit of a string in the wire protocol.
const BYTES_MAX: usize = 32_767;

/// A cluster id and its origin.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterId {
    /// The id: any text, as in Kafka.
    pub id: String,
    /// The variable that set it, or [`Origin::Default`] for the apache/kafka image's default.
    pub origin: Origin,
}

impl ClusterId {
    pub(super) fn from_environment(
        settings: &mut Settings,
        environment: &[(String, String)],
    ) -> Result<Option<Self>, ConfigError> {
        let mut given = VARIABLES.into_iter().filter_map(|variable| {
            let (_, id) = environment.iter().find(|(name, _)| name == variable)?;
            Some((variable, id.trim())).filter(|(_, id)| !id.is_empty())
        });
        let Some((variable, id)) = given.next() else {
            // Nodes configured for the apache/kafka image have no other way to agree on an id.
            let is_from = |key, variable: &str| match settings.origin(key) {
                Some(Origin::Environment(own)) => own == variable,
                origin => matches!(origin, Some(Origin::File(..))),
            };
            let is_for_image = settings.is_single_node
                && is_from("process.roles", "KAFKA_PROCESS_ROLES")
                && is_from("controller.quorum.voters", "KAFKA_CONTROLLER_QUORUM_VOTERS");
            let default = || Self { id: IMAGE_DEFAULT.to_owned(), origin: Origin::Default };
            return Ok(is_for_image.then(default));
        };
        Self::check(id).map_err(|reason| ConfigError::Rule(format!("{variable}: {reason}")))?;
        for (other, _) in given.filter(|(_, other)| *other != id) {
            settings
                .warnings
                .push(format!("{other} has no effect: {variable} sets the cluster id"));
        }
        Ok(Some(Self { id: id.to_owned(), origin: Origin::Environment(variable.to_owned()) }))
    }

    /// Validates a cluster id. An empty one is most likely an unset shell variable.
    #[doc(hidden)]
    pub fn check(id: &str) -> Result<(), String> {
        if id.trim().is_empty() {
            return Err("the cluster id is empty: generate one with `ottla random-uuid`".to_owned());
        }
        if id.len() > BYTES_MAX {
            return Err(format!("the cluster id is longer than the limit of {BYTES_MAX} bytes"));
        }
        Ok(())
    }
}
