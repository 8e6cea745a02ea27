//! The terms of client quotas (KIP-546): the entities that have quotas, and the rates that they limit.

use std::{fmt, net::IpAddr, sync::Arc};

use crate::api::describe_client_quotas::EntityData;

/// The entity type of an authenticated user.
pub const USER: &str = "user";
/// The entity type of a `client.id`.
pub const CLIENT_ID: &str = "client-id";
/// The entity type of a client's address.
pub const IP: &str = "ip";

/// A rate that a quota limits. Each node measures it on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum QuotaKey {
    /// Bytes of Produce requests per second.
    ProducerByteRate,
    /// Bytes of Fetch responses per second.
    ConsumerByteRate,
    /// The time that a broker works on requests, in percent of one thread.
    RequestPercentage,
    /// Partitions created or deleted per second.
    ControllerMutationRate,
    /// New connections per second. The only key of an `ip` entity.
    ConnectionCreationRate,
}

impl QuotaKey {
    /// Every key.
    pub const ALL: &'static [Self] = &[
        Self::ProducerByteRate,
        Self::ConsumerByteRate,
        Self::RequestPercentage,
        Self::ControllerMutationRate,
        Self::ConnectionCreationRate,
    ];

    /// Kafka's name of the key.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::ProducerByteRate => "producer_byte_rate",
            Self::ConsumerByteRate => "consumer_byte_rate",
            Self::RequestPercentage => "request_percentage",
            Self::ControllerMutationRate => "controller_mutation_rate",
            Self::ConnectionCreationRate => "connection_creation_rate",
        }
    }

    /// The key with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|key| key.name() == name)
    }
}

impl fmt::Display for QuotaKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The name in one part of an entity.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum EntityName {
    /// Every name that has no quota of its own. Each such name has its own budget.
    Default,
    /// One name.
    Named(Arc<str>),
}

impl EntityName {
    /// The name, or `None` for the default.
    #[must_use]
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Self::Default => None,
            Self::Named(name) => Some(name),
        }
    }
}

impl From<&str> for EntityName {
    fn from(name: &str) -> Self {
        Self::Named(name.into())
    }
}

/// An IP address in its one canonical spelling.
impl From<IpAddr> for EntityName {
    fn from(address: IpAddr) -> Self {
        Self::Named(address.to_canonical().to_string().into())
    }
}

/// The subject of a quota: a user, a client id, a user's client id, or an address.
///
/// ```
/// use protocol::quota::{EntityName, QuotaEntity};
///
/// let entity = QuotaEntity::user("alice").with_client_id(EntityName::Default);
/// assert_eq!(entity.to_string(), r#"user "alice" with the default client-id"#);
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct QuotaEntity {
    /// The client's address. It excludes the other two parts.
    pub ip: Option<EntityName>,
    /// The principal's name, without `User:`.
    pub user: Option<EntityName>,
    /// The `client.id`.
    pub client_id: Option<EntityName>,
}

impl QuotaEntity {
    /// A user, whatever its client id.
    #[must_use]
    pub fn user(name: impl Into<EntityName>) -> Self {
        Self { user: Some(name.into()), ..Self::default() }
    }

    /// A client id, whatever its user.
    #[must_use]
    pub fn client_id(name: impl Into<EntityName>) -> Self {
        Self::default().with_client_id(name)
    }

    /// A client address.
    #[must_use]
    pub fn ip(address: impl Into<EntityName>) -> Self {
        Self { ip: Some(address.into()), ..Self::default() }
    }

    /// Narrows a user to one of its client ids.
    #[must_use]
    pub fn with_client_id(self, name: impl Into<EntityName>) -> Self {
        Self { client_id: Some(name.into()), ..self }
    }

    /// The entity types that are present, each with its name.
    pub fn parts(&self) -> impl Iterator<Item = (&'static str, &EntityName)> {
        let parts = [(USER, &self.user), (CLIENT_ID, &self.client_id), (IP, &self.ip)];
        parts.into_iter().filter_map(|(kind, name)| Some((kind, name.as_ref()?)))
    }

    /// The entity as requests and responses spell it.
    #[must_use]
    pub fn to_wire(&self) -> Vec<EntityData> {
        let part = |(kind, name): (&str, &EntityName)| EntityData {
            entity_type: kind.to_owned(),
            entity_name: name.as_str().map(str::to_owned),
        };
        self.parts().map(part).collect()
    }

    /// The inverse of [`Self::to_wire`]. The names are not validated.
    ///
    /// # Errors
    /// The message for an entity type that is unknown or repeated.
    pub fn from_wire(parts: &[EntityData]) -> Result<Self, String> {
        let mut entity = Self::default();
        for EntityData { entity_type, entity_name } in parts {
            let part = match entity_type.as_str() {
                USER => &mut entity.user,
                CLIENT_ID => &mut entity.client_id,
                IP => &mut entity.ip,
                other => return Err(format!("Unhandled client quota entity type: {other}")),
            };
            let name = entity_name.as_deref().map_or(EntityName::Default, EntityName::from);
            if part.replace(name).is_some() {
                return Err(format!(
                    "Invalid client quota entity, duplicate entity entry {entity_type}"
                ));
            }
        }
        Ok(entity)
    }
}

/// Names are quoted and escaped, since clients choose them.
impl fmt::Display for QuotaEntity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (kind, name)) in self.parts().enumerate() {
            f.write_str(if index == 0 { "" } else { " with " })?;
            match name.as_str() {
                Some(name) => write!(f, "{kind} {name:?}")?,
                None => write!(f, "the default {kind}")?,
            }
        }
        Ok(())
    }
}
