//! `ottla quota list`.

use clap::Args;
use client::Admin;
use protocol::quota::QuotaKey;
use serde::Serialize;

use super::{
    entity::{EntityFlags, JsonEntity, name_cell},
    limit_cell,
};
use crate::{
    Context, Error,
    connect::Connect,
    output::{Output, Table},
};

const EXAMPLES: &str = "\
Examples:
  ottla quota list
  ottla quota list --user alice
  ottla quota list --default-ip -o json";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct List {
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    entity: EntityFlags,
}

/// One line of the list.
#[derive(Serialize)]
struct Listed {
    entity: JsonEntity,
    #[serde(serialize_with = "super::serialize_key")]
    key: QuotaKey,
    limit: f64,
}

impl List {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let admin = Admin::new(self.connect.cluster(false).await?);
        let mut listed = Vec::new();
        for (entity, quotas) in admin.describe_client_quotas(&self.entity.filter()).await? {
            let line = |(key, limit)| Listed { entity: JsonEntity(entity.clone()), key, limit };
            listed.extend(quotas.into_iter().map(line));
        }
        self.output.print(&mut *context.output, &listed, |listed| {
            let mut table = Table::new(["USER", "CLIENT ID", "IP", "QUOTA", "LIMIT"]);
            for Listed { entity: JsonEntity(entity), key, limit } in listed {
                table.row([
                    name_cell(entity.user.as_ref()),
                    name_cell(entity.client_id.as_ref()),
                    name_cell(entity.ip.as_ref()),
                    key.to_string(),
                    limit_cell(*key, *limit),
                ]);
            }
            table
        })
    }
}
