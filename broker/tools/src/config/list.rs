//! `ottla config list`.

use clap::{Args, ValueEnum};
use client::{Admin, admin::ResourceKind};
use serde::Serialize;

use crate::{
    Context, Error,
    connect::Connect,
    output::{Output, Table},
};

const EXAMPLES: &str = "\
Examples:
  ottla config list
  ottla config list client-metrics
  ottla config list group -o json";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct List {
    /// The types to list [default: all]. A group is listed if it sets a key.
    #[arg(value_name = "TYPE")]
    kinds: Vec<Kind>,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Kind {
    #[value(alias = "topics")]
    Topic,
    #[value(alias = "brokers")]
    Broker,
    BrokerLoggers,
    #[value(alias = "groups")]
    Group,
    ClientMetrics,
}

#[derive(Serialize)]
struct ResourceView {
    #[serde(rename = "type")]
    kind: String,
    name: String,
}

impl List {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let kinds = self.kinds.iter().map(|kind| match kind {
            Kind::Topic => ResourceKind::Topic,
            Kind::Broker => ResourceKind::Broker,
            Kind::BrokerLoggers => ResourceKind::BrokerLoggers,
            Kind::Group => ResourceKind::Group,
            Kind::ClientMetrics => ResourceKind::ClientMetrics,
        });
        let kinds: Vec<_> = kinds.collect();
        let admin = Admin::new(self.connect.cluster(false).await?);
        let listed = admin.list_config_resources(&kinds).await.map_err(explain)?.into_iter();
        let view: Vec<_> =
            listed.map(|it| ResourceView { kind: it.kind.to_string(), name: it.name }).collect();
        self.output.print(&mut *context.output, &view, |view| {
            let mut table = Table::new(["TYPE", "NAME"]);
            for resource in view {
                table.row([resource.kind.clone(), resource.name.escape_debug().to_string()]);
            }
            table
        })
    }
}

fn explain(error: client::Error) -> Error {
    match error {
        client::Error::UnsupportedVersion { .. } => Error::from(error).with_tip(
            "this broker is too old; `ottla topic list` and `ottla cluster` work with it",
        ),
        _ => error.into(),
    }
}
