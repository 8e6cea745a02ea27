//! `kafka-cluster` and `kafka-broker-api-versions`, which health checks use.

use clap::{Args, Subcommand};
use client::{Admin, Endpoint, connection::api_versions_request};
use protocol::{ApiKey, BrokerId, api::describe_cluster::DescribeClusterBroker};

use super::{
    connection::{AdminConnection, Connection},
    text::{join, message},
};
use crate::{Context, Error, cluster::describe_cluster, printable};

#[derive(Debug, Subcommand)]
pub enum Cluster {
    /// Print the cluster's id.
    #[command(name = "cluster-id")]
    Id(Flags),
    /// List the unfenced brokers, or the controllers.
    ListEndpoints {
        #[command(flatten)]
        flags: Flags,
        /// List the fenced brokers too.
        #[arg(long, conflicts_with = "bootstrap_controller")]
        include_fenced_brokers: bool,
    },
    /// Unregister a controller that is no voter.
    UnregisterController {
        #[command(flatten)]
        flags: Flags,
        /// Its node.id.
        #[arg(long, short)]
        id: i32,
    },
    /// Unregister a broker.
    Unregister {
        #[command(flatten)]
        flags: Flags,
        /// Its node.id.
        #[arg(long, short)]
        id: i32,
    },
}

#[derive(Debug, Args)]
#[command(mut_arg("command_config", |flag| flag.alias("config")))]
pub struct Flags {
    #[command(flatten)]
    connection: AdminConnection,
}

impl Cluster {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let (Self::Id(flags)
        | Self::ListEndpoints { flags, .. }
        | Self::UnregisterController { flags, .. }
        | Self::Unregister { flags, .. }) = &self;
        let is_of_controllers = flags.connection.is_to_controllers();
        let cluster = flags.connection.open(&context).await?;
        let admin = Admin::new(cluster.clone());

        match self {
            Self::Id(_) => {
                let id = admin.describe_cluster().await?.cluster_id;
                context.line(format_args!("Cluster ID: {}", printable(&id)))
            }
            Self::Unregister { id, .. } => {
                admin.unregister_broker(BrokerId(id)).await?;
                context.line(format_args!("Broker {id} is no longer registered."))
            }
            Self::UnregisterController { id, .. } => {
                admin.unregister_controller(BrokerId(id)).await?;
                context.line(format_args!("Controller {id} is no longer registered."))
            }
            Self::ListEndpoints { include_fenced_brokers, .. } => {
                let described = match include_fenced_brokers {
                    true => describe_cluster(&cluster, false).await?,
                    false => admin.describe_cluster().await?,
                };
                print_endpoints(described.brokers, is_of_controllers, &mut context)
            }
        }
    }
}

fn print_endpoints(
    nodes: Vec<DescribeClusterBroker>,
    are_controllers: bool,
    context: &mut Context,
) -> Result<(), Error> {
    let mut columns = vec![("ID", 10), ("HOST", 0), ("PORT", 10), ("RACK", 10)];
    columns.extend((!are_controllers).then_some(("STATE", 10)));
    columns.push(("ENDPOINT_TYPE", 0));

    let rows = nodes.into_iter().map(|node| {
        let rack = node.rack.unwrap_or_else(|| "null".to_owned());
        let mut row = vec![node.broker_id.to_string(), node.host, node.port.to_string(), rack];
        let last_cells: &[&str] = match (are_controllers, node.is_fenced) {
            (true, _) => &["controller"],
            (false, true) => &["fenced", "broker"],
            (false, false) => &["unfenced", "broker"],
        };
        row.extend(last_cells.iter().map(|cell| (*cell).to_owned()));
        row
    });
    context.table(&columns, rows)
}

#[derive(Debug, Args)]
pub struct ApiVersions {
    #[command(flatten)]
    connection: Connection,
}

impl ApiVersions {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let cluster = self.connection.open(&context).await?;
        for broker in cluster.brokers() {
            // An advertised address may be reachable only from the container's host, so this is no failure.
            let versions = versions(&cluster, &broker.endpoint)
                .await
                .unwrap_or_else(|error| format!("ERROR: {}", message(&error)));
            let rack = printable(broker.rack.as_deref().unwrap_or("null"));
            context.line(format_args!(
                "{} (id: {} rack: {rack} isFenced: false) -> {versions}",
                broker.endpoint, broker.id
            ))?;
        }
        Ok(())
    }
}

async fn versions(cluster: &client::Cluster, at: &Endpoint) -> Result<String, client::Error> {
    let connection = client::Connection::open(
        &*cluster.env().net,
        &at.host,
        at.port,
        &cluster.options().connection,
    )
    .await?;
    let served = connection.call(&api_versions_request()).await?.api_keys;
    let line = |key: &ApiKey| {
        let range = served
            .iter()
            .find(|it| it.api_key == *key as i16)
            .map(|it| (it.min_version, it.max_version));
        let range = match range {
            Some((min, max)) if min == max => format!("{max} [usable: {max}]"),
            Some((min, max)) => format!("{min} to {max} [usable: {max}]"),
            None => "UNSUPPORTED".to_owned(),
        };
        format!("\t{}({}): {range}", key.name(), *key as i16)
    };
    Ok(format!(
        "(\n{}\n)",
        join(ApiKey::ALL.iter().filter(|key| !key.is_extension()).map(line), ",\n")
    ))
}
