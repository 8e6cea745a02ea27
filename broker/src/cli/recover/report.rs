//! The report of `ottla recover`: the copies of the metadata, the chosen one, and the risks.

use std::{fmt, path::PathBuf};

use base::config::BrokerConfig;
use metadata::{ClusterImage, TopicDelta};
use serde::Serialize;

use crate::recover::{Origin, Plan, Source};

/// The most names in one line of text.
const NAMES_MAX: usize = 10;

#[derive(Debug, Serialize)]
pub(super) struct Report {
    cluster_id: String,
    /// The cluster that a drill has copied its metadata from.
    drill_of: Option<String>,
    node_id: i32,
    generation: i32,
    generation_id: String,
    /// The newest first.
    sources: Vec<SourceView>,
    unreachable: Vec<UnreachableView>,
    /// The changes in the newest copy that the chosen one lacks.
    dropped: Changes,
    /// The brokers that must report their logs before any partition gets a leader.
    awaited_brokers: Vec<i32>,
    warnings: Vec<String>,
    executed: bool,
    previous_store: Option<PathBuf>,
}

#[derive(Debug, Serialize)]
struct SourceView {
    source: String,
    chosen: bool,
    generation: i32,
    term: Option<u64>,
    index: i64,
    /// The entries that the source did not know to be committed.
    uncommitted_entries: i64,
    topics: usize,
}

#[derive(Debug, Serialize)]
struct UnreachableView {
    address: String,
    role: &'static str,
    reason: String,
}

#[derive(Debug, Serialize)]
struct Changes {
    created_topics: Vec<String>,
    deleted_topics: Vec<String>,
    topics_with_other_replicas: Vec<String>,
    configurations: Vec<String>,
}

impl Changes {
    fn between(chosen: &ClusterImage, newest: &ClusterImage) -> Self {
        let delta = chosen.delta(newest);
        let is_created = |change: &&TopicDelta| chosen.topics().by_id(change.topic.id).is_none();
        let is_moved = |change: &&TopicDelta| {
            let mut partitions = change.partitions.values();
            !is_created(change)
                && partitions.any(|it| {
                    it.older.as_ref().is_none_or(|older| older.replicas != it.newer.replicas)
                })
        };
        let name = |change: &TopicDelta| change.topic.name.to_string();
        let resource = |it: &metadata::ConfigResource| format!("{:?} {:?}", it.kind, it.name);
        Self {
            created_topics: delta.topics.values().filter(is_created).map(name).collect(),
            deleted_topics: delta.removed_topics.values().map(|it| it.name.to_string()).collect(),
            topics_with_other_replicas: delta.topics.values().filter(is_moved).map(name).collect(),
            configurations: delta.configs.keys().map(resource).collect(),
        }
    }
}

impl Report {
    pub(super) fn of(plan: &Plan, config: &BrokerConfig) -> Self {
        let image = &plan.quorum.image;
        let source = |(at, source): (usize, &Source)| SourceView {
            source: source.to_string(),
            chosen: at == plan.chosen,
            generation: source.backup.image.generation().number,
            term: source.backup.last_term,
            index: source.backup.index,
            uncommitted_entries: source.backup.index.saturating_sub(source.backup.committed_index),
            topics: source.backup.image.topics().len(),
        };

        let unreachable = plan.unreachable.iter().map(|node| UnreachableView {
            address: node.address.clone(),
            role: if node.is_controller { "controller" } else { "broker" },
            reason: node.reason.clone(),
        });

        let awaited = image.awaited_brokers(&Default::default());
        let (chosen, newest) = (&plan.sources[plan.chosen].backup, &plan.sources[0].backup);
        Self {
            cluster_id: plan.quorum.cluster_id.clone(),
            drill_of: plan.drill_of().map(str::to_owned),
            node_id: plan.quorum.key.node_id.0,
            generation: image.generation().number,
            generation_id: image.generation().id.to_string(),
            sources: plan.sources.iter().enumerate().map(source).collect(),
            unreachable: unreachable.collect(),
            dropped: Changes::between(&chosen.image, &newest.image),
            awaited_brokers: awaited.iter().map(|id| id.0).collect(),
            warnings: [warnings(plan), drill_warnings(plan, config)].concat(),
            executed: false,
            previous_store: None,
        }
    }

    pub(super) fn executed(&mut self, previous_store: Option<PathBuf>) {
        (self.executed, self.previous_store) = (true, previous_store);
    }
}

