//! `ottla quota set` and `ottla quota delete`.

use std::collections::BTreeMap;

use clap::Args;
use client::Admin;
use metadata::near_miss::nearest;
use protocol::quota::{QuotaEntity, QuotaKey};
use serde::Serialize;

use super::{
    entity::{EntityFlags, JsonEntity},
    limit_cell,
};
use crate::{
    Context, Error,
    connect::Connect,
    output::Output,
    printable,
    setting::{Setting, settings},
};

const SET_EXAMPLES: &str = "\
Keys, each measured per broker:
  producer_byte_rate        bytes per second; the value may end in KB, MB, GB, KiB, MiB or GiB
  consumer_byte_rate        bytes per second, likewise
  request_percentage        the broker's time for requests, in percent of one thread
  controller_mutation_rate  partitions created or deleted per second, in the whole cluster
  connection_creation_rate  new connections per second; only for an address

Examples:
  ottla quota set --user alice producer_byte_rate=10MiB consumer_byte_rate=20MiB
  ottla quota set --default-user --default-client-id request_percentage=50
  ottla quota set --default-ip connection_creation_rate=100";

const DELETE_EXAMPLES: &str = "\
Examples:
  ottla quota delete --user alice producer_byte_rate
  ottla quota delete --user alice --client-id backfill";

const BYTE_UNITS: [(&str, f64); 6] = [
    ("KB", 1e3),
    ("MB", 1e6),
    ("GB", 1e9),
    ("KiB", 1024.0),
    ("MiB", 1024.0 * 1024.0),
    ("GiB", 1024.0 * 1024.0 * 1024.0),
];

#[derive(Debug, Args)]
#[command(after_help = SET_EXAMPLES)]
pub(super) struct Set {
    /// The quotas to set. The entity's other quotas stay.
    #[arg(value_name = "KEY=VALUE", required = true)]
    quotas: Vec<String>,
    #[command(flatten)]
    pub(super) how: ChangeOptions,
}

#[derive(Debug, Args)]
#[command(after_help = DELETE_EXAMPLES)]
pub(super) struct Delete {
    /// The quotas to delete [default: all of the entity].
    #[arg(value_name = "KEY", value_delimiter = ',')]
    keys: Vec<String>,
    #[command(flatten)]
    pub(super) how: ChangeOptions,
}

#[derive(Debug, Args)]
pub(super) struct ChangeOptions {
    /// Only validate the change, without applying it.
    #[arg(long)]
    validate_only: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    entity: EntityFlags,
}

/// One change. `limit` is null for a deleted quota.
#[derive(Serialize)]
struct Changed {
    entity: JsonEntity,
    #[serde(serialize_with = "super::serialize_key")]
    key: QuotaKey,
    limit: Option<f64>,
    validate_only: bool,
}

impl Set {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let entity = self.how.entity.required()?;
        let mut changes = BTreeMap::new();
        for word in &self.quotas {
            let usage = |error: String| Error::Usage(format!("{}: {error}", printable(word)));
            for Setting { key, value } in settings(word).map_err(usage)? {
                let key = parse_key(&key, &entity)?;
                if changes.insert(key, Some(parse_limit(key, &value).map_err(usage)?)).is_some() {
                    return Err(usage(format!("{key} is given twice")));
                }
            }
        }
        if let Some(name) = entity.user.as_ref().and_then(|it| it.as_str()?.strip_prefix("User:")) {
            let name = printable(name);
            context.warn(format!("a quota names a user without `User:`; did you mean {name}?"));
        }
        let admin = Admin::new(self.how.connect.cluster(false).await?);
        self.how.apply(context, &admin, entity, changes).await
    }
}

