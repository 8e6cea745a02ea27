//! `ottla cluster forget-store`: gives up the records in an object store that is gone for good.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use client::{Admin, Cluster, Connection, cluster::Pool};
use futures_util::future::try_join_all;
use metadata::{MetadataRecord, record::RemoteLogState};
use protocol::{
    Uuid,
    api::manage_remote_logs::{FORGET_STORE, ManageRemoteLogsRequest},
};
use serde::Serialize;

use super::describe_metadata;
use crate::{
    Context, Error,
    best_effort::BestEffort,
    connect::Connect,
    output::{Output, ignore_broken_pipe},
    printable::printable,
    record_count::{Limits, RecordCount, count_beyond},
    trash,
};

const EXAMPLES: &str = "\
Examples:
  ottla cluster forget-store
  ottla cluster forget-store --execute

A mistyped URL needs only its correction, and a copy of the bucket works like the original. The command
is refused unless every broker finds another store at its URL. It deletes no object.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ForgetStore {
    /// Give up the records that only the store had. Without this, the command only shows the topics.
    #[arg(long)]
    execute: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, Serialize)]
struct Forgotten {
    executed: bool,
    topics: Vec<String>,
    /// The records of each topic that only the store had.
    records: BTreeMap<String, RecordCount>,
    /// The tiered topics in the trash, whose records are not counted.
    deleted_topics: Vec<String>,
}

impl ForgetStore {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        self.connect.announce(&mut context);
        let cluster = self.connect.cluster(false).await?;
        let (mut store_id, mut tiered, mut topics) = (Uuid::ZERO, BTreeSet::new(), Vec::new());
        // The remote logs precede the topics.
        for record in describe_metadata(&cluster, None).await?.records {
            match record {
                MetadataRecord::RemoteLog(log) => {
                    store_id = store_id.max(log.store_id);
                    tiered.extend((log.state == RemoteLogState::Active).then_some(log.topic_id));
                }
                MetadataRecord::Topic(topic) if tiered.contains(&topic.topic_id) => {
                    topics.push(topic.name.to_string())
                }
                _ => {}
            }
        }
        let request = |validate_only| ManageRemoteLogsRequest {
            action: FORGET_STORE,
            store_id,
            validate_only,
            ..Default::default()
        };
        // Each broker looks for the store at its own URL.
        let pool = &Pool::new(cluster.clone());
        let checks = cluster.brokers().into_iter().map(|broker| async move {
            manage_remote_logs(&pool.connection(broker.id).await?, &request(true)).await
        });
        try_join_all(checks).await?;

        let records = Box::pin(self.count(&cluster, &topics)).await?;
        let deleted_topics = deleted_tiered_topics(&cluster).await?;
        if self.execute {
            manage_remote_logs(&cluster.any().await?, &request(false)).await?;
        }

        let forgotten = Forgotten { executed: self.execute, topics, records, deleted_topics };
        ignore_broken_pipe(self.output.print_text(
            &mut *context.output,
            &forgotten,
            Forgotten::text,
        ))
    }

    /// Counts the records below the local start of each named topic.
    async fn count(
        &self,
        cluster: &Cluster,
        names: &[String],
    ) -> Result<BTreeMap<String, RecordCount>, Error> {
        let names: BTreeSet<_> = names.iter().map(String::as_str).collect();
        let mut topics = Admin::new(cluster.clone()).list_topics().await?;
        topics.retain(|topic| names.contains(topic.name.as_str()));

        let requests = BestEffort::new(cluster.clone(), self.connect.timeout.limit());
        let limits = Limits { keep_only_local: true, ..Limits::default() };
        let counts = count_beyond(&requests, &topics, limits).await;
        Ok(counts.into_iter().map(|(name, records)| (name.to_string(), records)).collect())
    }
}

impl Forgotten {
    fn text(&self) -> String {
        let (verb, last) = match self.executed {
            true => {
                ("has lost", "The brokers now copy their local segments to the store at their URL.")
            }
            false => (
                "would lose",
                "Nothing was changed. Add --execute only if the store will never return.",
            ),
        };
        let lines = self.topics.iter().map(|name| {
            let records = self.records.get(name).copied();
            let records = records.unwrap_or_else(|| RecordCount::unknown(1));
            format!("topic {name} {verb} the records below its local start: {records}\n")
        });
        let deleted = self.deleted_topics.iter().map(|name| {
            format!(
                "topic {}, in the trash, {verb} the records below its local start\n",
                printable(name)
            )
        });
        lines.chain(deleted).chain([format!("{last}\n")]).collect()
    }
}

async fn deleted_tiered_topics(cluster: &Cluster) -> Result<Vec<String>, Error> {
    if !trash::has_trash(cluster).await? {
        return Ok(Vec::new());
    }

    let topics = trash::deleted_topics(cluster).await?;
    Ok(topics.iter().filter(|topic| topic.is_tiered).map(|topic| topic.name.to_string()).collect())
}

pub(crate) async fn manage_remote_logs(
    connection: &Connection,
    request: &ManageRemoteLogsRequest,
) -> Result<(), Error> {
    let response = connection.call(request).await?;
    let (code, message) = (response.error_code, response.error_message.map(Into::into));
    code.is_none().then_some(()).ok_or_else(|| {
        client::Error::Answer { subject: "ManageRemoteLogs".into(), code, message }.into()
    })
}