fn warnings(plan: &Plan) -> Vec<String> {
    let (chosen, image) = (&plan.sources[plan.chosen].backup, &plan.quorum.image);
    let mut warnings = vec![format!(
        "Metadata changes after entry {} are lost, if there were any. Deleted topics and older \
         settings may return, and so may access that was revoked: check ACLs, credentials and \
         listener settings.",
        chosen.index
    )];
    if chosen.index > chosen.committed_index {
        warnings.push(format!(
            "Entries after {} were not known to be committed. They take effect, although their \
             requests may have failed.",
            chosen.committed_index
        ));
    }
    let has_broker = plan.sources.iter().any(|source| matches!(source.origin, Origin::Broker(_)));
    if !has_broker && plan.drill_of().is_none() {
        warnings.push(
            "No broker was reached, so the changes that brokers have seen beyond this copy are \
             unknown. Name brokers that joined later with --new-brokers."
                .to_owned(),
        );
    }
    if chosen.image.metadata_version() < image.metadata_version() {
        warnings.push(format!("metadata.version rises to {} for good.", image.metadata_version()));
    }

    let lost = &image.recovery().lost_brokers;
    let is_silent = |id: &protocol::BrokerId| {
        plan.unreachable.iter().any(|node| node.broker == Some(*id))
            && !plan
                .sources
                .iter()
                .any(|it| matches!(it.origin, Origin::Broker(_)) && it.backup.node_id == *id)
    };
    let awaited = image.awaited_brokers(&Default::default());
    let silent: Vec<_> = awaited.into_iter().filter(is_silent).collect();
    if !silent.is_empty() {
        warnings.push(format!(
            "These brokers did not respond: {}. No partition gets a leader until they run, or are \
             declared lost with --lost-brokers or `ottla cluster recovery give-up`.",
            list(&silent)
        ));
    }

    if !lost.is_empty() {
        let partitions = image.topics().iter().flat_map(|topic| topic.partitions());
        let lost_replicas =
            |it: &metadata::Partition| it.replicas.iter().filter(|id| lost.contains(id)).count();
        let counts: Vec<_> =
            partitions.map(|(_, it)| (lost_replicas(it), it.replicas.len())).collect();
        warnings.push(format!(
            "Records that only the lost brokers ({}) have are lost, even if those brokers return. \
             Partitions with a replica there: {}; with no other replica: {}.",
            list(lost),
            counts.iter().filter(|(lost, _)| *lost > 0).count(),
            counts.iter().filter(|(lost, all)| lost == all).count(),
        ));
    }
    warnings
}

/// The ways in which a drill differs from its original.
fn drill_warnings(plan: &Plan, config: &BrokerConfig) -> Vec<String> {
    let mut warnings = Vec::new();
    if plan.drill_of().is_none() {
        return warnings;
    }

    let original = &plan.sources[plan.chosen].backup.image;
    if original.remote_logs().all_active().next().is_some() {
        warnings.push("The drill has no bucket, so its tiered topics are local ones.".to_owned());
    }
    if !original.mirrors().is_empty() {
        warnings.push("The drill has no mirrors, and their topics are writable.".to_owned());
    }

    let own = config.own_controller_address();
    let others = config.controllers().into_iter().filter(|address| Some(address) != own.as_ref());
    let others: Vec<_> = others.map(|(host, port)| format!("{host}:{port}")).collect();
    if !others.is_empty() {
        warnings.push(format!(
            "This node's configuration names the controllers at {}. Those of the original cluster \
             refuse the drill's brokers: name only the drill's own controllers.",
            list(&others)
        ));
    }
    warnings
}

fn list(items: &[impl fmt::Display]) -> String {
    let names: Vec<_> = items.iter().take(NAMES_MAX).map(ToString::to_string).collect();
    match items.len().saturating_sub(NAMES_MAX) {
        _ if items.is_empty() => "none".to_owned(),
        0 => names.join(", "),
        more => format!("{} and {more} more", names.join(", ")),
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node_id, generation, dropped, .. } = self;
        let original = self.drill_of.as_ref().unwrap_or(&self.cluster_id);
        let mut lines = vec![
            format!("Copies of the metadata of cluster {original}, the newest first:"),
            "  USE  GENERATION  TERM        INDEX         UNCOMMITTED  TOPICS  SOURCE".to_owned(),
        ];

        for it in &self.sources {
            let mark = if it.chosen { "yes" } else { "-" };
            let term = it.term.map_or_else(|| "-".to_owned(), |term| term.to_string());
            lines.push(format!(
                "  {mark:3}  {:<10}  {term:10}  {:<12}  {:<11}  {:<6}  {}",
                it.generation, it.index, it.uncommitted_entries, it.topics, it.source
            ));
        }
        for UnreachableView { address, role, reason } in &self.unreachable {
            lines.push(format!("No copy from the {role} at {address}: {reason}"));
        }

        lines.push(String::new());
        for (names, change) in [
            (&dropped.created_topics, "the creation of these topics, whose logs are kept"),
            (&dropped.deleted_topics, "the deletion of these topics"),
            (&dropped.topics_with_other_replicas, "new partitions or replicas of these topics"),
            (&dropped.configurations, "changes to these configurations"),
        ] {
            if !names.is_empty() {
                lines.push(format!("The chosen copy lacks {change}: {}", list(names)));
            }
        }
        lines.extend(self.warnings.iter().map(|warning| format!("Warning: {warning}")));

        lines.push(String::new());
        lines.push(format!(
            "Controller {node_id} {} the only voter of quorum generation {generation}.",
            if self.executed { "is now" } else { "would become" }
        ));
        if self.drill_of.is_some() {
            lines.push(match self.executed {
                true => {
                    format!("This drill is a separate cluster, with the id {}.", self.cluster_id)
                }
                false => "This drill would be a separate cluster, with a new id.".to_owned(),
            });
        }

        let awaited = list(&self.awaited_brokers);
        lines.push(format!(
            "Brokers that must report their logs before leaders are elected: {awaited}."
        ));
        lines.extend(
            self.previous_store
                .iter()
                .map(|path| format!("The previous store is in {}.", path.display())),
        );

        lines.push(match self.executed {
            true => "Start this node, and then run `ottla cluster recovery`.".to_owned(),
            false => "This was a dry run. Add --execute to recover.".to_owned(),
        });
        lines.iter().try_for_each(|line| writeln!(f, "{}", tools::printable(line)))
    }
}
