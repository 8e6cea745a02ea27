//! `ottla quota explain`: resolves a client's quotas with the brokers' own rule.

use std::net::IpAddr;

use clap::Args;
use client::Admin;
use metadata::quota::{AppliedQuota, ClientQuotas, QuotaClient};
use protocol::quota::{QuotaEntity, QuotaKey};
use serde::Serialize;

use super::{entity::JsonEntity, limit_cell};
use crate::{Context, Error, connect::Connect, output::Output};

const EXAMPLES: &str = "\
Examples:
  ottla quota explain --user alice --client-id billing
  ottla quota explain --client-id billing --ip 192.0.2.7 -o json";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Explain {
    /// The client's user, without `User:`. A client that does not authenticate is ANONYMOUS.
    #[arg(long, value_name = "NAME", default_value = "ANONYMOUS")]
    user: String,
    /// The client's client.id [default: none].
    #[arg(long, alias = "client", value_name = "ID")]
    client_id: Option<String>,
    /// The client's address, to also show its connection_creation_rate.
    #[arg(long, value_name = "ADDRESS")]
    ip: Option<IpAddr>,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// One rate of the client. Without a quota, `limit`, `entity` and `budget` are null.
#[derive(Serialize)]
struct Explained {
    #[serde(serialize_with = "super::serialize_key")]
    key: QuotaKey,
    limit: Option<f64>,
    /// The entity on which the quota is set.
    entity: Option<JsonEntity>,
    /// The clients that share the limit.
    budget: Option<JsonEntity>,
    /// The other quotas that match, highest precedence first.
    overridden: Vec<Overridden>,
}

#[derive(Serialize)]
struct Overridden {
    entity: JsonEntity,
    limit: f64,
}

impl Explain {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let admin = Admin::new(self.connect.cluster(false).await?);
        let mut quotas = ClientQuotas::default();
        for (entity, limits) in admin.describe_client_quotas(&QuotaEntity::default()).await? {
            for (key, limit) in limits {
                quotas.set(entity.clone(), key, Some(limit));
            }
        }
        let client = QuotaClient::new(&self.user, self.client_id.as_deref().unwrap_or_default());
        let explained = QuotaKey::ALL.iter().filter_map(|key| match key {
            QuotaKey::ConnectionCreationRate => {
                self.ip.map(|address| explain(&mut quotas, *key, |it| it.for_address(address)))
            }
            _ => Some(explain(&mut quotas, *key, |it| it.for_client(&client, *key))),
        });
        let explained: Vec<_> = explained.collect();
        self.output
            .print_text(&mut *context.output, &explained, |all| all.iter().map(text).collect())
    }
}

/// Finds all matching quotas, by removing each one that applies.
fn explain(
    quotas: &mut ClientQuotas,
    key: QuotaKey,
    resolve: impl Fn(&ClientQuotas) -> Option<AppliedQuota>,
) -> Explained {
    let mut matches = std::iter::from_fn(|| {
        resolve(quotas).inspect(|applied| quotas.set(applied.entity.clone(), key, None))
    });
    let first = matches.next();
    let overridden =
        matches.map(|it| Overridden { limit: it.limit, entity: JsonEntity(it.entity) });
    Explained {
        key,
        limit: first.as_ref().map(|it| it.limit),
        entity: first.as_ref().map(|it| JsonEntity(it.entity.clone())),
        budget: first.map(|it| JsonEntity(it.budget)),
        overridden: overridden.collect(),
    }
}

fn text(Explained { key, limit, entity, budget, overridden }: &Explained) -> String {
    let (Some(limit), Some(JsonEntity(entity)), Some(JsonEntity(budget))) = (limit, entity, budget)
    else {
        return format!("{key}: no limit\n");
    };
    let limit = limit_cell(*key, *limit);
    let mut text =
        format!("{key}: {limit}\n  set on {entity}\n  shared by all connections of {budget}\n");
    for Overridden { entity: JsonEntity(entity), limit } in overridden {
        text += &format!("  overrides {} on {entity}\n", limit_cell(*key, *limit));
    }
    text
}
