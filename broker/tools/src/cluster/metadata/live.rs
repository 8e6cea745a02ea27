//! Loads the metadata tree from a running broker.

use client::{Endpoint, admin::Quorum};
use metadata::MetadataRecord;
use protocol::{ApiKey, TopicName, api::describe_quorum::QuorumReplica};

use super::{Loaded, layout, tree::Node};
use crate::{Error, cluster::MetadataSource, connect::Connect};

/// Requests only the topics that `path` can show.
pub(super) async fn load(connect: &Connect, path: &[&str]) -> Result<Loaded, Error> {
    let source = MetadataSource::find(connect, connect.timeout.limit() / 4).await?;
    let topics = match path {
        ["topics", name, ..] => Some(vec![TopicName::from(*name)]),
        [] | ["topics"] | ["topic_ids", ..] | ["configs"] | ["configs", "topics", ..] => None,
        _ => Some(Vec::new()),
    };
    let mut described = source.describe_metadata(topics).await.map_err(explain)?;
    let has_topic = described.records.iter().any(|it| matches!(it, MetadataRecord::Topic(_)));
    if matches!(path, ["topics", _, ..]) && !has_topic {
        // The error for an unknown topic suggests the others.
        described = source.describe_metadata(None).await?;
    }
    let address = source.cluster.any().await?.address().to_owned();
    let (first, index) = described.indexes;
    let mut warnings = Vec::new();
    if !source.is_current {
        warnings.push("no active controller: this broker's metadata may be stale".to_owned());
    }
    if first != index {
        warnings.push(format!("the metadata changed while it was read, from index {first} on"));
    }
    let origin = format!("from the broker at {address}, at metadata log index {index}");
    let about = Node::fields([
        ("cluster_id", Node::value(source.described.cluster_id.as_str())),
        ("broker", Node::value(address)),
        ("index", Node::value(index)),
        ("is_current", Node::value(source.is_current)),
    ]);
    let quorum = source.quorum.as_ref().map_or(Node::Value(serde_json::Value::Null), quorum);
    Ok(Loaded { root: layout::root(described.records, about, quorum), origin, warnings })
}

fn quorum(quorum: &Quorum) -> Node {
    let voter = |voter: &QuorumReplica| {
        let listener = quorum.nodes.get(&voter.replica_id).and_then(|listeners| listeners.first());
        let endpoint = listener.map(|it| Endpoint { host: it.host.clone(), port: it.port });
        let fields = Node::fields([
            ("directory_id", Node::value(voter.replica_directory_id.to_string())),
            ("endpoint", Node::value(endpoint.map(|endpoint| endpoint.to_string()))),
            ("log_end_offset", Node::value(voter.log_end_offset.0)),
        ]);
        (voter.replica_id, fields)
    };
    let ids: Vec<_> = quorum.voters.iter().map(|voter| voter.replica_id.to_string()).collect();
    Node::fields([
        ("leader", Node::value(quorum.leader.0)),
        ("leader_epoch", Node::value(quorum.leader_epoch.0)),
        ("high_watermark", Node::value(quorum.high_watermark.0)),
        ("voters", Node::list(quorum.voters.iter().map(voter)).with_summary(ids.join(","))),
    ])
}

fn explain(error: Error) -> Error {
    match error {
        Error::Client(client::Error::UnsupportedVersion {
            api: ApiKey::DescribeMetadata, ..
        }) => error.with_tip(
            "this broker is Apache Kafka, for which there is kafka-metadata-shell.sh, or an older \
             Ottla, whose stopped controllers --dir can read",
        ),
        error => error,
    }
}
