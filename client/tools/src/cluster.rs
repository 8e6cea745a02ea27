//! `ottla cluster`: shows the cluster id, the brokers and the finalized features.

mod current;
mod events;
mod liveness;
mod quorum;
mod status;
mod unregister;

use clap::{Args, Subcommand};
use client::{Admin, Cluster as Connected};
use protocol::{
    BrokerId,
    api::{
        api_versions::{ApiVersionsRequest, ApiVersionsResponse},
        describe_cluster::DescribeClusterResponse,
    },
};
use serde::Serialize;

use crate::{
    Context, Error,
    connect::Connect,
    output::{Format, Output, Table, optional_cell, unless_closed},
};

const EXAMPLES: &str = "\
Examples:
  ottla cluster
  ottla cluster --bootstrap host:9092 -o json
  ottla cluster status
  ottla cluster events --follow
  ottla cluster quorum";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, args_conflicts_with_subcommands = true)]
pub struct Cluster {
    #[command(subcommand)]
    part: Option<Part>,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, Subcommand)]
enum Part {
    /// Show the cluster's health: brokers, quorum and degraded partitions.
    Status(status::Status),
    /// Show recent events: broker fencing and unfencing, and leader changes, with their causes.
    Events(events::Events),
    /// Show the controller quorum: leader, voters, observers and their lag.
    Quorum(quorum::Quorum),
    /// Unregister brokers that were removed permanently.
    Unregister(unregister::Unregister),
}

#[derive(Serialize)]
struct Shown {
    cluster_id: String,
    /// The broker that clients send controller requests to.
    controller: Option<i32>,
    brokers: Vec<ShownBroker>,
    /// The finalized features.
    features: Vec<ShownFeature>,
}

#[derive(Serialize)]
struct ShownBroker {
    id: i32,
    host: String,
    port: i32,
    rack: Option<String>,
    controller: bool,
}

#[derive(Serialize)]
struct ShownFeature {
    name: String,
    level: i16,
}

impl Cluster {
    /// Whether the command runs until it is interrupted.
    pub(crate) fn is_endless(&self) -> bool {
        matches!(&self.part, Some(Part::Events(events)) if events.is_endless())
    }

    pub(crate) async fn run(self, context: Context) -> Result<(), Error> {
        match self.part {
            Some(Part::Quorum(quorum)) => quorum.connect.clone().within(quorum.run(context)).await,
            Some(Part::Status(status)) => status.connect.clone().within(status.run(context)).await,
            Some(Part::Unregister(unregister)) => {
                unregister.connect.clone().within(unregister.run(context)).await
            }
            Some(Part::Events(events)) => unless_closed(events.run(context).await),
            None => self.connect.within(self.describe(context)).await,
        }
    }

    async fn describe(&self, mut context: Context) -> Result<(), Error> {
        let cluster = self.connect.cluster(false).await?;
        let described = Admin::new(cluster.clone()).describe_cluster().await?;
        let versions = versions(&cluster).await?;
        let shown = Shown::of(described, versions);
        if self.output.format == Format::Table {
            unless_closed(shown.print_heading(&mut *context.output))?;
        }
        unless_closed(self.output.print(&mut *context.output, &shown, Shown::table))
    }
}

async fn versions(cluster: &Connected) -> Result<ApiVersionsResponse, client::Error> {
    let request = ApiVersionsRequest {
        client_software_name: "ottla".to_owned(),
        client_software_version: env!("CARGO_PKG_VERSION").to_owned(),
    };
    cluster.any().await?.call(&request).await
}

fn features(versions: ApiVersionsResponse) -> Vec<ShownFeature> {
    let features = versions.finalized_features.into_iter();
    features
        .map(|feature| ShownFeature { name: feature.name, level: feature.max_version_level })
        .collect()
}

impl Shown {
    fn of(cluster: DescribeClusterResponse, versions: ApiVersionsResponse) -> Self {
        let controller = Some(cluster.controller_id).filter(|id| id.0 >= 0);
        let is_controller = |id: BrokerId| controller == Some(id);
        let brokers = cluster.brokers.into_iter().map(|broker| ShownBroker {
            id: broker.broker_id.0,
            host: broker.host,
            port: broker.port,
            rack: broker.rack,
            controller: is_controller(broker.broker_id),
        });
        Self {
            cluster_id: cluster.cluster_id,
            controller: controller.map(|id| id.0),
            brokers: brokers.collect(),
            features: features(versions),
        }
    }

    fn print_heading(&self, out: &mut dyn std::io::Write) -> Result<(), Error> {
        writeln!(out, "cluster {}", self.cluster_id)?;
        for ShownFeature { name, level } in &self.features {
            writeln!(out, "{name} {level}")?;
        }
        Ok(writeln!(out)?)
    }

    fn table(&self) -> Table {
        let mut table = Table::new(["BROKER", "ADDRESS", "RACK", "CONTROLLER"]);
        for broker in &self.brokers {
            table.row([
                broker.id.to_string(),
                format!("{}:{}", broker.host, broker.port),
                optional_cell(broker.rack.as_ref()),
                if broker.controller { "yes" } else { "-" }.to_owned(),
            ]);
        }
        table
    }
}
