//! The flags that name a quota's entity, and its spelling in the output.

use std::net::IpAddr;

use clap::{Args, builder::NonEmptyStringValueParser};
use protocol::quota::{EntityName, QuotaEntity};
use serde::{Serialize, Serializer};

use crate::{Error, printable};

#[derive(Debug, Args)]
#[command(next_help_heading = "Entity")]
pub(super) struct EntityFlags {
    /// A user: the principal's name, without `User:`.
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    user: Option<String>,
    /// Every user without a quota of its own.
    #[arg(long, alias = "user-defaults", conflicts_with = "user")]
    default_user: bool,
    /// A client.id.
    #[arg(long, alias = "client", value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    client_id: Option<String>,
    /// Every client.id without a quota of its own.
    #[arg(long, alias = "client-defaults", conflicts_with = "client_id")]
    default_client_id: bool,
    /// A client's IP address.
    #[arg(long, value_name = "ADDRESS", conflicts_with_all = CLIENT_FLAGS)]
    ip: Option<IpAddr>,
    /// Every address without a quota of its own.
    #[arg(long, alias = "ip-defaults", conflicts_with = "ip", conflicts_with_all = CLIENT_FLAGS)]
    default_ip: bool,
}

const CLIENT_FLAGS: [&str; 4] = ["user", "default_user", "client_id", "default_client_id"];

impl EntityFlags {
    /// The entity, which has no parts if no flag is given.
    pub(super) fn filter(&self) -> QuotaEntity {
        let part = |name: Option<EntityName>, is_default: bool| {
            name.or_else(|| is_default.then_some(EntityName::Default))
        };
        let mut entity = QuotaEntity::default();
        entity.user = part(self.user.as_deref().map(Into::into), self.default_user);
        entity.client_id = part(self.client_id.as_deref().map(Into::into), self.default_client_id);
        entity.ip = part(self.ip.map(Into::into), self.default_ip);
        entity
    }

    pub(super) fn required(&self) -> Result<QuotaEntity, Error> {
        Some(self.filter()).filter(|entity| entity.parts().next().is_some()).ok_or_else(|| {
            Error::Usage("no entity is named".to_owned()).with_tip(
                "add --user, --client-id or --ip, or --default-user, --default-client-id or \
                 --default-ip",
            )
        })
    }
}

/// An entity in JSON, as Kafka's API has it: an object with a key for each part, whose value is null
/// for the default.
pub(super) struct JsonEntity(pub(super) QuotaEntity);

impl Serialize for JsonEntity {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let parts = self.0.parts();
        serializer.collect_map(parts.map(|(kind, name)| (kind.replace('-', "_"), name.as_str())))
    }
}

/// A table cell for one part of an entity.
pub(super) fn name_cell(name: Option<&EntityName>) -> String {
    name.map_or_else(|| "-".to_owned(), |name| printable(name.as_str().unwrap_or("<default>")))
}