impl Delete {
    pub(super) async fn run(self, context: Context) -> Result<(), Error> {
        let entity = self.how.entity.required()?;
        let keys = self.keys.iter().map(|key| parse_key(key, &entity));
        let mut keys = keys.collect::<Result<Vec<_>, _>>()?;
        let admin = Admin::new(self.how.connect.cluster(false).await?);
        let set = admin.describe_client_quotas(&entity).await?.remove(&entity).unwrap_or_default();
        if keys.is_empty() {
            keys.extend(set.keys());
        }
        let missing = keys.iter().find(|key| !set.contains_key(*key));
        if keys.is_empty() || missing.is_some() {
            let quota = missing.map_or("quotas", |key| key.name());
            return Err(Error::NotFound(format!("{entity} has no {quota}"))
                .with_tip("`ottla quota list` lists the quotas"));
        }
        let changes = keys.into_iter().map(|key| (key, None)).collect();
        self.how.apply(context, &admin, entity, changes).await
    }
}

impl ChangeOptions {
    async fn apply(
        &self,
        mut context: Context,
        admin: &Admin,
        entity: QuotaEntity,
        changes: BTreeMap<QuotaKey, Option<f64>>,
    ) -> Result<(), Error> {
        let validate_only = self.validate_only;
        let request = [(entity.clone(), changes.clone())].into();
        for (_, result) in admin.alter_client_quotas(&request, validate_only).await? {
            result?;
        }
        let changed = changes.into_iter().map(|(key, limit)| Changed {
            entity: JsonEntity(entity.clone()),
            key,
            limit,
            validate_only,
        });
        let suffix = if validate_only { " (validated only)" } else { "" };
        let line = |Changed { key, limit, .. }: &Changed| match limit {
            Some(limit) => format!("{entity}: set {key} to {}{suffix}\n", limit_cell(*key, *limit)),
            None => format!("{entity}: deleted {key}{suffix}\n"),
        };
        let changed: Vec<_> = changed.collect();
        self.output.print_text(&mut *context.output, &changed, |all| all.iter().map(line).collect())
    }
}

fn parse_key(name: &str, entity: &QuotaEntity) -> Result<QuotaKey, Error> {
    let Some(key) = QuotaKey::from_name(name) else {
        let names = || QuotaKey::ALL.iter().map(|key| key.name());
        let tip = match nearest(name, names()) {
            Some(suggestion) => format!("did you mean {suggestion}?"),
            None => format!("the quotas are {}", names().collect::<Vec<_>>().join(", ")),
        };
        return Err(Error::Usage(format!("unknown quota {}", printable(name))).with_tip(tip));
    };
    match (key == QuotaKey::ConnectionCreationRate, entity.ip.is_some()) {
        (true, false) => Err(Error::Usage(format!("{key} needs --ip or --default-ip"))),
        (false, true) => Err(Error::Usage(format!("{key} needs a user or a client id"))),
        _ => Ok(key),
    }
}

/// Parses a quota's limit. A byte rate may have a unit, such as `10MiB`. The cluster validates its range.
///
/// # Errors
/// A message for the user, which says what the key takes.
pub fn parse_limit(key: QuotaKey, text: &str) -> Result<f64, String> {
    let is_bytes = matches!(key, QuotaKey::ProducerByteRate | QuotaKey::ConsumerByteRate);
    let mut units = BYTE_UNITS.iter().filter(|_| is_bytes);
    let scaled = units.find_map(|(unit, bytes)| {
        Some((text.strip_suffix(unit)?.trim().parse::<f64>().ok()? * bytes).round())
    });
    scaled.or_else(|| text.trim().parse().ok()).ok_or_else(|| match is_bytes {
        true => "expected bytes per second, such as 1048576, 500KB or 10MiB".to_owned(),
        false => "expected a number".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_byte_rates_take_units() {
        let bytes = |text| parse_limit(QuotaKey::ProducerByteRate, text);
        assert_eq!(bytes("1048576"), Ok(1_048_576.0));
        assert_eq!(bytes("1.5MiB"), Ok(1_572_864.0));
        assert_eq!(bytes("0.3 KiB"), Ok(307.0));
        assert!(bytes("10Mb").is_err() && bytes("MiB").is_err() && bytes("").is_err());
        assert_eq!(parse_limit(QuotaKey::RequestPercentage, "0.5"), Ok(0.5));
        assert!(parse_limit(QuotaKey::RequestPercentage, "1KB").is_err());
    }
}
