//! `kafka-cluster` and `kafka-broker-api-versions`, which health checks use.

use clap::{Args, Subcommand};
use client::{Admin, Endpoint, connection::api_versions_request};
use protocol::{ApiKey, BrokerId};

use super::{
    connection::Connection,
    text::{join, message},
};
use crate::{Context, Error, printable};

#[derive(Debug, Subcommand)]
pub enum Cluster {
    /// Print the cluster's id.
    #[command(name = "cluster-id")]
    Id(Flags),
    /// List the unfenced brokers.
    ListEndpoints(Flags),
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
    connection: Connection,
}

impl Cluster {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let (Self::Id(flags) | Self::ListEndpoints(flags) | Self::Unregister { flags, .. }) = &self;
        let admin = Admin::new(flags.connection.open(&context).await?);
        let cluster = admin.describe_cluster().await?;
        match self {
            Self::Id(_) => {
                context.line(format_args!("Cluster ID: {}", printable(&cluster.cluster_id)))
            }
            Self::Unregister { id, .. } => {
                admin.unregister_broker(BrokerId(id)).await?;
                context.line(format_args!("Broker {id} is no longer registered."))
            }
            Self::ListEndpoints(_) => {
                let rows = cluster.brokers.into_iter().map(|it| {
                    let rack = it.rack.unwrap_or_else(|| "null".to_owned());
                    vec![
                        it.broker_id.to_string(),
                        it.host,
                        it.port.to_string(),
                        rack,
                        "unfenced".to_owned(),
                        "broker".to_owned(),
                    ]
                });
                context.table(
                    &[
                        ("ID", 10),
                        ("HOST", 0),
                        ("PORT", 10),
                        ("RACK", 10),
                        ("STATE", 10),
                        ("ENDPOINT_TYPE", 0),
                    ],
                    rows,
                )
            }
        }
    }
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
